/**
 * Connects to loopback listeners in another network namespace. This process cannot enter a namespace temporarily, so a
 * small helper process runs there. The helper listens on a Unix socket, which is independent of network namespaces, and
 * exits after it has been idle for a while.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readlink, rm } from "node:fs/promises";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Clock } from "../../clock.ts";
import type { RawConnection } from "../../http.ts";
import { rawConnection } from "../http/raw_connection.ts";
import { describeDialError } from "./pod_dialer.ts";

const idleTimeoutMs = 30_000;
const loopbacks = ["127.0.0.1", "::1"] as const;

/** The command that starts this executable as the helper. The socket path is appended. */
export interface NetnsHelperCommand {
  readonly executable: string;
  readonly args: readonly string[];
}

export class NetnsDialer {
  readonly #command: NetnsHelperCommand;
  /** The socket path of each namespace's helper. */
  readonly #helperSocketPaths = new Map<string, Promise<string>>();

  constructor(command: NetnsHelperCommand) {
    this.#command = command;
  }

  /**
   * Connects to `port` in the network namespace of `pid`. Throws with a Go-style message, such as "dial tcp
   * 127.0.0.1:PORT: connect: connection refused".
   */
  async connect(pid: number, port: number, signal: AbortSignal): Promise<RawConnection> {
    const namespace = await readlink(`/proc/${pid}/ns/net`);
    const helperSocketPath = this.#helperSocketPaths.get(namespace) ?? this.#startHelper(namespace, pid);
    this.#helperSocketPaths.set(namespace, helperSocketPath);
    const socket = connect({ path: await helperSocketPath, allowHalfOpen: true });
    const onAbort = () => socket.destroy(new Error("i/o timeout"));
    signal.addEventListener("abort", onAbort, { once: true });
    try {
      await once(socket, "connect");
      // The helper reads the port, and replies with one line: an error message, or an empty line on success.
      socket.write(`${port}\n`);
      const [reply] = await once(socket, "data");
      socket.pause();
      const replyBytes = Buffer.from(reply);
      const end = replyBytes.indexOf("\n");
      const problem = replyBytes.subarray(0, end).toString();
      if (problem !== "") throw new Error(`dial tcp ${loopbacks[0]}:${port}: ${problem}`);
      socket.on("error", () => undefined);
      return rawConnection(socket, replyBytes.subarray(end + 1));
    } catch (error) {
      socket.destroy();
      throw error;
    } finally {
      signal.removeEventListener("abort", onAbort);
    }
  }

  async #startHelper(namespace: string, pid: number): Promise<string> {
    const directory = await mkdtemp(join(tmpdir(), "wherry-door-"));
    const path = join(directory, "socket");
    const { executable, args } = this.#command;
    const child = spawn("nsenter", ["-t", String(pid), "-n", executable, ...args, path], {
      stdio: ["pipe", "pipe", "ignore"],
    });
    const helperExited = new Promise<never>((_, reject) => {
      const onExit = (reason: string) => {
        this.#helperSocketPaths.delete(namespace);
        void rm(directory, { recursive: true, force: true });
        reject(new Error(`Cannot enter the network namespace of process ${pid}: ${reason}`));
      };
      child.once("error", (error) => onExit(`nsenter: ${error.message}`));
      child.once("exit", (code) => onExit(`the helper process exited with code ${code}`));
    });
    helperExited.catch(() => undefined);
    await Promise.race([once(child.stdout, "data"), helperExited]);
    return path;
  }
}

/** Runs the helper inside the other namespace. Resolves after the idle timeout, or when the parent process exits. */
export async function runNetnsHelper(path: string, clock: Clock): Promise<void> {
  const finished = Promise.withResolvers<void>();
  let openConnections = 0;
  let idleTimer = clock.schedule(idleTimeoutMs, finished.resolve);
  const server = createServer({ allowHalfOpen: true }, (client) => {
    idleTimer.cancel();
    openConnections++;
    client.on("error", () => undefined);
    client.once("close", () => {
      openConnections--;
      if (openConnections === 0) idleTimer = clock.schedule(idleTimeoutMs, finished.resolve);
    });
    client.once("data", (firstChunk: Buffer) => {
      client.pause();
      const end = firstChunk.indexOf("\n");
      void forward(client, Number(firstChunk.subarray(0, end).toString()), firstChunk.subarray(end + 1));
    });
  });
  server.listen(path, () => process.stdout.write("open\n"));
  process.stdin.on("end", finished.resolve).resume();
  await finished.promise;
}

async function forward(client: Socket, port: number, initialData: Uint8Array): Promise<void> {
  let problem = "";
  for (const host of loopbacks) {
    const target = connect({ host, port, allowHalfOpen: true });
    try {
      await once(target, "connect");
    } catch (error) {
      problem ||= error instanceof Error ? describeDialError(error) : String(error);
      continue;
    }
    const closeBoth = () => {
      target.destroy();
      client.destroy();
    };
    target.on("error", closeBoth);
    client.on("error", closeBoth);
    client.write("\n");
    if (initialData.length > 0) target.write(initialData);
    client.pipe(target);
    target.pipe(client);
    return;
  }
  client.end(`${problem}\n`);
}

import { once } from "node:events";
import type { Duplex, Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { type Clock, sleep, withinTime } from "../../../env/clock.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { commandMarkVariable } from "../../../wherry_api/access/commands.ts";
import {
  detachDelayMs,
  type LogChunk,
  RuntimeError,
  type RuntimeExecOptions,
  type RuntimeLogOptions,
  type RuntimeStream,
} from "../../container/runtime.ts";
import { drainAtExit } from "../drain_at_exit.ts";
import { dockerError } from "../errors.ts";
import { withOneTimestampPerLine } from "../partial_log_lines.ts";
import { CreateResponse, type InspectedContainer, InspectedExec } from "../responses.ts";
import { asStdout, demultiplex } from "../streams.ts";
import { type DockerConnection, slowRequestTimeoutMs } from "./connection.ts";
import { canReadLogFiles, readLogFiles } from "./log_files.ts";
import { killMarkedProcesses } from "./marked_processes.ts";

export interface DockerProcessesOptions {
  readonly connection: DockerConnection;
  readonly clock: Clock;
  /** True if Docker runs on this host, so its PIDs are valid here. */
  readonly isLocal: boolean;
  /** Resolves to undefined if the container does not exist. */
  readonly inspect: (containerId: string) => Promise<InspectedContainer | undefined>;
}

/** Implements ContainerRuntime's logs, exec and attach on Docker. */
export class DockerProcesses {
  readonly #options: DockerProcessesOptions;
  readonly #connection: DockerConnection;

  constructor(options: DockerProcessesOptions) {
    this.#options = options;
    this.#connection = options.connection;
  }

  async logs(containerId: string, options: RuntimeLogOptions, signal: AbortSignal): Promise<AsyncIterable<LogChunk>> {
    const inspected = await this.#options.inspect(containerId);
    if (!inspected) throw new RuntimeError("NotFound", `Cannot read the logs of ${containerId}: it was removed`);
    const { isLocal, clock } = this.#options;
    if (isLocal && inspected.LogPath && canReadLogFiles(inspected.LogPath)) {
      const exited = options.follow ? this.#untilExit(containerId, signal) : undefined;
      return readLogFiles(inspected.LogPath, options, { clock, exited, signal });
    }
    try {
      const stream = await this.#connection.stream("GET", `/containers/${containerId}/logs`, {
        query: {
          follow: options.follow,
          stdout: options.stdout,
          stderr: options.stderr,
          timestamps: options.timestamps,
          ...(options.tailLines === undefined ? {} : { tail: options.tailLines }),
          ...(options.since === undefined ? {} : { since: options.since }),
        },
        signal,
      });
      const bytes = readUntilAborted(stream, signal);
      const chunks = inspected.Config.Tty ? asStdout(bytes) : demultiplex(bytes);
      return options.timestamps ? withOneTimestampPerLine(chunks) : chunks;
    } catch (error) {
      throw dockerError(`read the logs of the container ${containerId}`, error);
    }
  }

  /** Also resolves if Docker goes away. Docker sends the response's head at once, and its body at the exit. */
  async #untilExit(containerId: string, signal: AbortSignal): Promise<void> {
    await this.#connection
      .stream("POST", `/containers/${containerId}/wait`, { signal })
      .then((response) => finished(response.resume()))
      .catch(() => undefined);
  }

  async exec(containerId: string, options: RuntimeExecOptions): Promise<RuntimeStream> {
    const action = `run ${JSON.stringify(options.command)} in the container ${containerId}`;
    try {
      const created = await this.#connection.request("POST", `/containers/${containerId}/exec`, {
        body: {
          Cmd: options.command,
          ...(options.mark !== undefined && { Env: [`${commandMarkVariable}=${options.mark}`] }),
          AttachStdin: options.stdin,
          AttachStdout: true,
          AttachStderr: true,
          Tty: options.tty,
        },
      });
      const { Id: id } = CreateResponse.parse(created);
      const socket = await this.#connection.hijack(`/exec/${id}/start`, { Detach: false, Tty: options.tty }, {});
      const clientClosed = new AbortController();
      const exitCode = this.#waitForExecExit(id, socket, options, action, clientClosed.signal);
      // Avoid an unhandled rejection if the caller reads only the output.
      exitCode.catch(() => undefined);
      const resize = (columns: number, rows: number) => this.#resize(`/exec/${id}/resize`, columns, rows);
      const bytes = drainAtExit(readUntilAborted(socket), () => this.#mayHaveExited(id), this.#options.clock);
      const stream = this.#toRuntimeStream(socket, bytes, options.tty, exitCode, resize);
      const close = () => {
        clientClosed.abort();
        stream.close();
      };
      return { ...stream, close, untilStarted: () => this.#waitForExecStart(id) };
    } catch (error) {
      throw dockerError(action, error);
    }
  }

  async killMarkedExecs(isSelected: (mark: string) => boolean): Promise<number> {
    if (this.#options.isLocal) return killMarkedProcesses(isSelected);
    throw new RuntimeError("Unavailable", "Cannot kill commands in containers: Docker runs on another host");
  }

  /** No answer counts as an exit, because Docker holds the exec's lock while it waits for the rest of the output. */
  async #mayHaveExited(id: string): Promise<boolean> {
    const isRunning = this.#connection
      .request("GET", `/exec/${id}/json`)
      .then((response) => InspectedExec.parse(response).Running)
      .catch(() => false);
    return (await withinTime(this.#options.clock, 500, isRunning)) !== true;
  }

  async #waitForExecStart(id: string): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + slowRequestTimeoutMs;
    for (let waitMs = 10; clock.monotonicMs() < deadlineMs; waitMs = nextBackoffMs(waitMs, 200)) {
      const { Pid, ExitCode } = InspectedExec.parse(await this.#connection.request("GET", `/exec/${id}/json`));
      if (Pid || typeof ExitCode === "number") return;
      await sleep(clock, waitMs);
    }
  }

  async #waitForExecExit(
    id: string,
    socket: Duplex,
    options: RuntimeExecOptions,
    action: string,
    /** Aborted when the client closes the stream. Polling then stops, because the process may never exit. */
    clientClosed: AbortSignal,
  ): Promise<number | undefined> {
    const { clock } = this.#options;
    const closed = new Promise<"ended">((resolve) => {
      socket.once("close", () => resolve("ended"));
      socket.once("end", () => resolve("ended"));
    });
    const stopTimer = new AbortController();
    const timeoutMs = options.timeoutMs;
    const timeoutPromises =
      timeoutMs === undefined ? [] : [sleep(clock, timeoutMs, stopTimer.signal).then((): "timedOut" => "timedOut")];
    const outcome = await Promise.race([closed, ...timeoutPromises]);
    stopTimer.abort();
    if (outcome === "timedOut") {
      const { Pid: pid } = InspectedExec.parse(await this.#connection.request("GET", `/exec/${id}/json`));
      // Docker has no API to kill an exec, so the process is killed directly if it runs on this host.
      if (pid && this.#options.isLocal) {
        try {
          process.kill(pid, "SIGKILL");
        } catch {
          // The process has already exited.
        }
      }
      socket.destroy();
      throw new RuntimeError("Timeout", `Cannot ${action}: command timed out after ${(timeoutMs ?? 0) / 1000} s`);
    }
    for (let waitMs = 2; ; waitMs = nextBackoffMs(waitMs, 200)) {
      const state = InspectedExec.parse(await this.#connection.request("GET", `/exec/${id}/json`));
      if (!state.Running) return state.ExitCode ?? undefined;
      if (clientClosed.aborted) return undefined;
      await sleep(clock, waitMs, clientClosed);
    }
  }

  async attach(
    containerId: string,
    options: { readonly stdin: boolean; readonly tty: boolean },
  ): Promise<RuntimeStream> {
    try {
      // Without StdinOnce, Docker reacts to EOF by closing the output stream, and leaves the container's input open.
      const detachesAtEof = options.stdin && (await this.#options.inspect(containerId))?.Config.StdinOnce === false;
      const query = { stream: true, stdin: options.stdin, stdout: true, stderr: true };
      // Send a dummy body, which Docker ignores. Without a body, the request headers would not be sent until the first
      // byte of input.
      const socket = await this.#connection.hijack(`/containers/${containerId}/attach`, { stream: true }, query);
      // Check the state, because Docker would accept an attach to an exited container and wait for its next start.
      if (!/^(created|running)$/.test((await this.#options.inspect(containerId))?.State.Status ?? "")) {
        socket.destroy();
        throw new RuntimeError("InvalidArgument", `Cannot attach to the container ${containerId}: it is not running`);
      }
      const closed = once(socket, "close").then(
        () => undefined,
        () => undefined,
      );
      const exitCode = closed.then(async () => {
        const inspected = await this.#options.inspect(containerId);
        return inspected && inspected.State.Status === "exited" ? inspected.State.ExitCode : undefined;
      });
      exitCode.catch(() => undefined);
      const stream = this.#toRuntimeStream(socket, readUntilAborted(socket), options.tty, exitCode, (columns, rows) =>
        this.#resize(`/containers/${containerId}/resize`, columns, rows),
      );
      if (!detachesAtEof) return stream;
      const detach = () => {
        if (!socket.destroyed) stream.endStdin();
      };
      return { ...stream, endStdin: () => void this.#options.clock.schedule(detachDelayMs, detach) };
    } catch (error) {
      throw dockerError(`attach to the container ${containerId}`, error);
    }
  }

  async #resize(path: string, columns: number, rows: number): Promise<void> {
    try {
      await this.#connection.request("POST", path, { query: { w: columns, h: rows } });
    } catch (error) {
      throw dockerError("resize the terminal", error);
    }
  }

  #toRuntimeStream(
    socket: Duplex,
    output: AsyncIterable<Uint8Array>,
    tty: boolean,
    exitCode: Promise<number | undefined>,
    resize: (columns: number, rows: number) => Promise<void>,
  ): RuntimeStream {
    return {
      output: tty ? asStdout(output) : demultiplex(output, { joinsFrames: true }),
      writeStdin: (bytes) =>
        new Promise((resolve, reject) => {
          socket.write(bytes, (error) => {
            if (error) reject(dockerError("write to the process's standard input", error));
            else resolve();
          });
        }),
      endStdin: () => {
        socket.end();
      },
      resize,
      exitCode,
      close: () => {
        socket.destroy();
      },
    };
  }
}

/** Yields the stream's bytes. A connection error after the consumer has aborted counts as a normal end. */
async function* readUntilAborted(stream: Readable, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of stream) yield chunk;
  } catch (error) {
    if (signal?.aborted || stream.destroyed) return;
    throw error;
  } finally {
    stream.destroy();
  }
}

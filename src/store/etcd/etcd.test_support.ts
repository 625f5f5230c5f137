import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../env/real/clock.ts";
import { realRandom } from "../../env/real/random.ts";
import { freePort } from "../../env/real/real.test_support.ts";
import { openChannel } from "../../protocols/grpc/channel.ts";
import { silentLog } from "../log.test_support.ts";
import { methods } from "./protocol/services.ts";

/** PEM files for `RealEtcd.start`. */
export interface EtcdTls {
  readonly certificate: string;
  readonly key: string;
  readonly clientCa: string;
}

/** Runs the installed etcd binary in a temporary directory. */
export class RealEtcd {
  readonly directory: string;
  readonly port: number;
  readonly #tls: EtcdTls | undefined;
  readonly #flags: readonly string[];
  #process: ChildProcess | undefined;
  #log = "";

  readonly #peerUrl: string;
  /** The names and peer URLs of all members, in the format of --initial-cluster. */
  #initialCluster: string;

  private constructor(ports: readonly [number, number], tls: EtcdTls | undefined, flags: readonly string[]) {
    this.directory = mkdtempSync(join(tmpdir(), "wherry-etcd-"));
    this.port = ports[0];
    this.#peerUrl = `http://127.0.0.1:${ports[1]}`;
    this.#initialCluster = `m${this.port}=${this.#peerUrl}`;
    this.#tls = tls;
    this.#flags = flags;
  }

  static async start(options: { readonly tls?: EtcdTls; readonly flags?: readonly string[] } = {}): Promise<RealEtcd> {
    const etcd = new RealEtcd([await freePort(), await freePort()], options.tls, options.flags ?? []);
    try {
      await etcd.startProcess();
    } catch (error) {
      await etcd.dispose();
      throw error;
    }
    return etcd;
  }

  static async startCluster(size: number): Promise<RealEtcd[]> {
    const members: RealEtcd[] = [];
    for (let at = 0; at < size; at++) members.push(new RealEtcd([await freePort(), await freePort()], undefined, []));
    const cluster = members.map((member) => member.#initialCluster).join(",");
    for (const member of members) member.#initialCluster = cluster;
    try {
      await Promise.all(members.map((member) => member.startProcess()));
    } catch (error) {
      for (const member of members) await member.dispose();
      throw error;
    }
    return members;
  }

  get url(): string {
    return `${this.#tls ? "https" : "http"}://127.0.0.1:${this.port}`;
  }

  /** Starts the process, and resolves when it is ready to serve. */
  async startProcess(): Promise<void> {
    const tls = this.#tls;
    const args = [
      ["--name", `m${this.port}`],
      ["--data-dir", join(this.directory, "data")],
      ["--listen-client-urls", this.url],
      ["--advertise-client-urls", this.url],
      ["--listen-peer-urls", this.#peerUrl],
      ["--initial-advertise-peer-urls", this.#peerUrl],
      ["--initial-cluster", this.#initialCluster],
      ["--heartbeat-interval", "20", "--election-timeout", "200"],
      tls === undefined
        ? []
        : ["--cert-file", tls.certificate, "--key-file", tls.key, "--trusted-ca-file", tls.clientCa],
      tls === undefined ? [] : ["--client-cert-auth"],
      this.#flags,
    ].flat();
    const child = spawn("etcd", args, { stdio: ["ignore", "pipe", "pipe"] });
    this.#process = child;
    await new Promise<void>((resolve, reject) => {
      const onOutput = (chunk: Buffer) => {
        this.#log = (this.#log + chunk.toString()).slice(-20_000);
        if (this.#log.includes("ready to serve client requests")) resolve();
      };
      this.#log = "";
      child.stdout?.on("data", onOutput);
      child.stderr?.on("data", onOutput);
      child.on("error", (cause) =>
        reject(new Error("Cannot start etcd: install it (Debian: apt-get install etcd-server)", { cause })),
      );
      child.on("exit", (code, signal) => reject(new Error(`etcd ended with ${code ?? signal}:\n${this.#log}`)));
    });
  }

  get isRunning(): boolean {
    return this.#process !== undefined && this.#process.exitCode === null && this.#process.signalCode === null;
  }

  signal(name: "SIGSTOP" | "SIGCONT"): void {
    this.#process?.kill(name);
  }

  /** Stops the process and keeps its data. */
  async kill(signal: "SIGTERM" | "SIGKILL" = "SIGKILL"): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (child?.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.kill(signal);
    await exited;
  }

  async dispose(): Promise<void> {
    await this.kill();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Supplies fresh etcd instances, starting the next one while the current one is in use. */
export class EtcdPool {
  #next: Promise<RealEtcd> | undefined;
  readonly #flags: readonly string[];

  constructor(flags: readonly string[] = []) {
    this.#flags = flags;
  }

  #start(): Promise<RealEtcd> {
    const starting = RealEtcd.start({ flags: this.#flags });
    starting.catch(() => undefined);
    return starting;
  }

  async take(): Promise<RealEtcd> {
    const starting = this.#next ?? this.#start();
    this.#next = this.#start();
    // The test runner kills all child processes when a test times out, also an etcd that is still starting.
    const etcd = await starting.catch(() => undefined);
    if (etcd?.isRunning) return etcd;
    await etcd?.dispose();
    return this.#start();
  }

  async dispose(): Promise<void> {
    const etcd = await this.#next?.catch(() => undefined);
    await etcd?.dispose();
  }
}

/** Puts a key through a separate client, and returns the revision. */
export async function putWithSeparateClient(etcd: RealEtcd, key: string, value: string): Promise<number> {
  const channel = openChannel({ endpoints: [etcd.url], log: silentLog, clock: realClock });
  try {
    const encoder = new TextEncoder();
    const request = methods.put.request.encode({ key: encoder.encode(key), value: encoder.encode(value) });
    const response = methods.put.response.decode(await channel.unary(methods.put.path, request));
    return response.header?.revision ?? 0;
  } finally {
    channel.close();
  }
}

export const realDependencies = { clock: realClock, random: realRandom, log: silentLog };

/** A test's handle on one member: a network namespace, a data directory, and at most one process (member.ts). */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { PeerIdentity } from "../../../src/env/pki.ts";
import type { SeededRandom } from "../../../src/sim/random.ts";
import type { Change } from "../../../src/sim/workloads/store/history.ts";
import type { AssignedMembership } from "../../../src/store/cluster.ts";
import { type Store, StoreError, storeErrorCodes } from "../../../src/store/store.ts";
import { capture, must } from "../../e2e/support/command.ts";
import type { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import {
  type CallName,
  calls,
  fromMember,
  type InjectedBug,
  type RequestOf,
  type ResponseOf,
  type Start,
} from "./protocol.ts";

export interface MemberProcessOptions {
  readonly name: string;
  /** The name of the network namespace, and of its port on the network's bridge. */
  readonly namespace: string;
  readonly address: string;
  readonly directory: string;
  readonly identity: PeerIdentity;
  readonly role: "data" | "witness";
  readonly network: TestNetwork;
  readonly injectedBug: InjectedBug | undefined;
  readonly createListener: () => ProcessListener;
}

/** Receives the events of one run of the process. */
export interface ProcessListener {
  events(revision: number, changes: readonly Change[]): void;
  elected(term: number, memberId: bigint): void;
}

interface PendingCall {
  resolve(response: unknown): void;
  reject(error: Error): void;
}

export class MemberProcess implements Pick<Store, "range" | "txn" | "leaseGrant"> {
  readonly name: string;
  readonly address: string;
  readonly #options: MemberProcessOptions;
  #child: ChildProcess | undefined;
  #pending = new Map<number, PendingCall>();
  #nextId = 1;
  /** True once the store is open, even without a quorum. */
  isUp = false;
  isReady = false;
  isPaused = false;
  /** The tail of the process's standard error. */
  stderr = "";

  private constructor(options: MemberProcessOptions) {
    this.name = options.name;
    this.address = options.address;
    this.#options = options;
  }

  static async create(options: MemberProcessOptions): Promise<MemberProcess> {
    const { namespace, address, network, directory } = options;
    const member = new MemberProcess(options);
    mkdirSync(directory, { recursive: true });
    await capture("ip", ["netns", "del", namespace]);
    await must("ip", ["netns", "add", namespace]);
    await member.#inside("ip", "link", "set", "lo", "up");
    await member.#inside(
      "ip",
      "link",
      "add",
      "uplink0",
      "type",
      "veth",
      "peer",
      "name",
      namespace,
      "netns",
      network.name,
    );
    await network.inside("ip", "link", "set", namespace, "master", "wharf0", "up");
    await member.#inside("ip", "address", "add", `${address}/24`, "dev", "uplink0");
    await member.#inside("ip", "link", "set", "uplink0", "up");
    await member.#inside("nft", "add table inet cut; add chain inet cut in { type filter hook input priority 0; }");
    return member;
  }

  #inside(...command: string[]): Promise<string> {
    return must("nsenter", [`--net=/var/run/netns/${this.#options.namespace}`, ...command]);
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  start(slot?: AssignedMembership): void {
    const { name, namespace, address, directory, identity, role, injectedBug } = this.#options;
    const program = join(import.meta.dirname, "member.ts");
    const child = spawn("nsenter", [`--net=/var/run/netns/${namespace}`, process.execPath, program], {
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      serialization: "advanced",
    });
    this.#child = child;
    const listener = this.#options.createListener();
    child.stderr?.on("data", (chunk: Buffer) => {
      this.stderr = (this.stderr + chunk.toString()).slice(-20_000);
    });
    child.on("message", (message) => {
      if (this.#child === child) this.#onMessage(listener, message);
    });
    child.on("exit", () => {
      if (this.#child === child) this.#onExit();
    });
    const start: Start = {
      name,
      directory: join(directory, "store"),
      address,
      identity: { ...identity },
      place: slot,
      role,
      breaks: injectedBug,
    };
    child.send({ start });
  }

  #onMessage(listener: ProcessListener, message: unknown): void {
    const parsed = fromMember.parse(message);
    switch (parsed.type) {
      case "open":
        this.isUp = true;
        return;
      case "ready":
        this.isReady = true;
        return;
      case "events":
        listener.events(parsed.revision, parsed.changes);
        return;
      case "leads":
        listener.elected(parsed.term, parsed.memberId);
        return;
    }
    const pending = this.#pending.get(parsed.id);
    this.#pending.delete(parsed.id);
    if (parsed.type === "answer") {
      pending?.resolve(parsed.answer);
      return;
    }
    const code = storeErrorCodes.find((known) => known === parsed.code) ?? "Unavailable";
    pending?.reject(new StoreError(code, parsed.message));
  }

  #onExit(): void {
    this.#child = undefined;
    this.isUp = false;
    this.isReady = false;
    this.isPaused = false;
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    for (const { reject } of pending) reject(new StoreError("Unavailable", `${this.name} has exited`));
  }

  call<Name extends CallName>(name: Name, request: RequestOf<Name>): Promise<ResponseOf<Name>>;
  call(name: CallName, request: unknown): Promise<unknown> {
    const child = this.#child;
    // The IPC channel may close before the exit event arrives.
    if (child?.connected !== true) return Promise.reject(new StoreError("Unavailable", `${this.name} is not running`));
    const id = this.#nextId++;
    return new Promise<unknown>((resolve, reject) => {
      this.#pending.set(id, { resolve, reject });
      child.send({ id, call: name, request }, (error) => {
        if (error !== null && this.#pending.delete(id)) reject(new StoreError("Unavailable", error.message));
      });
    }).then((response) => calls[name].response.parse(response));
  }

  range: Store["range"] = (request) => this.call("range", request);
  txn: Store["txn"] = (request) => this.call("txn", request);
  leaseGrant: Store["leaseGrant"] = (ttlSeconds) => this.call("leaseGrant", ttlSeconds);

  /** Sends SIGKILL, and resolves when the process has exited. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    const exited = once(child, "exit");
    child.kill("SIGKILL");
    await exited;
  }

  pause(): void {
    this.isPaused = this.#child?.kill("SIGSTOP") ?? false;
  }

  resume(): void {
    this.#child?.kill("SIGCONT");
    this.isPaused = false;
  }

  setLink(state: "up" | "down"): Promise<void> {
    return this.#options.network.setLink(this.#options.namespace, state);
  }

  /** Drops all incoming packets from `other`. */
  async dropPacketsFrom(other: MemberProcess): Promise<void> {
    await this.#inside("nft", `add rule inet cut in ip saddr ${other.address} drop`);
  }

  /** Drops the given percentage of incoming packets. */
  async dropPacketsRandomly(percent: number): Promise<void> {
    await this.#inside("nft", `add rule inet cut in numgen random mod 100 < ${percent} drop`);
  }

  async clearPacketFilters(): Promise<void> {
    await this.#inside("nft", "flush chain inet cut in");
  }

  /** Flips bits in the member's WAL or snapshot. The process must not be running. */
  flipBits(random: SeededRandom, count: number): void {
    const store = join(this.#options.directory, "store");
    const directory = random.chance(0.7) ? join(store, "wal") : store;
    if (!existsSync(directory)) return;
    const [first, ...rest] = readdirSync(directory).filter((name) => /\.wal$|^snapshot$/.test(name));
    if (first === undefined) return;
    const path = join(directory, random.pick([first, ...rest]));
    const bytes = readFileSync(path);
    for (let flipped = 0; flipped < count; flipped++) {
      const at = random.below(Math.min(bytes.length, 8192));
      bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << random.below(8)), at);
    }
    writeFileSync(path, bytes);
  }

  async destroy(): Promise<void> {
    await this.kill();
    await capture("ip", ["netns", "del", this.#options.namespace]);
  }
}

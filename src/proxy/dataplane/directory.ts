import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describeError, type Log } from "../../env/log.ts";
import type { ProxyState } from "../state.ts";
import { checkChange, checkState } from "./control/protocol.ts";
import { changedState, type StateChange } from "./control/state_change.ts";
import { object } from "./control/validation.ts";
import { TlsKeyStore } from "./tls_key_store.ts";

/** When the log of changes exceeds this size, the full state is rewritten. */
const mostChangesBytes = 1024 * 1024;

/** The proxy's folder: control socket, last state and changes since, ports, pid, log. */
export class ProxyDirectory {
  readonly path: string;
  #changesBytes = 0;
  #changesNumber = 0;

  constructor(path: string) {
    this.path = path;
    const socket = this.socketPath;
    // sockaddr_un holds 108 bytes, with the zero at its end.
    if (Buffer.byteLength(socket) > 107)
      throw new Error(
        `Cannot use ${path} for the proxy: its socket path is ${socket.length} bytes long, and the limit is 107. Use a shorter --data-dir`,
      );
  }

  get socketPath(): string {
    return join(this.path, "control.sock");
  }

  get logPath(): string {
    return join(this.path, "proxy.log");
  }

  create(): void {
    mkdirSync(this.path, { recursive: true, mode: 0o700 });
    chmodSync(this.path, 0o700);
  }

  /** The state of last time; undefined, with a line in the log, when there is none that can be used. */
  readState(log: Log): ProxyState | undefined {
    const path = join(this.path, "state.json");
    if (!existsSync(path)) return undefined;
    try {
      const written: unknown = JSON.parse(readFileSync(path, "utf8"));
      const { changesIn } = object(written, "state");
      if (typeof changesIn === "number") this.#changesNumber = changesIn;
      const state = this.#readChanges().reduce(changedState, checkState(written));
      return state.http === undefined ? state : { ...state, http: this.#keys().recall(state.http) };
    } catch (error) {
      log.warn("cannot use the saved state; waiting for the control plane", { path, error: describeError(error) });
      return undefined;
    }
  }

  /** Those since state.json. A last line without its end was never acknowledged. */
  #readChanges(): StateChange[] {
    const path = this.#changesPath;
    const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
    return lines.map((line) => checkChange(JSON.parse(line)));
  }

  /** Each state.json names its own: so a new state and the end of the old one's changes are one step. */
  get #changesPath(): string {
    return join(this.path, `changes-${this.#changesNumber}.jsonl`);
  }

  /** `state` with `change` made, which was written before without it. */
  writeChange(change: StateChange, state: ProxyState): void {
    const line = `${JSON.stringify(change)}\n`;
    this.#changesBytes += line.length;
    if (this.#changesBytes > mostChangesBytes) this.writeState(state);
    else appendFileSync(this.#changesPath, line, { mode: 0o600 });
  }

  /** Private keys are kept elsewhere: this folder is on a disk. */
  writeState(state: ProxyState): void {
    const before = this.#changesPath;
    this.#changesNumber++;
    rmSync(this.#changesPath, { force: true });
    this.#changesBytes = 0;
    const changesIn = this.#changesNumber;
    const { http } = state;
    this.#replace(
      "state.json",
      JSON.stringify({ ...state, ...(http === undefined ? {} : { http: this.#keys().keep(http) }), changesIn }),
    );
    rmSync(before, { force: true });
  }

  #keys(): TlsKeyStore {
    return new TlsKeyStore(directoryIdOf(this.path));
  }

  readPorts(): [string, number][] {
    try {
      const entries: unknown = JSON.parse(readFileSync(join(this.path, "ports.json"), "utf8"));
      if (!Array.isArray(entries)) return [];
      return entries.filter(
        (entry): entry is [string, number] =>
          Array.isArray(entry) && typeof entry[0] === "string" && Number.isInteger(entry[1]) && entry[1] < 65536,
      );
    } catch {
      // Only a preference: without it flows of UDP clients that go on through a restart are slower to recover.
      return [];
    }
  }

  writePorts(entries: readonly (readonly [string, number])[]): void {
    this.#replace("ports.json", JSON.stringify(entries));
  }

  /**
   * Claims the folder for this process. Throws when a living proxy has it. A pid file that was left by a process that is
   * gone, or whose number now belongs to another, is replaced.
   */
  claim(pid: number): void {
    const path = join(this.path, "proxy.pid");
    const mine = `${pid} ${startTime(pid)} ${directoryIdOf(this.path)}\n`;
    for (let attempt = 0; attempt < 3; attempt++) {
      try {
        writeFileSync(path, mine, { flag: "wx", mode: 0o600 });
        return;
      } catch (error) {
        if (!isCode(error, "EEXIST")) throw error;
      }
      const holder = this.holder();
      if (holder !== undefined && !this.isCopy())
        throw new Error(`Cannot start a proxy for ${this.path}: one is already running as process ${holder}`);
      rmSync(path, { force: true });
    }
    throw new Error(`Cannot lock ${path}: other processes are trying to lock it at the same time`);
  }

  /** Gives the folder up, if it is still this process's. */
  release(pid: number): void {
    if (this.holder() !== pid) return;
    rmSync(this.socketPath, { force: true });
    rmSync(join(this.path, "proxy.pid"), { force: true });
  }

  /** The pid file came here with the rest of another folder, whose proxy it names. */
  isCopy(): boolean {
    const holder = this.holder();
    if (holder === undefined) return false;
    const [, , directoryId] = this.#pidFile();
    if (directoryId !== undefined) return directoryId !== directoryIdOf(this.path);
    // Of a version that did not write it.
    const other = proxyDirectoryOf(holder);
    return other !== undefined && directoryIdOf(other) !== directoryIdOf(this.path);
  }

  /** The proxy of the folder that this one is a copy of, if it has the same network: there its rules are in the way of the next one's. */
  predecessor(): { readonly pid: number; readonly directory: ProxyDirectory } | undefined {
    const pid = this.holder();
    if (pid === undefined || !this.isCopy() || networkOf(pid) !== networkOf("self")) return undefined;
    const directory = proxyDirectoryOf(pid);
    return directory === undefined ? undefined : { pid, directory: new ProxyDirectory(directory) };
  }

  #pidFile(): string[] {
    return readFileSync(join(this.path, "proxy.pid"), "utf8").trim().split(" ");
  }

  /** The process that has the folder. */
  holder(): number | undefined {
    try {
      const [pid, started] = this.#pidFile();
      return pid !== undefined && started !== undefined && startTime(Number(pid)) === started ? Number(pid) : undefined;
    } catch {
      return undefined;
    }
  }

  remove(): void {
    this.removeKeys();
    rmSync(this.path, { recursive: true, force: true });
  }

  removeKeys(): void {
    this.#keys().remove();
  }

  /** Atomic for readers and for a crash of this process; not synced: after a power cut the control plane says it anew. */
  #replace(name: string, content: string): void {
    const path = join(this.path, name);
    writeFileSync(`${path}.new`, content, { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }
}

/**
 * When a process started, in the kernel's ticks since boot: tells it from a later one with the same number. Throws when there is
 * none, or only its end, which nobody has waited for yet.
 */
function startTime(pid: number): string {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The second field, the name in brackets, may hold anything.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  if (fields[0] === "Z" || fields[0] === "X") throw new Error(`process ${pid} has exited`);
  return fields[19] ?? "";
}

/** Tells a folder from its copies, wherever it is mounted; "" when it is not there. */
function directoryIdOf(path: string): string {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found === undefined ? "" : `${found.dev}:${found.ino}`;
}

/** The folder that a proxy was started for, by whatever command; undefined: the process is none. */
function proxyDirectoryOf(pid: number): string | undefined {
  const words = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  const at = words.indexOf("--directory");
  return at > 0 ? words[at + 1] : undefined;
}

function networkOf(pid: number | "self"): string {
  return readlinkSync(`/proc/${pid}/ns/net`);
}

function isCode(error: unknown, code: string): boolean {
  return error instanceof Error && "code" in error && error.code === code;
}

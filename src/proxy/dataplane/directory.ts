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
import { relayedApiSocketName } from "../relay_state.ts";
import type { ProxyState } from "../state.ts";
import { checkChange, checkState } from "./control/protocol.ts";
import { applyStateChange, type StateChange } from "./control/state_change.ts";
import { checkObject } from "./control/validation.ts";
import { TlsKeyStore } from "./tls_key_store.ts";

/** When the log of changes exceeds this size, the full state is rewritten. */
const maxChangeLogBytes = 1024 * 1024;

/**
 * The proxy's directory. It contains the control socket, the last state and its change log, the saved port numbers, the
 * PID file and the log.
 */
export class ProxyDirectory {
  readonly path: string;
  #changeLogBytes = 0;
  #changeLogNumber = 0;

  constructor(path: string) {
    this.path = path;
    const socket = this.socketPath;
    // sockaddr_un holds 108 bytes, including the terminating zero.
    if (Buffer.byteLength(socket) > 107)
      throw new Error(
        `Cannot use ${path} for the proxy: its socket path is ${socket.length} bytes long, and the limit is 107. Use a shorter --data-dir`,
      );
  }

  get socketPath(): string {
    return join(this.path, "control.sock");
  }

  get flushSocketPath(): string {
    return join(this.path, "flush.sock");
  }

  /** Where the API server accepts the visitors that come through the relay. */
  get apiSocketPath(): string {
    return join(this.path, relayedApiSocketName);
  }

  get logPath(): string {
    return join(this.path, "proxy.log");
  }

  create(): void {
    mkdirSync(this.path, { recursive: true, mode: 0o700 });
    chmodSync(this.path, 0o700);
  }

  /**
   * Reads the saved state. Returns undefined if the file is missing or unusable. An unusable file also logs a warning.
   */
  readState(log: Log): ProxyState | undefined {
    const path = join(this.path, "state.json");
    if (!existsSync(path)) return undefined;
    try {
      const saved: unknown = JSON.parse(readFileSync(path, "utf8"));
      // `changesIn` is the number of the change log that belongs to this state.
      const { changesIn: changeLogNumber } = checkObject(saved, "state");
      if (typeof changeLogNumber === "number") this.#changeLogNumber = changeLogNumber;
      const state = this.#readChanges().reduce(applyStateChange, checkState(saved));
      const { http, publicRelay } = state;
      return {
        ...state,
        ...(http && { http: this.#keyStore().restore(http) }),
        ...(publicRelay && { publicRelay: { ...publicRelay, clusterKey: this.#keyStore().readRelayKey() } }),
      };
    } catch (error) {
      log.warn("cannot use the saved state; waiting for the control plane", { path, error: describeError(error) });
      return undefined;
    }
  }

  /** When the full state was last written. */
  stateChangeMs(): number | undefined {
    return statSync(join(this.path, "state.json"), { throwIfNoEntry: false })?.mtimeMs;
  }

  /**
   * Reads the changes that were logged after state.json was written. If the last line has no newline, its write was
   * interrupted. That change was never acknowledged, so it is ignored.
   */
  #readChanges(): StateChange[] {
    const path = this.#changeLogPath;
    const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
    return lines.map((line) => checkChange(JSON.parse(line)));
  }

  /**
   * The path of the current change log. Each state.json names its own change log, so writing a new state.json
   * atomically invalidates the previous log.
   */
  get #changeLogPath(): string {
    return join(this.path, `changes-${this.#changeLogNumber}.jsonl`);
  }

  /** Persists a change. `state` is the result of applying it to the last written state. */
  writeChange(change: StateChange, state: ProxyState): void {
    const line = `${JSON.stringify(change)}\n`;
    this.#changeLogBytes += line.length;
    if (this.#changeLogBytes > maxChangeLogBytes) this.writeState(state);
    else appendFileSync(this.#changeLogPath, line, { mode: 0o600 });
  }

  /**
   * Saves the full state and starts a new change log. Private keys are left out of the file and saved in
   * `TlsKeyStore`, which keeps them off the disk.
   */
  writeState(state: ProxyState): void {
    const previousLogPath = this.#changeLogPath;
    this.#changeLogNumber++;
    rmSync(this.#changeLogPath, { force: true });
    this.#changeLogBytes = 0;
    const changeLogNumber = this.#changeLogNumber;
    const { http, publicRelay } = state;
    this.#keyStore().saveRelayKey(publicRelay?.clusterKey);
    this.#replaceFile(
      "state.json",
      JSON.stringify({
        ...state,
        ...(http === undefined ? {} : { http: this.#keyStore().save(http) }),
        ...(publicRelay && { publicRelay: { ...publicRelay, clusterKey: "" } }),
        changesIn: changeLogNumber,
      }),
    );
    rmSync(previousLogPath, { force: true });
  }

  #keyStore(): TlsKeyStore {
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
      // The saved ports are optional. The only effect of losing them is that UDP flows recover more slowly after a
      // restart.
      return [];
    }
  }

  writePorts(entries: readonly (readonly [string, number])[]): void {
    this.#replaceFile("ports.json", JSON.stringify(entries));
  }

  /**
   * Locks the directory for this process. Throws if a running proxy holds it. Replaces a PID file whose process has
   * exited or whose PID has been reused.
   */
  lock(pid: number): void {
    const path = join(this.path, "proxy.pid");
    const content = `${pid} ${processStartTime(pid)} ${directoryIdOf(this.path)}\n`;
    for (let attempt = 0; attempt < 3; attempt++) {
      try {
        writeFileSync(path, content, { flag: "wx", mode: 0o600 });
        return;
      } catch (error) {
        if (!hasErrorCode(error, "EEXIST")) throw error;
      }
      const holderPid = this.lockHolderPid();
      if (holderPid !== undefined && !this.isCopy())
        throw new Error(`Cannot start a proxy for ${this.path}: one is already running as process ${holderPid}`);
      rmSync(path, { force: true });
    }
    throw new Error(`Cannot lock ${path}: other processes are trying to lock it at the same time`);
  }

  /** Unlocks the directory if this process still holds it. */
  unlock(pid: number): void {
    if (this.lockHolderPid() !== pid) return;
    rmSync(this.socketPath, { force: true });
    rmSync(join(this.path, "proxy.pid"), { force: true });
  }

  /**
   * Whether this directory was copied from another data directory. The PID file of a copy still names the proxy that
   * runs in the original.
   */
  isCopy(): boolean {
    const holderPid = this.lockHolderPid();
    if (holderPid === undefined) return false;
    const [, , directoryId] = this.#readPidFile();
    if (directoryId !== undefined) return directoryId !== directoryIdOf(this.path);
    // Versions before 0.2.0 did not write the directory ID.
    const holderDirectory = proxyDirectoryOf(holderPid);
    return holderDirectory !== undefined && directoryIdOf(holderDirectory) !== directoryIdOf(this.path);
  }

  /**
   * If this directory is a copy, returns the proxy that runs in the original directory. That proxy's forwarding rules
   * would conflict with those of a proxy started here. Returns undefined if that proxy runs in another network
   * namespace, where its rules cannot conflict.
   */
  proxyOfOriginalDirectory(): { readonly pid: number; readonly directory: ProxyDirectory } | undefined {
    const pid = this.lockHolderPid();
    if (pid === undefined || !this.isCopy() || networkNamespaceOf(pid) !== networkNamespaceOf("self")) return undefined;
    const directory = proxyDirectoryOf(pid);
    return directory === undefined ? undefined : { pid, directory: new ProxyDirectory(directory) };
  }

  #readPidFile(): string[] {
    return readFileSync(join(this.path, "proxy.pid"), "utf8").trim().split(" ");
  }

  /** Returns the PID of the running process that has locked the directory, if any. */
  lockHolderPid(): number | undefined {
    try {
      const [pid, recordedStartTime] = this.#readPidFile();
      return pid !== undefined && recordedStartTime !== undefined && processStartTime(Number(pid)) === recordedStartTime
        ? Number(pid)
        : undefined;
    } catch {
      return undefined;
    }
  }

  remove(): void {
    this.removeTlsKeys();
    rmSync(this.path, { recursive: true, force: true });
  }

  removeTlsKeys(): void {
    this.#keyStore().remove();
  }

  /**
   * Replaces a file atomically. The file is not fsynced, because the control plane resends the state after a power
   * failure.
   */
  #replaceFile(name: string, content: string): void {
    const path = join(this.path, name);
    writeFileSync(`${path}.new`, content, { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }
}

/**
 * A process's start time in clock ticks since boot, which distinguishes it from a later process with the same PID.
 * Throws if the process does not exist or is a zombie.
 */
function processStartTime(pid: number): string {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The second field, the command name in parentheses, can contain any character.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  if (fields[0] === "Z" || fields[0] === "X") throw new Error(`process ${pid} has exited`);
  return fields[19] ?? "";
}

/**
 * Returns an ID (device and inode) that differs between a directory and its copies, regardless of the mount path.
 * Returns "" if the directory does not exist.
 */
function directoryIdOf(path: string): string {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats === undefined ? "" : `${stats.dev}:${stats.ino}`;
}

/** The --directory argument of a proxy process, or undefined if the process is not a proxy. */
function proxyDirectoryOf(pid: number): string | undefined {
  const args = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  const at = args.indexOf("--directory");
  return at > 0 ? args[at + 1] : undefined;
}

function networkNamespaceOf(pid: number | "self"): string {
  return readlinkSync(`/proc/${pid}/ns/net`);
}

function hasErrorCode(error: unknown, code: string): boolean {
  return error instanceof Error && "code" in error && error.code === code;
}

import { createHash } from "node:crypto";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { HttpState } from "../../ingress/http_state.ts";

/** The statfs(2) type numbers of in-memory file systems: tmpfs and ramfs. */
const inMemoryFsTypes: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);
const relayKeyFile = "relay.key";
const candidateDirectories = ["/run", "/dev/shm"];

/**
 * Stores TLS private keys in an in-memory file system, so that they survive a restart of the proxy but not a reboot.
 * They are never written to disk, because a disk may be sold, copied or backed up. If there is no in-memory file
 * system, the keys are not stored, and a restarted proxy waits for the control plane to send them.
 */
export class TlsKeyStore {
  readonly #directory: string | undefined;

  /** `directoryId` distinguishes the proxies on one host. */
  constructor(directoryId: string, directories: readonly string[] = candidateDirectories) {
    const directory = directories.find(isInMemory);
    this.#directory =
      directory === undefined ? undefined : join(directory, "wherry-proxy", directoryId.replace(/\W/g, "-"));
  }

  /** Stores the private keys. Returns a copy of the state that has no keys and is therefore safe to write to disk. */
  save(state: HttpState): HttpState {
    const keys = state.certificates.map(({ certificate, key }) => [certificateHash(certificate), key]);
    this.#replaceFile("keys.json", keys.length === 0 ? undefined : JSON.stringify(keys));
    return { ...state, certificates: state.certificates.map((certificate) => ({ ...certificate, key: "" })) };
  }

  /** Adds the stored keys to a state. A certificate whose key is missing is not served. */
  restore(state: HttpState): HttpState {
    const keys = this.#read();
    return {
      ...state,
      certificates: state.certificates.map((pair) => ({
        ...pair,
        key: keys.get(certificateHash(pair.certificate)) ?? "",
      })),
    };
  }

  /** Stores the cluster's key for its relay, or removes it. */
  saveRelayKey(key: string | undefined): void {
    this.#replaceFile(relayKeyFile, key);
  }

  /** Returns "" if the key is missing. */
  readRelayKey(): string {
    const path = this.#directory && join(this.#directory, relayKeyFile);
    return path !== undefined && existsSync(path) ? readFileSync(path, "utf8") : "";
  }

  /** Removes the file if `content` is undefined, and the directory with its last file. */
  #replaceFile(name: string, content: string | undefined): void {
    if (this.#directory === undefined) return;
    const path = join(this.#directory, name);
    if (content === undefined) {
      rmSync(path, { force: true });
      if (existsSync(this.#directory) && readdirSync(this.#directory).length === 0) this.remove();
      return;
    }
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    chmodSync(this.#directory, 0o700);
    writeFileSync(`${path}.new`, content, { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }

  remove(): void {
    if (this.#directory === undefined || !existsSync(this.#directory)) return;
    rmSync(this.#directory, { recursive: true, force: true });
    try {
      rmdirSync(dirname(this.#directory));
    } catch {
      // The parent directory still contains the keys of another proxy on this host.
    }
  }

  #read(): ReadonlyMap<string, string> {
    if (this.#directory === undefined) return new Map();
    try {
      const keys: unknown = JSON.parse(readFileSync(join(this.#directory, "keys.json"), "utf8"));
      if (!Array.isArray(keys)) return new Map();
      return new Map(
        keys.filter(
          (pair): pair is [string, string] =>
            Array.isArray(pair) && typeof pair[0] === "string" && typeof pair[1] === "string",
        ),
      );
    } catch {
      return new Map();
    }
  }
}

const certificateHash = (certificate: string) => createHash("sha256").update(certificate).digest("hex");

function isInMemory(path: string): boolean {
  try {
    return inMemoryFsTypes.has(statfsSync(path).type);
  } catch {
    return false;
  }
}

import { createHash } from "node:crypto";
import {
  chmodSync,
  existsSync,
  mkdirSync,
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
const memoryTypes: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);
const candidates = ["/run", "/dev/shm"];

/**
 * Where private keys of certificates survive the end of the proxy, but not that of the machine: never on a disk, which may be sold, copied or backed
 * up. Without such a place they are not kept, and a proxy that starts anew waits for the control plane to tell them.
 */
export class TlsKeyStore {
  readonly #directory: string | undefined;

  /** `place` tells one proxy from another on the same machine. */
  constructor(directoryId: string, directories: readonly string[] = candidates) {
    const directory = directories.find(isInMemory);
    this.#directory =
      directory === undefined ? undefined : join(directory, "wherry-proxy", directoryId.replace(/\W/g, "-"));
  }

  /** Returns the state as it may lie on a disk. */
  keep(state: HttpState): HttpState {
    if (state.certificates.length === 0) this.remove();
    else if (this.#directory !== undefined) {
      mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
      chmodSync(this.#directory, 0o700);
      const path = join(this.#directory, "keys.json");
      const keys = state.certificates.map(({ certificate, key }) => [nameOf(certificate), key]);
      writeFileSync(`${path}.new`, JSON.stringify(keys), { mode: 0o600 });
      renameSync(`${path}.new`, path);
    }
    return { ...state, certificates: state.certificates.map((certificate) => ({ ...certificate, key: "" })) };
  }

  /** Certificates whose keys are not there any more stay without, and are not served. */
  recall(state: HttpState): HttpState {
    const keys = this.#read();
    return {
      ...state,
      certificates: state.certificates.map((pair) => ({ ...pair, key: keys.get(nameOf(pair.certificate)) ?? "" })),
    };
  }

  remove(): void {
    if (this.#directory === undefined || !existsSync(this.#directory)) return;
    rmSync(this.#directory, { recursive: true, force: true });
    try {
      rmdirSync(dirname(this.#directory));
    } catch {
      // Another proxy of this machine has its keys there.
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

const nameOf = (certificate: string) => createHash("sha256").update(certificate).digest("hex");

function isInMemory(path: string): boolean {
  try {
    return memoryTypes.has(statfsSync(path).type);
  } catch {
    return false;
  }
}

import { StatusError } from "../../../kinds/meta/status_error.ts";
import { throwViolation } from "../../violation.ts";

/** Identifies the write that produced an object's value. Undefined if the object does not exist. */
export type Mark = string | undefined;

interface KeyState {
  /**
   * The writes that the object's current value may come from. There are several after a request whose outcome is
   * unknown.
   */
  possibleMarks: readonly Mark[];
  /** The resource version of the last acknowledged write. */
  version: bigint;
}

export type Outcome = "refused" | "unknown";

/** Returns "refused" if the error proves that the write did not happen, and "unknown" otherwise. */
export function outcomeOfFailedWrite(error: unknown): Outcome {
  if (!(error instanceof StatusError)) return "unknown";
  if (error.code < 500) return "refused";
  return /nothing was changed|Connection refused/.test(error.message) ? "refused" : "unknown";
}

/**
 * Tracks the writes that were acknowledged to the simulated API clients. Each key has one writer, which waits for each
 * response. A read must therefore return the last acknowledged write, or a later write whose outcome is unknown.
 */
export class Model {
  readonly #statesByKey = new Map<string, KeyState>();
  #newestVersion = 0n;

  /** The newest resource version that any client has seen. */
  get newestVersion(): bigint {
    return this.#newestVersion;
  }

  recordVersion(version: string): void {
    const revision = BigInt(version);
    if (revision > this.#newestVersion) this.#newestVersion = revision;
  }

  #stateOf(key: string): KeyState {
    return this.#statesByKey.get(key) ?? { possibleMarks: [undefined], version: 0n };
  }

  keys(): string[] {
    return [...this.#statesByKey.keys()];
  }

  /** Records an acknowledged write, and checks that its version is newer than any version seen before the request. */
  recordAcknowledged(key: string, mark: Mark, version: string | undefined, newestVersionBeforeRequest: bigint): void {
    const writtenVersion = version === undefined ? undefined : BigInt(version);
    if (writtenVersion !== undefined && writtenVersion <= newestVersionBeforeRequest)
      throwViolation(
        `${key} was written at version ${writtenVersion}, although version ${newestVersionBeforeRequest} was known before the request`,
      );
    this.#statesByKey.set(key, { possibleMarks: [mark], version: writtenVersion ?? this.#stateOf(key).version });
    if (version !== undefined) this.recordVersion(version);
  }

  recordUnknownOutcome(key: string, mark: Mark): void {
    const { possibleMarks, version } = this.#stateOf(key);
    this.#statesByKey.set(key, { possibleMarks: [...new Set([...possibleMarks, mark])], version });
  }

  /** Checks that a read returned one of the key's possible values, and then rules out the other values. */
  checkRead(key: string, mark: Mark, version: string | undefined): void {
    const { possibleMarks, version: writtenVersion } = this.#stateOf(key);
    if (!possibleMarks.includes(mark)) {
      const wanted = possibleMarks.map((candidate) => candidate ?? "absent").join(" or ");
      throwViolation(
        `${key} is ${mark ?? "absent"} at version ${version ?? "?"}, but ${wanted} was acknowledged at ${writtenVersion}`,
      );
    }
    if (version !== undefined && BigInt(version) < writtenVersion)
      throwViolation(`${key} has version ${version}, but ${writtenVersion} was acknowledged`);
    this.#statesByKey.set(key, { possibleMarks: [mark], version: writtenVersion });
    if (version !== undefined) this.recordVersion(version);
  }
}

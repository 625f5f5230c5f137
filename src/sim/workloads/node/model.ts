import { StatusError } from "../../../kinds/meta/status_error.ts";
import { throwViolation } from "../../violation.ts";

/** Identifies the write that produced an object's value. Undefined if the object does not exist. */
export type WriteId = string | undefined;

interface KeyState {
  /**
   * The writes that the object's current value may come from. There are several after a request whose outcome is
   * unknown.
   */
  possibleWriteIds: readonly WriteId[];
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
    return this.#statesByKey.get(key) ?? { possibleWriteIds: [undefined], version: 0n };
  }

  keys(): string[] {
    return [...this.#statesByKey.keys()];
  }

  /** Records an acknowledged write, and checks that its version is newer than any version seen before the request. */
  recordAcknowledged(
    key: string,
    writeId: WriteId,
    version: string | undefined,
    newestVersionBeforeRequest: bigint,
  ): void {
    const writtenVersion = version === undefined ? undefined : BigInt(version);
    if (writtenVersion !== undefined && writtenVersion <= newestVersionBeforeRequest)
      throwViolation(
        `${key} was written at version ${writtenVersion}, although version ${newestVersionBeforeRequest} was known before the request`,
      );
    this.#statesByKey.set(key, { possibleWriteIds: [writeId], version: writtenVersion ?? this.#stateOf(key).version });
    if (version !== undefined) this.recordVersion(version);
  }

  recordUnknownOutcome(key: string, writeId: WriteId): void {
    const { possibleWriteIds, version } = this.#stateOf(key);
    this.#statesByKey.set(key, { possibleWriteIds: [...new Set([...possibleWriteIds, writeId])], version });
  }

  /** Checks that a read returned one of the key's possible values, and then rules out the other values. */
  checkRead(key: string, writeId: WriteId, version: string | undefined): void {
    const { possibleWriteIds, version: writtenVersion } = this.#stateOf(key);
    if (!possibleWriteIds.includes(writeId)) {
      const wanted = possibleWriteIds.map((candidate) => candidate ?? "absent").join(" or ");
      throwViolation(
        `${key} is ${writeId ?? "absent"} at version ${version ?? "?"}, but ${wanted} was acknowledged at ${writtenVersion}`,
      );
    }
    if (version !== undefined && BigInt(version) < writtenVersion)
      throwViolation(`${key} has version ${version}, but ${writtenVersion} was acknowledged`);
    this.#statesByKey.set(key, { possibleWriteIds: [writeId], version: writtenVersion });
    if (version !== undefined) this.recordVersion(version);
  }
}

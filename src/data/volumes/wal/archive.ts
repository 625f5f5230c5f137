/** Names, encrypts, lists and reads the segments in a backup destination. */
import { rfc3339, withinTime } from "../../../env/clock.ts";
import type { Env } from "../../../env/env.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { formatFileSize } from "../../../lib/byte_size.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { Destination } from "../../backup/destination.ts";
import { destinationAt } from "../../backup/schedule.ts";
import { decrypt, encrypt, hmac } from "../repository/cipher.ts";
import { type Repository, repositoryName, writeSmallFile } from "../repository/repository.ts";
import { ResticError } from "../repository/restic.ts";
import type { DamagedSegment, Log, SegmentRef } from "./operations.ts";

export interface Segment {
  readonly series: string;
  /** PostgreSQL's name: the timeline, the log and the segment in it, with eight hexadecimal digits each. */
  readonly name: string;
  /** The last change, in whole seconds. */
  readonly timeMs: number;
  readonly digest: string;
}

export type ArchiveEffects = Pick<Env, "clock" | "disk" | "httpClient">;

const header = Buffer.from("wherry-wal-1\n");
const droppedPrefix = "dropped-";
/** Dropping a smaller log would lose its periods, and make room for nothing. */
const minAdvisedBytes = 1e6;
const timeoutMs = 5 * 60_000;

export class WalArchive {
  readonly #destination: Destination;
  readonly #password: string;
  readonly #directory: string;

  constructor(destination: Destination, password: string) {
    this.#destination = destination;
    this.#password = password;
    this.#directory = `${repositoryName(password).replace("volumes", "wal")}/`;
  }

  digestOf(content: Uint8Array): string {
    return hmac(this.#password, content).toString("hex", 16);
  }

  /** Lists one series, or all, in order. */
  async list(series = ""): Promise<Segment[]> {
    await this.#requireRepository();
    return (await this.#destination.namesFrom(this.#directory + series)).flatMap((file) => parseSegment(file) ?? []);
  }

  async has(segment: Segment): Promise<boolean> {
    await this.#requireRepository();
    return this.#destination.contains(this.#fileOf(segment));
  }

  /** The bytes of the segments that `accepts` chooses. */
  async size(accepts = (_: Segment) => true): Promise<number> {
    const files = await this.#destination.filesIn(this.#directory);
    return files.reduce((sum, { name, bytes }) => {
      const segment = parseSegment(name);
      return segment !== undefined && accepts(segment) ? sum + bytes : sum;
    }, 0);
  }

  /** The time up to which bases may have lost their log to `backup free`, or "". */
  async droppedUntil(): Promise<string> {
    const [seconds] = (await this.#destination.namesFrom(this.#directory + droppedPrefix)).at(-1)?.match(/\d+$/) ?? [];
    return seconds === undefined ? "" : rfc3339(Number(seconds) * 1000);
  }

  /** The file is empty, so that most full destinations take it. */
  async markDroppedUntil(time: string): Promise<void> {
    if (time <= (await this.droppedUntil())) return;
    const file = `${this.#directory}${droppedPrefix}${Date.parse(time) / 1000}`;
    await writeSmallFile(this.#destination, file, Buffer.alloc(0));
  }

  /** If `error` says that the destination is full, adds how much of it is the log, and how to free that. */
  async withAdvice(error: unknown): Promise<unknown> {
    const bytes = error instanceof BackupError && error.isFull ? await this.size().catch(() => 0) : 0;
    if (bytes < minAdvisedBytes) return error;
    // restic may have filled the node's disk instead, and says so.
    const cause = error instanceof ResticError ? error.message : `${this.#destination.name} is full`;
    return new BackupError(
      `${cause}. The log of continuous backups takes ${formatFileSize(bytes)} there. Remove old backups, or drop that log with: wherry backup free`,
    );
  }

  async write(segment: Segment, content: Uint8Array): Promise<void> {
    await this.#requireRepository();
    const file = this.#fileOf(segment);
    await writeSmallFile(this.#destination, file, Buffer.concat([header, encrypt(this.#password, file, content)]));
  }

  /** Returns the compressed segment, or undefined if the file is damaged. Throws if it cannot be read. */
  async read(segment: Segment): Promise<Buffer | undefined> {
    const file = this.#fileOf(segment);
    const data = Buffer.concat(await Array.fromAsync(this.#destination.read(file)));
    try {
      return decrypt(this.#password, file, data.subarray(header.length));
    } catch {
      return undefined;
    }
  }

  /** Stops at the first failure, so that it leaves no hole. */
  async remove(segments: Iterable<Segment>, signal: AbortSignal): Promise<void> {
    for (const segment of segments) if (!signal.aborted) await this.#destination.remove(this.#fileOf(segment));
  }

  #fileOf({ series, name, timeMs, digest }: Segment): string {
    return `${this.#directory}${series}-${name}-${timeMs / 1000}-${digest}`;
  }

  /** The empty mount point of a share would otherwise pass for an empty log, and be filled. */
  async #requireRepository(): Promise<void> {
    if (await this.#destination.contains(`${repositoryName(this.#password)}/config`)) return;
    throw new BackupError(`${this.#destination.name} lacks the cluster's backups. If it is a share, mount it`);
  }
}

function parseSegment(file: string): Segment | undefined {
  const [, series = "", name, seconds, digest = ""] = /\/(\w{16})-([0-9A-F]{24})-(\d+)-(\w{32})$/.exec(file) ?? [];
  return name === undefined ? undefined : { series, name, timeMs: Number(seconds) * 1000, digest };
}

/** Runs one access with a time limit. */
export async function withArchive<T>(
  effects: ArchiveEffects,
  { to, s3, password }: Repository,
  signal: AbortSignal,
  work: (archive: WalArchive) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted();
  const access = childAbortController(signal);
  const archive = new WalArchive(destinationAt(to, s3, effects, access.signal), password);
  const working = work(archive).catch(async (error: unknown) => Promise.reject(await archive.withAdvice(error)));
  const outcome = await withinTime(effects.clock, timeoutMs, Promise.all([working])).finally(() => access.abort());
  if (outcome === undefined) throw new BackupError(`${to} did not respond for ${timeoutMs / 60_000} minutes`);
  return outcome[0];
}

/** A log has 4 GiB, so it ends after a power of two of segments. A replay does not rely on this. */
export function follows(previous: string, next: string): boolean {
  const before = BigInt(`0x${previous}`);
  const step = BigInt(`0x${next}`) - BigInt(`0x${previous}`);
  const count = (before & 0xffffffffn) + 1n;
  return step === 1n || (step + count - 1n === 1n << 32n && count >= 4n && (count & (count - 1n)) === 0n);
}

/** At the end of a log, no segment has this name, but it sorts where the next one does. */
export const nameAfter = (name: string) => (BigInt(`0x${name}`) + 1n).toString(16).toUpperCase().padStart(24, "0");

/** The first missing segment, if the listing ends before `newest`, which was stored before the listing began. */
export function lostEnd(listing: readonly Segment[], { series, name }: SegmentRef): DamagedSegment | undefined {
  const last = listing.findLast((one) => one.series === series);
  if (last !== undefined && last.name >= name) return undefined;
  return { series, name: last === undefined ? name : nameAfter(last.name), logEnd: rfc3339(last?.timeMs ?? 0) };
}

/** Drops the repeated segments of one series, and everything from the first conflict on. */
export function withoutConflicts(segments: readonly Segment[]): { segments: Segment[]; conflict: string | undefined } {
  const conflict = segments.find(
    ({ name, digest }, index) => name === segments[index + 1]?.name && digest !== segments[index + 1]?.digest,
  )?.name;
  const isKept = ({ name }: Segment, index: number) =>
    name !== segments[index - 1]?.name && (conflict === undefined || name < conflict);
  return { segments: segments.filter(isKept), conflict };
}

export function logOf(listing: readonly Segment[]): Log {
  const { segments, conflict } = withoutConflicts(listing);
  const runs: Log["runs"] = [];
  for (const { name, timeMs } of segments) {
    const continued = follows(runs.at(-1)?.last ?? name, name) ? runs.pop() : undefined;
    runs.push({ first: continued?.first ?? name, last: name, end: rfc3339(timeMs) });
  }
  return { runs, conflict };
}

/** The answers to one method at one Service. See DESIGN.md. */
import type { AnswerCounts } from "../../wherry_api/networking/path_answers.ts";
import { groupOf, patternOf } from "./pattern.ts";

export const pathLimits = { established: 200, candidates: 100, counts: 96 } as const;
const countsSpanMs = 5000;
/** How many of a path's oldest counts may be merged. The others cover at least five minutes. */
const maxMergedCounts = 32;
const retentionMs = 3_600_000;
/** A group in which this many different paths have worked consists of slugs. */
const minSlugs = 20;
/** How often a failure counts for a slug that has never worked, because a scanner may have invented it. */
const unknownSlugIntervalMs = 2000;

class PathRecord {
  readonly counts: AnswerCounts[] = [];
  readonly group: string;
  successes = 0;
  isEstablished = false;
  /** For a group, the number of different paths that have worked. */
  members = 0;
  unknownSlugAtMs = 0;

  constructor(group: string) {
    this.group = group;
  }

  add(status: number, nowMs: number): void {
    let last = this.counts[this.counts.length - 1];
    if (last === undefined || nowMs < last.fromMs || nowMs - last.fromMs >= countsSpanMs) {
      if (this.counts.length >= pathLimits.counts) this.#shrink(nowMs);
      last = { fromMs: nowMs, toMs: nowMs, worked: 0, failed: 0, unavailable: 0 };
      this.counts.push(last);
    }
    last.toMs = nowMs;
    if (status < 400) {
      last.worked++;
      this.successes++;
    } else if (status === 500) last.failed++;
    else last.unavailable++;
  }

  /** Drops the oldest counts if they have expired, and otherwise merges the two old ones that are closest in time. */
  #shrink(nowMs: number): void {
    const { counts } = this;
    if (nowMs - (counts[0]?.toMs ?? 0) > retentionMs) {
      counts.shift();
      return;
    }
    const spanAt = (at: number) => (counts[at + 1]?.toMs ?? 0) - (counts[at]?.fromMs ?? 0);
    let best = 0;
    for (let at = 1; at < maxMergedCounts; at++) if (spanAt(at) < spanAt(best)) best = at;
    const [later] = counts.splice(best + 1, 1);
    const earlier = counts[best];
    if (earlier === undefined || later === undefined) return;
    earlier.toMs = later.toMs;
    earlier.worked += later.worked;
    earlier.failed += later.failed;
    earlier.unavailable += later.unavailable;
  }
}

export class PathTable {
  /** The patterns that have worked more than once. */
  readonly #established = new Map<string, PathRecord>();
  /** The other patterns that have worked, oldest first. */
  readonly #candidates = new Map<string, PathRecord>();

  *entries(): Generator<readonly [string, readonly AnswerCounts[]]> {
    for (const records of [this.#established, this.#candidates])
      for (const [pattern, { counts }] of records) yield [pattern, counts];
  }

  add(path: string, status: number, nowMs: number): void {
    // A path without IDs is its own pattern.
    const known = this.#established.get(path);
    const pattern = known === undefined ? patternOf(path) : path;
    const record = known ?? this.#find(pattern);
    if (record === undefined && status >= 500) {
      this.#addUnknownSlug(this.#find(groupOf(pattern)), status, nowMs);
      return;
    }
    const own = record ?? this.#create(pattern, groupOf(pattern));
    const group = this.#find(own.group) ?? this.#create(own.group, own.group);
    if (record === undefined) group.members++;
    this.#count(pattern, own, status, nowMs);
    if (group !== own) this.#count(own.group, group, status, nowMs);
  }

  #addUnknownSlug(group: PathRecord | undefined, status: number, nowMs: number): void {
    if (group === undefined || group.members < minSlugs) return;
    if (Math.abs(nowMs - group.unknownSlugAtMs) < unknownSlugIntervalMs) return;
    group.unknownSlugAtMs = nowMs;
    group.add(status, nowMs);
  }

  #find(pattern: string): PathRecord | undefined {
    return this.#established.get(pattern) ?? this.#candidates.get(pattern);
  }

  #create(pattern: string, group: string): PathRecord {
    const record = new PathRecord(copyOf(group));
    this.#candidates.set(copyOf(pattern), record);
    if (this.#candidates.size > pathLimits.candidates)
      this.#candidates.delete(this.#candidates.keys().next().value ?? "");
    return record;
  }

  #count(pattern: string, record: PathRecord, status: number, nowMs: number): void {
    record.add(status, nowMs);
    if (record.isEstablished || record.successes < 2 || !this.#makeRoomFor(record, nowMs)) return;
    record.isEstablished = true;
    this.#candidates.delete(pattern);
    this.#established.set(copyOf(pattern), record);
  }

  /** Looks at one established pattern in turn. It gives way if it is unused, or has worked less often. */
  #makeRoomFor({ successes }: PathRecord, nowMs: number): boolean {
    if (this.#established.size < pathLimits.established) return true;
    const [pattern, record] = this.#established.entries().next().value ?? [];
    if (pattern === undefined || record === undefined) return true;
    this.#established.delete(pattern);
    if (record.successes < successes || nowMs - (record.counts.at(-1)?.toMs ?? 0) > retentionMs) return true;
    this.#established.set(pattern, record);
    return false;
  }
}

/** A slice of a string keeps the whole string in memory, which here is a request's head. A joined string is new. */
const copyOf = (text: string) => [text.slice(0, 1), text.slice(1)].join("");

import { compareBytes, keyBytes, keyText } from "../bytes.ts";
import { type KeyRange, type KeyValue, type RangeRequest, type RangeResponse, StoreError } from "../store.ts";
import { KeyTree } from "./key_tree.ts";

const noBytes = new Uint8Array(0);

/**
 * One version of a key. It is immutable, so it is returned to readers without being copied. The only field that changes
 * is `previous`, which compaction clears.
 */
export class Version implements KeyValue {
  /** The key as a Latin-1 string, shared by all of its versions. */
  readonly name: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** 0 marks a deletion (a tombstone). */
  readonly version: number;
  readonly lease: bigint;
  /** The position among the changes of its revision (etcd's sub revision). */
  readonly subRevision: number;
  previous: Version | undefined;

  constructor(
    name: string,
    value: Uint8Array,
    createRevision: number,
    modRevision: number,
    version: number,
    lease: bigint,
    subRevision: number,
    previous: Version | undefined,
  ) {
    this.name = name;
    this.value = value;
    this.createRevision = createRevision;
    this.modRevision = modRevision;
    this.version = version;
    this.lease = lease;
    this.subRevision = subRevision;
    this.previous = previous;
  }

  /**
   * The key as bytes. It is computed on each access to save memory: storing it would make a small entry about a fifth
   * larger.
   */
  get key(): Uint8Array {
    return keyBytes(this.name);
  }

  get deleted(): boolean {
    return this.version === 0;
  }
}

/** A key range as Latin-1 strings. If `high` is undefined, it contains only the key `low`. */
export interface Span {
  readonly low: string;
  readonly high: string | undefined;
}

/** A string that sorts after every key, because keys have no character above 0xFF. */
const maxKey = "\u{ffff}";

export function spanOf(range: KeyRange): Span {
  const low = keyText(range.key);
  if (range.end === undefined || range.end.length === 0) return { low, high: undefined };
  if (range.end.length === 1 && range.end[0] === 0) return { low, high: maxKey };
  return { low, high: keyText(range.end) };
}

export function spanContains(span: Span, name: string): boolean {
  return span.high === undefined ? name === span.low : name >= span.low && name < span.high;
}

/** The approximate memory overhead of a version, in bytes. Used only for the quota. */
const versionOverhead = 96;
const sizeOf = (version: Version) => version.name.length + version.value.length + versionOverhead;

/**
 * The number of versions that a compaction frees immediately (about 2 ms of work). Later calls to `freeCompacted` free
 * the remaining versions.
 */
const versionsFreedPerCall = 5000;
/** The number of keys that a frozen view reads from the tree at a time. */
const frozenChunkSize = 256;

/** A point-in-time view of the state, unaffected by later changes. */
export interface FrozenView {
  readonly revision: number;
  readonly compactRevision: number;
  /**
   * Each key's newest version, in key order. Some may be newer than `revision`, so use `retainedVersionsOf` to select
   * the visible versions. The iteration may span many event-loop ticks.
   */
  heads(): Iterable<Version>;
  /** Releases the view. Compaction frees no memory until this is called. */
  release(): void;
}

/**
 * The in-memory multi-version key space. `#heads` holds each key's newest version, which links to the older ones.
 * `#history` holds all versions since the compaction revision, in creation order. Reads depend only on the applied
 * operations, so members with equal logs return equal results.
 *
 * A compaction rejects reads of older revisions immediately, but frees memory incrementally (`freeCompacted`).
 */
export class Mvcc {
  readonly #heads = new KeyTree<Version>((version) => version.version > 0);
  /** The versions in creation order. Compaction has cleared the first `#historyStart` slots. */
  #history: (Version | undefined)[] = [];
  #historyStart = 0;
  /** The next history index that compaction will process. */
  #nextToFree = 0;
  /** A new store starts at revision 1, as in etcd. */
  revision = 1;
  compactRevision = 0;
  /** The size of all keys and values, including history and estimated overhead. */
  bytesInUse = 0;
  /** The changes of the transaction in progress. */
  #changes: Version[] = [];
  /**
   * The number of unreleased views from `freeze`. These views follow `previous` links, so compaction frees nothing
   * until all are released.
   */
  #frozenViewCount = 0;
  #isFreeingPending = false;

  /** The key's current version, including uncommitted changes. Undefined if the key does not exist. */
  newest(name: string): Version | undefined {
    const head = this.#heads.get(name);
    return head === undefined || head.deleted ? undefined : head;
  }

  /** The revision that a read inside a transaction sees. It is one higher once the transaction has made a change. */
  get pendingRevision(): number {
    return this.#changes.length > 0 ? this.revision + 1 : this.revision;
  }

  /** Throws FutureRevision or Compacted if `revision` cannot be read. */
  checkRevision(revision: number): void {
    if (revision > this.revision)
      throw new StoreError(
        "FutureRevision",
        `Cannot read at revision ${revision}: the store is at ${this.revision}; request that revision or an older one`,
      );
    if (revision > 0 && revision < this.compactRevision)
      throw new StoreError(
        "Compacted",
        `Cannot read at revision ${revision}: revisions before ${this.compactRevision} are compacted`,
        { compactRevision: this.compactRevision },
      );
  }

  range(request: RangeRequest): RangeResponse {
    const requestedRevision = request.revision ?? 0;
    if (requestedRevision > 0) this.checkRevision(requestedRevision);
    const currentRevision = this.pendingRevision;
    const readRevision = requestedRevision > 0 ? requestedRevision : currentRevision;
    const limit = request.limit ?? 0;
    const hasFilters =
      (request.minModRevision ?? 0) > 0 ||
      (request.maxModRevision ?? 0) > 0 ||
      (request.minCreateRevision ?? 0) > 0 ||
      (request.maxCreateRevision ?? 0) > 0;
    const isKeyOrder = request.sort === undefined || (request.sort.by === "key" && request.sort.order === "ascend");
    const span = spanOf(request);
    const readsLatest = readRevision >= currentRevision;
    if (request.countOnly)
      return { revision: currentRevision, kvs: [], count: this.#count(span, readRevision, readsLatest), more: false };
    // The scan can stop at the limit only if the result is unfiltered and in key order.
    const maxResults = limit > 0 && isKeyOrder && !hasFilters ? limit : Number.POSITIVE_INFINITY;
    let versions: Version[] = [];
    let isComplete = true;
    this.walk(span, (head) => {
      const version = readsLatest ? (head.deleted ? undefined : head) : versionAt(head, readRevision);
      if (version === undefined) return true;
      isComplete = versions.length < maxResults;
      if (isComplete) versions.push(version);
      return isComplete;
    });
    const count = isComplete ? versions.length : this.#count(span, readRevision, readsLatest);
    if (hasFilters) versions = versions.filter((version) => matchesRevisionFilters(request, version));
    if (request.sort !== undefined && !isKeyOrder) versions.sort(comparatorFor(request.sort));
    const more = !isComplete || (limit > 0 && versions.length > limit);
    if (limit > 0 && versions.length > limit) versions.length = limit;
    return { revision: currentRevision, kvs: request.keysOnly ? versions.map(withoutValue) : versions, count, more };
  }

  /** Counts the keys in a span. The tree has counts for the current revision, but older revisions need a scan. */
  #count(span: Span, readRevision: number, readsLatest: boolean): number {
    if (readsLatest && span.high !== undefined) return this.#heads.countLive(span.low, span.high);
    let count = 0;
    this.walk(span, (head) => {
      if ((readsLatest ? (head.deleted ? undefined : head) : versionAt(head, readRevision)) !== undefined) count++;
      return true;
    });
    return count;
  }

  /** Visits the newest version of each key in the span, including tombstones, until `visit` returns false. */
  walk(span: Span, visit: (head: Version) => boolean): void {
    if (span.high === undefined) {
      const head = this.#heads.get(span.low);
      if (head !== undefined) visit(head);
    } else this.#heads.scan(span.low, span.high, visit);
  }

  /** Writes a new version of a key. Returns the previous version, or undefined if the key did not exist. */
  put(name: string, value: Uint8Array, lease: bigint): Version | undefined {
    const head = this.#heads.locate(name);
    const previous = head === undefined || head.deleted ? undefined : head;
    const revision = this.revision + 1;
    const version = new Version(
      head === undefined ? name : head.name,
      value,
      previous === undefined ? revision : previous.createRevision,
      revision,
      previous === undefined ? 1 : previous.version + 1,
      lease,
      this.#changes.length,
      head,
    );
    this.#heads.setLocated(version.name, version);
    this.#changes.push(version);
    this.bytesInUse += sizeOf(version);
    return previous;
  }

  /** Deletes the keys in the span, and returns their last versions in key order. */
  deleteRange(span: Span): Version[] {
    const deletedHeads: Version[] = [];
    this.walk(span, (head) => {
      if (!head.deleted) deletedHeads.push(head);
      return true;
    });
    for (const head of deletedHeads) {
      const version = new Version(head.name, noBytes, 0, this.revision + 1, 0, 0n, this.#changes.length, head);
      this.#heads.locate(head.name);
      this.#heads.setLocated(head.name, version);
      this.#changes.push(version);
      this.bytesInUse += sizeOf(version);
    }
    return deletedHeads;
  }

  /** Ends a transaction and returns its changes in order. If there are any, the revision increases. */
  commit(): readonly Version[] {
    const changes = this.#changes;
    if (changes.length === 0) return changes;
    this.revision++;
    for (const version of changes) this.#history.push(version);
    this.#changes = [];
    return changes;
  }

  /**
   * Visits the changes from `revision` on, oldest first. If `visit` returns false, stops at the end of that revision.
   * Returns the first revision that was not visited. The caller must check that `revision` is not compacted.
   */
  changesFrom(revision: number, visit: (version: Version) => boolean): number {
    let at = this.#historyIndex(revision);
    let wantsMore = true;
    for (let lastRevision = 0; at < this.#history.length; at++) {
      const version = this.#history[at];
      if (version === undefined) throw new Error(`The history has a gap after revision ${lastRevision}`);
      if (!wantsMore && version.modRevision !== lastRevision) return version.modRevision;
      lastRevision = version.modRevision;
      if (!visit(version)) wantsMore = false;
    }
    return this.revision + 1;
  }

  #historyIndex(revision: number): number {
    let low = this.#historyStart;
    let high = this.#history.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#history[middle]?.modRevision ?? 0) < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Discards the versions that were superseded at or before `revision`. That revision and later ones stay readable. */
  compact(revision: number): void {
    if (revision <= this.compactRevision)
      throw new StoreError(
        "Compacted",
        `Cannot compact to ${revision}: the store is compacted to ${this.compactRevision}`,
        { compactRevision: this.compactRevision },
      );
    if (revision > this.revision)
      throw new StoreError("FutureRevision", `Cannot compact to ${revision}: the store is at ${this.revision}`);
    this.compactRevision = revision;
    // Rewind to the start of the history. The previous compaction skipped the changes made exactly at its compaction
    // revision, because a watch could still start there. Those changes can now be freed.
    this.#nextToFree = this.#historyStart;
    this.#isFreeingPending = true;
    this.freeCompacted(versionsFreedPerCall);
  }

  /** Whether `freeCompacted` has compacted versions to free. */
  get hasGarbage(): boolean {
    return this.#isFreeingPending && this.#frozenViewCount === 0;
  }

  /** Frees compacted versions, processing at most `limit` of them. */
  freeCompacted(limit: number): void {
    if (!this.hasGarbage) return;
    const revision = this.compactRevision;
    for (let processed = 0; ; processed++) {
      const version = this.#history[this.#nextToFree];
      if (version === undefined || version.modRevision > revision) break;
      if (processed === limit) return;
      this.#unlinkOlderVersions(version, revision);
      // Keep the changes of the compaction revision itself, because a watch may start there.
      if (version.modRevision < revision) {
        if (version.deleted && this.#heads.locate(version.name) === version) {
          this.#heads.removeLocated();
          this.bytesInUse -= sizeOf(version);
        }
        this.#history[this.#nextToFree] = undefined;
        this.#historyStart = this.#nextToFree + 1;
      }
      this.#nextToFree++;
    }
    this.#isFreeingPending = false;
    if (this.#historyStart * 2 > this.#history.length) {
      this.#history = this.#history.slice(this.#historyStart);
      this.#nextToFree -= this.#historyStart;
      this.#historyStart = 0;
    }
  }

  /**
   * Unlinks the versions older than `version`. If a key was put and deleted within the compaction revision, both
   * versions are kept, because a watch may start at that revision.
   */
  #unlinkOlderVersions(version: Version, compactRevision: number): void {
    let oldestRetained = version;
    while (oldestRetained.modRevision === compactRevision && oldestRetained.previous?.modRevision === compactRevision)
      oldestRetained = oldestRetained.previous;
    for (let old = oldestRetained.previous; old !== undefined; old = old.previous) this.bytesInUse -= sizeOf(old);
    oldestRetained.previous = undefined;
  }

  /** Returns a point-in-time view for a snapshot or a hash. */
  freeze(): FrozenView {
    this.#frozenViewCount++;
    let released = false;
    return {
      revision: this.revision,
      compactRevision: this.compactRevision,
      heads: () => this.#iterateHeads(),
      release: () => {
        if (released) return;
        released = true;
        this.#frozenViewCount--;
        this.freeCompacted(versionsFreedPerCall);
      },
    };
  }

  *#iterateHeads(): Generator<Version, void> {
    let from = "";
    while (true) {
      const chunk: Version[] = [];
      this.#heads.scan(from, maxKey, (head) => chunk.push(head) < frozenChunkSize);
      yield* chunk;
      const last = chunk[frozenChunkSize - 1];
      if (last === undefined) return;
      from = `${last.name}\0`;
    }
  }

  /** Builds the state from a snapshot. `versions` must be sorted by key, then oldest first. */
  static restore(revision: number, compactRevision: number, versions: readonly Version[]): Mvcc {
    const mvcc = new Mvcc();
    mvcc.revision = revision;
    mvcc.compactRevision = compactRevision;
    const names: string[] = [];
    const heads: Version[] = [];
    for (const version of versions) {
      if (names[names.length - 1] === version.name) heads[heads.length - 1] = version;
      else {
        names.push(version.name);
        heads.push(version);
      }
      mvcc.bytesInUse += sizeOf(version);
      if (version.modRevision >= compactRevision) mvcc.#history.push(version);
    }
    mvcc.#heads.bulkLoad(names, heads);
    mvcc.#history.sort(
      (a, b) => (a?.modRevision ?? 0) - (b?.modRevision ?? 0) || (a?.subRevision ?? 0) - (b?.subRevision ?? 0),
    );
    return mvcc;
  }

  /** The number of keys that currently exist. */
  get keyCount(): number {
    return this.#heads.liveCount;
  }
}

/**
 * Returns a key's versions up to `revision`, oldest first. Versions that a compaction to `compactRevision` would
 * discard are left out, so the result normally starts with the version that was current at `compactRevision`. If the
 * key was deleted before `compactRevision`, its tombstone is left out too, because no watch can see it any more.
 */
export function retainedVersionsOf(head: Version, revision: number, compactRevision: number): Version[] {
  let version: Version | undefined = head;
  while (version !== undefined && version.modRevision > revision) version = version.previous;
  const chain: Version[] = [];
  for (; version !== undefined; version = version.previous) {
    if (version.modRevision > compactRevision) {
      chain.push(version);
      continue;
    }
    if (!version.deleted || version.modRevision === compactRevision) chain.push(version);
    if (version.modRevision !== compactRevision || version.previous?.modRevision !== compactRevision) break;
  }
  return chain.length > 1 ? chain.reverse() : chain;
}

/** The key's version at `revision`, or undefined if the key did not exist then. */
export function versionAt(head: Version, revision: number): Version | undefined {
  let version: Version | undefined = head;
  while (version !== undefined && version.modRevision > revision) version = version.previous;
  return version === undefined || version.deleted ? undefined : version;
}

function matchesRevisionFilters(request: RangeRequest, version: Version): boolean {
  const isWithin = (value: number, low: number | undefined, high: number | undefined) =>
    ((low ?? 0) <= 0 || value >= (low ?? 0)) && ((high ?? 0) <= 0 || value <= (high ?? 0));
  return (
    isWithin(version.modRevision, request.minModRevision, request.maxModRevision) &&
    isWithin(version.createRevision, request.minCreateRevision, request.maxCreateRevision)
  );
}

function comparatorFor(sort: NonNullable<RangeRequest["sort"]>): (a: Version, b: Version) => number {
  const sign = sort.order === "ascend" ? 1 : -1;
  const compare = (a: Version, b: Version): number => {
    switch (sort.by) {
      case "key":
        return a.name < b.name ? -1 : a.name > b.name ? 1 : 0;
      case "version":
        return a.version - b.version;
      case "create":
        return a.createRevision - b.createRevision;
      case "mod":
        return a.modRevision - b.modRevision;
      case "value":
        return compareBytes(a.value, b.value);
    }
  };
  return (a, b) => sign * compare(a, b);
}

function withoutValue(version: KeyValue): KeyValue {
  const { key, createRevision, modRevision, version: versionNumber, lease } = version;
  return { key, value: noBytes, createRevision, modRevision, version: versionNumber, lease };
}

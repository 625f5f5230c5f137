import type { Entry, SnapshotMeta } from "./types.ts";

/** A placeholder for a compacted entry, so that its data can be freed immediately. */
const compactedEntry: Entry = { index: 0, term: 0, type: "normal", data: new Uint8Array(0) };

/**
 * The in-memory part of the replicated log (Raft thesis §3.3, §3.5): the entries after the last compaction. `stable` is
 * the last index that the caller has reported as durable.
 *
 * Invariants: compacted <= applied <= min(commit, stable), and stable <= last.
 */
export class RaftLog {
  /** An array that starts with `#placeholderCount` placeholders, followed by the entries after `#compactedIndex`. */
  #entries: Entry[] = [];
  #placeholderCount = 0;
  #compactedIndex: number;
  #compactedTerm: number;
  /** The total size of the entries' data. */
  #bytes = 0;
  stable: number;
  commit: number;
  applied: number;

  /** Loads the log from disk (§3.8). The commit index starts at the snapshot. */
  constructor(snapshot: { readonly index: number; readonly term: number }, entries: readonly Entry[]) {
    this.#compactedIndex = snapshot.index;
    this.#compactedTerm = snapshot.term;
    this.#entries = [...entries];
    entries.forEach((entry, at) => {
      if (entry.index !== snapshot.index + 1 + at)
        throw new Error(`Raft log has entry ${entry.index} where entry ${snapshot.index + 1 + at} is expected`);
      this.#bytes += entry.data.length;
    });
    this.stable = this.lastIndex;
    this.commit = snapshot.index;
    this.applied = snapshot.index;
  }

  get firstIndex(): number {
    return this.#compactedIndex + 1;
  }

  get lastIndex(): number {
    return this.#compactedIndex + this.#entries.length - this.#placeholderCount;
  }

  get lastTerm(): number {
    return this.term(this.lastIndex) ?? 0;
  }

  /** Returns undefined if the entry is compacted (§5) or does not exist yet. */
  entry(index: number): Entry | undefined {
    if (index <= this.#compactedIndex) return undefined;
    return this.#entries[index - this.#compactedIndex - 1 + this.#placeholderCount];
  }

  /** Returns undefined if the entry is compacted or does not exist yet. */
  term(index: number): number | undefined {
    return index === this.#compactedIndex ? this.#compactedTerm : this.entry(index)?.term;
  }

  /** Whether a log that ends at this position is at least as up to date as this log (§3.6.1). */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /** Returns the entries from `low` to `high`, both inclusive (§3.5). */
  slice(low: number, high: number): Entry[] {
    if (low > high) return [];
    if (low < this.firstIndex || high > this.lastIndex)
      throw new Error(`Raft log does not have all entries from ${low} to ${high}: it holds ${this.#range()}`);
    const offset = this.#placeholderCount - this.#compactedIndex - 1;
    return this.#entries.slice(low + offset, high + offset + 1);
  }

  /**
   * Returns a batch (§10.2.2) of entries from `low` to at most `last`. It has at most `maxBytes` of data, unless the
   * first entry alone is larger.
   */
  batch(low: number, maxBytes: number, last = this.lastIndex): { readonly entries: Entry[]; readonly bytes: number } {
    let bytes = 0;
    let high = low - 1;
    while (high < last) {
      const entry = this.entry(high + 1);
      if (entry === undefined) break;
      if (high >= low && bytes + entry.data.length > maxBytes) break;
      bytes += entry.data.length;
      high++;
    }
    return { entries: this.slice(low, high), bytes };
  }

  /** The data size of the entries in (low, high], for flow control (§10.2.2). */
  bytesBetween(low: number, high: number): number {
    let bytes = 0;
    for (let index = low + 1; index <= high; index++) bytes += this.entry(index)?.data.length ?? 0;
    return bytes;
  }

  /** Whether the entries in (low, high] include a membership change (§4.1). */
  hasConfChange(low: number, high: number): boolean {
    for (let index = low + 1; index <= high; index++) if (this.entry(index)?.type === "confChange") return true;
    return false;
  }

  /** Appends an entry, which must directly follow the last one (§3.4, Leader Append-Only). */
  push(entry: Entry): void {
    if (entry.index !== this.lastIndex + 1) throw new Error(`Entry ${entry.index} does not follow ${this.lastIndex}`);
    this.#entries.push(entry);
    this.#bytes += entry.data.length;
  }

  /** Drops every entry after `index`. Committed entries must never be dropped (§3.6, State Machine Safety). */
  truncateAfter(index: number): void {
    if (index < this.commit) throw new Error(`Entries after ${index} are committed up to ${this.commit}`);
    this.#bytes -= this.bytesBetween(index, this.lastIndex);
    this.#entries.length = index - this.#compactedIndex + this.#placeholderCount;
    this.stable = Math.min(this.stable, index);
  }

  /** Discards the entries up to `index`, which must be applied (§5.1). */
  compactTo(index: number): void {
    if (index > this.applied) throw new Error(`Entry ${index} is not applied yet: ${this.applied} is`);
    const term = this.term(index);
    if (term === undefined) return;
    this.#bytes -= this.bytesBetween(this.#compactedIndex, index);
    this.#entries.fill(compactedEntry, this.#placeholderCount, index - this.#compactedIndex + this.#placeholderCount);
    this.#placeholderCount += index - this.#compactedIndex;
    this.#compactedIndex = index;
    this.#compactedTerm = term;
    if (this.#placeholderCount > 1024 && this.#placeholderCount * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#placeholderCount);
      this.#placeholderCount = 0;
    }
  }

  /** Discards the oldest applied entries until the log is within both limits (§5.1.2). */
  keepAtMost(maxEntries: number, maxBytes: number): void {
    let index = this.#compactedIndex;
    for (let bytes = this.#bytes; index < this.applied; index++) {
      if (this.lastIndex - index <= maxEntries && bytes <= maxBytes) break;
      bytes -= this.entry(index + 1)?.data.length ?? 0;
    }
    if (index > this.#compactedIndex) this.compactTo(index);
  }

  /** Discards all entries, so that the log continues from a snapshot that the leader sent (§5.1). */
  restore(snapshot: SnapshotMeta): void {
    this.#entries = [];
    this.#placeholderCount = 0;
    this.#bytes = 0;
    this.#compactedIndex = snapshot.index;
    this.#compactedTerm = snapshot.term;
    this.commit = snapshot.index;
    this.stable = snapshot.index;
    this.applied = snapshot.index;
  }

  #range(): string {
    return `${this.firstIndex} to ${this.lastIndex}`;
  }
}

/**
 * Records which version of the data the test application had at each time. Each write creates a new version. The
 * versions form a tree, because writes continue from an older version after a restore.
 */
import { noData, type Version } from "./shop.ts";

interface Entry {
  readonly version: Version;
  readonly fromMs: number;
  readonly isWrite?: boolean;
}

export class History {
  /** The parent of each version, indexed by version. */
  readonly #parents: Version[] = [noData];
  readonly #timeline: Entry[] = [{ version: noData, fromMs: 0 }];

  get current(): Version {
    return this.#timeline.at(-1)?.version ?? noData;
  }

  /** When the application got its current version. */
  get changedAtMs(): number {
    return this.#timeline.at(-1)?.fromMs ?? 0;
  }

  /** The version that the next write creates. */
  get next(): Version {
    return this.#parents.length;
  }

  write(nowMs: number): void {
    const version = this.next;
    this.#parents.push(this.current);
    this.#timeline.push({ version, fromMs: nowMs, isWrite: true });
  }

  /** Records that the data was replaced with `version`, for example by a restore. */
  continueFrom(version: Version, nowMs: number): void {
    this.#timeline.push({ version, fromMs: nowMs });
  }

  /** Whether `version` has all writes of `ancestor`. */
  descendsFrom(version: Version, ancestor: Version): boolean {
    let at = version;
    while (at > ancestor) at = this.#parents[at] ?? noData;
    return at === ancestor;
  }

  /** Returns the oldest ancestor of `version`: the first write to the empty volumes. */
  rootOf(version: Version): Version {
    let at = version;
    while (this.#parents[at]) at = this.#parents[at] ?? noData;
    return at;
  }

  /**
   * The time of the first write since the volumes were last empty. Undefined if they are still empty, or if their data
   * has since been replaced (see `continueFrom`).
   */
  get firstWriteAtMs(): number | undefined {
    const at = this.#timeline.findLastIndex(({ version }) => version === noData) + 1;
    const entries = this.#timeline.slice(at);
    const hasOnlyWrites = entries.every(({ isWrite }) => isWrite);
    return hasOnlyWrites ? entries[0]?.fromMs : undefined;
  }

  /** Returns the versions that the application has had since `fromMs`. */
  versionsSince(fromMs: number): Version[] {
    const first = this.#timeline.findLastIndex((entry) => entry.fromMs < fromMs);
    return this.#timeline.slice(Math.max(0, first)).map(({ version }) => version);
  }

  /** Returns the time when `version` stopped being the current one, or undefined if it still is. */
  outdatedAtMs(version: Version): number | undefined {
    return this.#timeline[this.#timeline.findLastIndex((entry) => entry.version === version) + 1]?.fromMs;
  }
}

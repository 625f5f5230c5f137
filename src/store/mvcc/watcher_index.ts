import type { WatchListener, WatchRequest } from "../store.ts";
import { IntervalIndex } from "./interval_index.ts";
import type { Span } from "./mvcc.ts";

export interface Watcher {
  readonly request: WatchRequest;
  readonly listener: WatchListener;
  readonly span: Span;
  /** The first revision that has not been delivered. */
  nextRevision: number;
  progressRequested: boolean;
  cancelled: boolean;
}

/** Watchers of the same range, grouped so that each change is matched once. */
export interface WatcherGroup {
  readonly id: string;
  readonly low: string;
  readonly high: string;
  readonly watchers: Set<Watcher>;
}

/** Watchers, indexed by the keys that they watch. */
export class WatcherIndex {
  readonly #singleKeyGroups = new Map<string, WatcherGroup>();
  readonly #rangeGroups = new Map<string, WatcherGroup>();
  readonly #index = new IntervalIndex<WatcherGroup>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(watcher: Watcher): void {
    const { low, high } = watcher.span;
    const groups = high === undefined ? this.#singleKeyGroups : this.#rangeGroups;
    const id = high === undefined ? low : `${low.length}:${low}${high}`;
    let group = groups.get(id);
    if (group === undefined) {
      group = { id, low, high: high ?? low, watchers: new Set() };
      groups.set(id, group);
      if (high !== undefined) this.#index.add(group);
    }
    group.watchers.add(watcher);
    this.#size++;
  }

  remove(watcher: Watcher): void {
    const { low, high } = watcher.span;
    const groups = high === undefined ? this.#singleKeyGroups : this.#rangeGroups;
    const group = groups.get(high === undefined ? low : `${low.length}:${low}${high}`);
    if (group === undefined || !group.watchers.delete(watcher)) return;
    this.#size--;
    if (group.watchers.size > 0) return;
    groups.delete(group.id);
    if (high !== undefined) this.#index.remove(group);
  }

  /** The groups whose range contains this key. */
  matching(key: string): readonly WatcherGroup[] {
    const groups: WatcherGroup[] = [];
    const group = this.#singleKeyGroups.get(key);
    if (group !== undefined) groups.push(group);
    if (this.#index.size > 0) this.#index.collectContaining(key, groups);
    return groups;
  }

  watchers(): Watcher[] {
    return [this.#singleKeyGroups, this.#rangeGroups].flatMap((groups) =>
      [...groups.values()].flatMap((group) => [...group.watchers]),
    );
  }
}

import type { Clock, Timer } from "../../env/clock.ts";
import { StoreError, type Watch, type WatchEvent, type WatchListener, type WatchRequest } from "../store.ts";
import { type Mvcc, spanOf, type Version } from "./mvcc.ts";
import { type Watcher, type WatcherGroup, WatcherIndex } from "./watcher_index.ts";

/**
 * The work limit for one catch-up pass, after which the hub yields to the event loop. Each key version and each
 * listener call counts as one unit.
 */
const maxWorkPerTick = 20_000;

/**
 * Delivers changes to watchers: each change once, in revision order, with all changes of a revision in one call.
 * Listeners are called from `publish`, a microtask or a timer, but never synchronously from `watch`.
 *
 * As in etcd, a watcher is either unsynced (behind the current revision) or synced. Unsynced watchers catch up in a
 * shared pass over the history. Synced watchers are notified by `publish`. A change costs O(log ranges), plus one call
 * per matching watcher.
 */
export class WatchHub {
  readonly #mvcc: () => Mvcc;
  readonly #clock: Clock;
  readonly #synced = new WatcherIndex();
  readonly #unsynced = new Set<Watcher>();
  #catchUpScheduled = false;
  #catchUpTimer: Timer | undefined;

  constructor(mvcc: () => Mvcc, clock: Clock) {
    this.#mvcc = mvcc;
    this.#clock = clock;
  }

  get size(): number {
    return this.#synced.size + this.#unsynced.size;
  }

  watch(request: WatchRequest, listener: WatchListener): Watch {
    const start = request.startRevision ?? 0;
    const watcher: Watcher = {
      request,
      listener,
      span: spanOf(request),
      nextRevision: start > 0 ? start : this.#mvcc().revision + 1,
      progressRequested: false,
      cancelled: false,
    };
    this.#unsynced.add(watcher);
    this.#scheduleCatchUp();
    return {
      requestProgress: () => {
        watcher.progressRequested = true;
        queueMicrotask(() => {
          if (!this.#unsynced.has(watcher)) this.#sendRequestedProgress(watcher);
        });
      },
      cancel: () => this.#cancel(watcher),
    };
  }

  #cancel(watcher: Watcher): void {
    if (watcher.cancelled) return;
    watcher.cancelled = true;
    if (!this.#unsynced.delete(watcher)) this.#synced.remove(watcher);
  }

  #sendRequestedProgress(watcher: Watcher): void {
    if (watcher.cancelled || !watcher.progressRequested) return;
    watcher.progressRequested = false;
    watcher.listener.progress?.(this.#mvcc().revision);
  }

  #scheduleCatchUp(): void {
    if (this.#catchUpScheduled || this.#catchUpTimer !== undefined) return;
    this.#catchUpScheduled = true;
    queueMicrotask(() => {
      this.#catchUpScheduled = false;
      this.#catchUp();
    });
  }

  #catchUp(): void {
    const mvcc = this.#mvcc();
    const laggingWatchers = new WatcherIndex();
    let from = Number.POSITIVE_INFINITY;
    for (const watcher of [...this.#unsynced]) {
      if (watcher.nextRevision < mvcc.compactRevision) {
        // Cancel first, because the listener may re-enter the hub, such as to start another watch.
        this.#cancel(watcher);
        watcher.listener.ended(
          new StoreError(
            "Compacted",
            `Cannot watch from revision ${watcher.nextRevision}: revisions before ${mvcc.compactRevision} are compacted`,
            { compactRevision: mvcc.compactRevision },
          ),
        );
      } else if (watcher.nextRevision > mvcc.revision) this.#markSynced(watcher);
      else {
        laggingWatchers.add(watcher);
        from = Math.min(from, watcher.nextRevision);
      }
    }
    if (laggingWatchers.size === 0) return;
    const nextRevision = this.#sendHistory(mvcc, laggingWatchers, from);
    for (const watcher of laggingWatchers.watchers()) {
      if (watcher.cancelled) continue;
      watcher.nextRevision = Math.max(watcher.nextRevision, nextRevision);
      if (watcher.nextRevision > mvcc.revision) this.#markSynced(watcher);
    }
    if (this.#unsynced.size === 0) return;
    this.#catchUpTimer ??= this.#clock.schedule(0, () => {
      this.#catchUpTimer = undefined;
      this.#catchUp();
    });
  }

  /** Marks a watcher that has caught up as synced. */
  #markSynced(watcher: Watcher): void {
    this.#unsynced.delete(watcher);
    this.#synced.add(watcher);
    this.#sendRequestedProgress(watcher);
  }

  /** Delivers one tick's worth of history starting at `from`. Returns the first revision that was not delivered. */
  #sendHistory(mvcc: Mvcc, laggingWatchers: WatcherIndex, from: number): number {
    let workCount = 0;
    let batch: Version[] = [];
    const flush = () => {
      const [first] = batch;
      if (first !== undefined) workCount += publishTo(laggingWatchers, first.modRevision, batch, mvcc.compactRevision);
      batch = [];
    };
    const nextRevision = mvcc.changesFrom(from, (version) => {
      if (batch[0] !== undefined && batch[0].modRevision !== version.modRevision) flush();
      batch.push(version);
      return ++workCount < maxWorkPerTick;
    });
    flush();
    return nextRevision;
  }

  /** Delivers the changes of a committed transaction. */
  publish(revision: number, changes: readonly Version[]): void {
    if (this.#synced.size > 0) publishTo(this.#synced, revision, changes, 0);
  }

  /** Called after a snapshot was restored. Each watcher gets the changes that it missed, or a Compacted error. */
  resyncAfterRestore(): void {
    for (const watcher of this.#synced.watchers()) {
      this.#synced.remove(watcher);
      this.#unsynced.add(watcher);
    }
    if (this.#unsynced.size > 0) this.#scheduleCatchUp();
  }

  /** Ends every watch. */
  endAll(reason: StoreError): void {
    this.#catchUpTimer?.cancel();
    this.#catchUpTimer = undefined;
    for (const watcher of [...this.#unsynced, ...this.#synced.watchers()]) {
      if (watcher.cancelled) continue;
      this.#cancel(watcher);
      watcher.listener.ended(reason);
    }
  }
}

/** Delivers one revision's changes to the matching watchers in `index`. Returns how many listeners were called. */
function publishTo(
  index: WatcherIndex,
  revision: number,
  changes: readonly Version[],
  compactRevision: number,
): number {
  const [first] = changes;
  if (first === undefined) return 0;
  let callCount = 0;
  if (changes.length === 1) {
    for (const group of index.matching(first.name)) callCount += deliver(group, revision, changes, compactRevision);
    return callCount;
  }
  const matching = new Map<WatcherGroup, Version[]>();
  for (const version of changes) {
    for (const group of index.matching(version.name)) {
      const versions = matching.get(group);
      if (versions === undefined) matching.set(group, [version]);
      else versions.push(version);
    }
  }
  for (const [group, versions] of matching) callCount += deliver(group, revision, versions, compactRevision);
  return callCount;
}

/**
 * Delivers changes to a group's watchers, and returns how many listeners were called. Each event array is built once
 * and reused, because most watchers in a group have the same options.
 */
function deliver(group: WatcherGroup, revision: number, versions: readonly Version[], compactRevision: number): number {
  let eventsWithoutPrevious: readonly WatchEvent[] | undefined;
  let eventsWithPrevious: readonly WatchEvent[] | undefined;
  let callCount = 0;
  for (const watcher of group.watchers) {
    if (watcher.cancelled || revision < watcher.nextRevision) continue;
    watcher.nextRevision = revision + 1;
    const { filter, previous } = watcher.request;
    let events: readonly WatchEvent[];
    if (previous === true) {
      eventsWithPrevious ??= versions.map((version) => eventWithPreviousValue(version, compactRevision));
      events = eventsWithPrevious;
    } else {
      eventsWithoutPrevious ??= versions.map((version) => ({ type: version.deleted ? "delete" : "put", kv: version }));
      events = eventsWithoutPrevious;
    }
    if (filter?.noPut || filter?.noDelete)
      events = events.filter(({ type }) => !(type === "put" ? filter.noPut : filter.noDelete));
    if (events.length === 0) continue;
    watcher.listener.events(revision, events);
    callCount++;
  }
  return callCount;
}

/**
 * Builds a watch event with the key's previous value. A compacted previous value is omitted even if it is still in
 * memory, so that all members send the same event.
 */
function eventWithPreviousValue(version: Version, compactRevision: number): WatchEvent {
  const type = version.deleted ? "delete" : "put";
  let previousVersion = version.modRevision > compactRevision ? version.previous : undefined;
  // If the key changed twice in this revision, use the version from before the revision.
  while (previousVersion?.modRevision === version.modRevision) previousVersion = previousVersion.previous;
  return previousVersion === undefined || previousVersion.deleted
    ? { type, kv: version }
    : { type, kv: version, previous: previousVersion };
}

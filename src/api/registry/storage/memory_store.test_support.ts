import {
  type Compare,
  type KeyRange,
  type KeyValue,
  type Operation,
  type OperationResult,
  type RangeRequest,
  type RangeResponse,
  type Store,
  StoreError,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchEvent,
  type WatchListener,
  type WatchRequest,
} from "../../../store/store.ts";

interface Version {
  readonly revision: number;
  /** The key-value pair, or undefined if the key was deleted at this revision. */
  readonly kv: KeyValue | undefined;
}

/** The key as Latin-1 text, which sorts in the same order as the bytes. */
function keyText(key: Uint8Array): string {
  return String.fromCharCode(...key);
}

/** A minimal Store for tests. It retains every version in memory. */
export class MemoryStore implements Store {
  revision = 1;
  compactRevision = 0;
  /** The number of transactions that changed something. */
  writes = 0;
  /** The TTL of each lease in seconds, by lease ID. */
  readonly leases = new Map<bigint, number>();
  readonly #versions = new Map<string, Version[]>();
  readonly #watches = new Set<{ request: WatchRequest; listener: WatchListener }>();
  #closed = false;
  /** Called once, before the next transaction. Tests use it to inject a concurrent write. */
  beforeTxn: ((request: TxnRequest) => Promise<void>) | undefined;

  async range(request: RangeRequest): Promise<RangeResponse> {
    this.#checkOpen();
    return this.#range(request);
  }

  async txn(request: TxnRequest): Promise<TxnResponse> {
    this.#checkOpen();
    const hook = this.beforeTxn;
    this.beforeTxn = undefined;
    await hook?.(request);
    const succeeded = request.compare.every((compare) => this.#isSatisfied(compare));
    const events: WatchEvent[] = [];
    const results = (succeeded ? request.success : request.failure).map((operation) =>
      this.#applyOperation(operation, events),
    );
    if (events.length > 0) {
      this.revision++;
      this.writes++;
      this.#notify(this.revision, events);
    }
    return { revision: this.revision, succeeded, results };
  }

  watch(request: WatchRequest, listener: WatchListener): Watch {
    const start = request.startRevision ?? this.revision + 1;
    if (start <= this.compactRevision) {
      const { compactRevision } = this;
      queueMicrotask(() => listener.ended(new StoreError("Compacted", "compacted", { compactRevision })));
      return { requestProgress: () => undefined, cancel: () => undefined };
    }
    for (let revision = start; revision <= this.revision; revision++) {
      const events: WatchEvent[] = [];
      for (const [key, versions] of this.#versions)
        for (const [at, version] of versions.entries())
          if (version.revision === revision) events.push(eventOf(key, version, versions[at - 1]));
      const matching = events.filter(({ kv }) => isInRange(keyText(kv.key), request));
      if (matching.length > 0) listener.events(revision, matching);
    }
    const watch = { request, listener };
    this.#watches.add(watch);
    const requestProgress = () => queueMicrotask(() => listener.progress?.(this.revision));
    return { requestProgress, cancel: () => this.#watches.delete(watch) };
  }

  async compact(revision: number): Promise<void> {
    this.compactRevision = revision;
  }

  async leaseGrant(ttlSeconds: number): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    const id = BigInt(this.leases.size + 1);
    this.leases.set(id, ttlSeconds);
    return { id, ttlSeconds };
  }

  async leaseRevoke(id: bigint): Promise<void> {
    this.leases.delete(id);
    const success: Operation[] = [];
    for (const versions of this.#versions.values()) {
      const kv = versions.at(-1)?.kv;
      if (kv?.lease === id) success.push({ type: "deleteRange", key: kv.key });
    }
    await this.txn({ compare: [], success, failure: [] });
  }

  leaseKeepAlive(): Promise<never> {
    throw new Error("not needed by these tests");
  }

  leaseTimeToLive(): Promise<never> {
    throw new Error("not needed by these tests");
  }

  leaseList(): Promise<never> {
    throw new Error("not needed by these tests");
  }

  onLeadership(listener: (term: number | undefined) => void): () => void {
    listener(1);
    return () => undefined;
  }

  status() {
    const { revision, compactRevision } = this;
    return {
      revision,
      compactRevision,
      term: 1,
      isLeader: true,
      clusterId: 1n,
      memberId: 1n,
      leaderId: 1n,
      appliedIndex: revision,
      commitIndex: revision,
      bytesInUse: 0,
      bytesOnDisk: 0,
    };
  }

  async close(): Promise<void> {
    this.#closed = true;
    for (const { listener } of this.#watches) listener.ended(new StoreError("Unavailable", "closed"));
    this.#watches.clear();
  }

  #checkOpen(): void {
    if (this.#closed) throw new StoreError("Unavailable", "closed");
  }

  #range(request: RangeRequest): RangeResponse {
    const revision = request.revision || this.revision;
    if (revision < this.compactRevision)
      throw new StoreError("Compacted", `revision ${revision} is compacted`, { compactRevision: this.compactRevision });
    if (revision > this.revision) throw new StoreError("FutureRevision", `revision ${revision} is in the future`);
    const found: KeyValue[] = [];
    for (const key of [...this.#versions.keys()].sort()) {
      if (!isInRange(key, request)) continue;
      const kv = this.#versions.get(key)?.findLast((version) => version.revision <= revision)?.kv;
      if (kv) found.push(kv);
    }
    const limit = request.limit || found.length;
    return { revision: this.revision, kvs: found.slice(0, limit), count: found.length, more: found.length > limit };
  }

  #isSatisfied(compare: Compare): boolean {
    const { target, result, operand } = compare;
    if (target !== "mod" && target !== "create") throw new Error("not needed by these tests");
    const revisions = this.#range(compare).kvs.map((kv) => (target === "mod" ? kv.modRevision : kv.createRevision));
    return (revisions.length === 0 ? [0] : revisions).every((actual) => {
      if (result === "=") return actual === operand;
      if (result === "!=") return actual !== operand;
      return result === "<" ? actual < operand : actual > operand;
    });
  }

  #applyOperation(operation: Operation, events: WatchEvent[]): OperationResult {
    const revision = this.revision + 1;
    if (operation.type === "range") return { type: "range", ...this.#range(operation.request) };
    if (operation.type === "txn") throw new Error("not needed by these tests");
    if (operation.type === "deleteRange") {
      let deleted = 0;
      for (const [key, versions] of this.#versions) {
        if (!isInRange(key, operation) || versions.at(-1)?.kv === undefined) continue;
        this.#appendVersion(key, { revision, kv: undefined }, events);
        deleted++;
      }
      return { type: "deleteRange", deleted, previous: [] };
    }
    const { key, value, lease = 0n } = operation;
    if (lease !== 0n && !this.leases.has(lease)) throw new StoreError("LeaseNotFound", `lease ${lease} is not there`);
    const before = this.#versions.get(keyText(key))?.at(-1)?.kv;
    const kv: KeyValue = {
      key,
      value,
      createRevision: before?.createRevision ?? revision,
      modRevision: revision,
      version: (before?.version ?? 0) + 1,
      lease,
    };
    this.#appendVersion(keyText(key), { revision, kv }, events);
    return { type: "put" };
  }

  #appendVersion(key: string, version: Version, events: WatchEvent[]): void {
    const versions = this.#versions.get(key) ?? [];
    this.#versions.set(key, versions);
    events.push(eventOf(key, version, versions.at(-1)));
    versions.push(version);
  }

  #notify(revision: number, events: readonly WatchEvent[]): void {
    for (const { request, listener } of [...this.#watches]) {
      const matching = events.filter(({ kv }) => isInRange(keyText(kv.key), request));
      if (matching.length > 0) listener.events(revision, matching);
    }
  }
}

function eventOf(key: string, { revision, kv }: Version, before: Version | undefined): WatchEvent {
  const tombstone: KeyValue = {
    key: Uint8Array.from(key, (char) => char.charCodeAt(0)),
    value: new Uint8Array(),
    createRevision: 0,
    modRevision: revision,
    version: 0,
    lease: 0n,
  };
  return {
    type: kv ? "put" : "delete",
    kv: kv ?? tombstone,
    ...(before?.kv ? { previous: before.kv } : {}),
  };
}

function isInRange(key: string, range: KeyRange): boolean {
  const from = keyText(range.key);
  if (range.end === undefined) return key === from;
  const end = keyText(range.end);
  return key >= from && (end === "\0" || key < end);
}

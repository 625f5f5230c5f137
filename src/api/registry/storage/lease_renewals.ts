import { type Clock, rfc3339Micro } from "../../../env/clock.ts";
import { isRecord } from "../../../lib/record.ts";
import { deepFreeze, equalJson, type Fields, type StoredObject } from "../object.ts";
import type { Entry } from "./object_storage.ts";

/** How often a node's Lease is persisted, regardless of how often the kubelet renews it. */
const persistEveryMs = 10 * 60_000;
const nodeLeaseNamespace = "kube-node-lease";
const leasePrefix = "/registry/coordination.k8s.io/leases/";
const nodeLeasePrefix = `${leasePrefix}${nodeLeaseNamespace}/`;

interface Renewal {
  /**
   * The revision of the stored Lease that this renewal is based on. The renewal is discarded if the stored Lease
   * changes.
   */
  readonly modRevision: number;
  readonly persistedAt: number;
  entry: Entry;
}

/**
 * Keeps node Lease renewals in memory instead of writing each one to the store (see DESIGN.md for the consequences). An
 * in-memory renewal is the stored Lease with a newer spec.renewTime and the same resourceVersion.
 *
 * The kubelet on a server renews its Lease in that server's memory, where the other servers cannot see it. So while
 * another server is connected, this server reports the Lease of that server's node as just renewed.
 */
export class LeaseRenewals {
  readonly #clock: Clock;
  readonly #renewals = new Map<string, Renewal>();

  readonly #isConnectedServer: (nodeName: string) => boolean;

  /** `isConnectedServer` returns true if the named node is another server that is currently connected. */
  constructor(clock: Clock, isConnectedServer: (nodeName: string) => boolean = () => false) {
    this.#clock = clock;
    this.#isConnectedServer = isConnectedServer;
  }

  /** Returns the Lease entry with its newest in-memory renewal applied. Other entries are returned unchanged. */
  withRenewal(entry: Entry): Entry {
    if (!entry.key.startsWith(nodeLeasePrefix)) return entry;
    const renewal = this.#renewals.get(entry.key);
    if (renewal?.modRevision === entry.modRevision) return renewal.entry;
    if (!this.#isConnectedServer(entry.key.slice(nodeLeasePrefix.length))) return entry;
    const { spec } = entry.object;
    const renewTime = rfc3339Micro(this.#clock.now());
    return { ...entry, object: deepFreeze({ ...entry.object, spec: { ...(isRecord(spec) ? spec : {}), renewTime } }) };
  }

  /**
   * Applies `withRenewal` to each entry if the entries are Leases. All entries must be of the same resource, because
   * only the first is checked.
   */
  withRenewals(entries: readonly Entry[]): readonly Entry[] {
    return entries[0]?.key.startsWith(leasePrefix) ? entries.map((entry) => this.withRenewal(entry)) : entries;
  }

  /**
   * If `desired` differs from `stored` only in renewTime, keeps `desired` in memory and returns its entry. Returns
   * undefined if `desired` must be written to the store instead.
   */
  renewInMemory(stored: Entry, desired: StoredObject): Entry | undefined {
    if (!stored.key.startsWith(nodeLeasePrefix)) return undefined;
    if (!equalJson(withoutRenewTime(stored.object), withoutRenewTime(desired))) return undefined;
    const now = this.#clock.monotonicMs();
    const renewal = this.#renewals.get(stored.key);
    // Persist the first renewal after this server starts, because the stored Lease may be old. Also persist if the
    // stored Lease has changed, or if `persistEveryMs` has passed.
    if (
      renewal === undefined ||
      renewal.modRevision !== stored.modRevision ||
      now - renewal.persistedAt >= persistEveryMs
    )
      return undefined;
    renewal.entry = { ...stored, object: deepFreeze(desired) };
    return renewal.entry;
  }

  /** Called for each Lease that was written. */
  recordPersisted(entry: Entry): void {
    if (!entry.key.startsWith(nodeLeasePrefix)) return;
    this.#renewals.set(entry.key, { modRevision: entry.modRevision, persistedAt: this.#clock.monotonicMs(), entry });
  }

  remove(key: string): void {
    this.#renewals.delete(key);
  }
}

/**
 * Returns the Lease without spec.renewTime and without managedFields, whose timestamps also change with each renewal.
 */
function withoutRenewTime(object: StoredObject): Fields {
  const { spec } = object;
  const metadata = { ...object.metadata, managedFields: undefined };
  return { ...object, metadata, spec: isRecord(spec) ? { ...spec, renewTime: undefined } : spec };
}

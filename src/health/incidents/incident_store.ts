/** Keeps incidents in the store: an open one until it ends, and then for an hour, while the servers copy it to disk. */

import { TtlLeases } from "../../api/registry/storage/ttl_leases.ts";
import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import type { Store } from "../../store/store.ts";
import type { RecentEvents } from "../history/history.ts";
import { HistoryEvent } from "../history/history_event.ts";
import { retentionSeconds, withNamespaceUids } from "../history/recent_events.ts";

const prefix = "/wherry/incidents/";
const keyOf = (state: "open" | "ended", uid: string) => keyBytes(`${prefix}${state}/${uid}`);
const rangeOf = (state: "open" | "ended") => ({ key: keyOf(state, ""), end: keyBytes(`${prefix}${state}0`) });
const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

export class IncidentStore {
  readonly #store: Store;
  readonly #leases: TtlLeases;
  readonly #startKey: () => Uint8Array;

  /** `cluster` is absent with an external etcd. */
  constructor(store: Store, clock: Clock, cluster?: Pick<ClusterStore, "status">) {
    // A restored cluster has another ID, and lacks the history that was on the disks.
    this.#startKey = () => keyBytes(`${prefix}since/${cluster?.status().clusterId ?? ""}`);
    this.#store = store;
    this.#leases = new TtlLeases(store, clock);
  }

  /** Like all reads here, it uses this server's copy of the store, and needs no quorum. */
  async readOpen(): Promise<HistoryEvent[]> {
    const { kvs } = await this.#store.range({ ...rangeOf("open"), serializable: true });
    return kvs.map(({ value }) => HistoryEvent.parse(decode(value)));
  }

  async readEnded(client: Client, afterRevision: number): Promise<RecentEvents> {
    const store = this.#store;
    const request = { ...rangeOf("ended"), minModRevision: afterRevision + 1, serializable: true };
    const { kvs, revision } = await store.range(request);
    async function* events() {
      yield await withNamespaceUids(client, store, kvs);
    }
    return { revision, events: events() };
  }

  /** The newest entry with this key that was written within the last hour. */
  async lastEnded(key: string): Promise<HistoryEvent | undefined> {
    const { kvs } = await this.#store.range({ key: keyOf("ended", `${key}@`), end: keyOf("ended", `${key}A`) });
    return kvs.map(({ value }) => HistoryEvent.parse(decode(value))).sort((a, b) => b.lastMs - a.lastMs)[0];
  }

  async open(entry: HistoryEvent): Promise<void> {
    const put = { type: "put", key: keyOf("open", entry.uid), value: encode(entry) } as const;
    await this.#store.txn({ compare: [], success: [put], failure: [] });
  }

  /** The entry need not have been open. */
  async end(entry: HistoryEvent): Promise<void> {
    const lease = await this.#leases.lease(retentionSeconds);
    const put = { type: "put", key: keyOf("ended", entry.uid), value: encode(entry), lease } as const;
    const remove = { type: "deleteRange", key: keyOf("open", entry.uid) } as const;
    await this.#store.txn({ compare: [], success: [put, remove], failure: [] });
  }

  async recordedSinceMs(): Promise<number | undefined> {
    const [stored] = (await this.#store.range({ key: this.#startKey(), serializable: true })).kvs;
    return stored && Number(decode(stored.value));
  }

  /** Notes when the cluster began to record, so that no uptime is claimed for the time before. */
  async beginRecording(nowMs: number): Promise<void> {
    if ((await this.recordedSinceMs()) !== undefined) return;
    await this.#store.txn({
      compare: [{ key: this.#startKey(), target: "create", result: "=", operand: 0 }],
      success: [{ type: "put", key: this.#startKey(), value: encode(nowMs) }],
      failure: [],
    });
  }
}

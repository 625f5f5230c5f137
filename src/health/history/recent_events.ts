/**
 * Reads and writes the inputs of the event history: Kubernetes Events and Wherry's own history records. A record holds
 * either the last log lines of a crashed container, or the user who changed a workload. The store retains Events and
 * records for an hour.
 */

import { objectKey } from "../../api/registry/storage/keys.ts";
import type { TtlLeases } from "../../api/registry/storage/ttl_leases.ts";
import type { Client } from "../../client/client.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { KeyValue, Store } from "../../store/store.ts";
import type { RecentEvents } from "./history.ts";
import { HistoryEvent, type NamespaceIdentity, toHistoryEvent } from "./history_event.ts";

/**
 * The key prefix of both kinds of records. It is followed by POD-UID/CONTAINER for a crash, or by
 * WORKLOAD-UID/GENERATION for a workload change.
 */
export const historyRecordPrefix = "/wherry/last-words/";
const historyRecordRangeEnd = "/wherry/last-words0";

export const retentionSeconds = 3600;
const pageSize = 500;

/** Stores a record, so that every server adds it to its history. */
export async function storeHistoryRecord(store: Store, leases: TtlLeases, event: HistoryEvent): Promise<void> {
  const key = keyBytes(historyRecordPrefix + event.uid);
  const value = new TextEncoder().encode(JSON.stringify(event));
  const lease = await leases.lease(retentionSeconds);
  await store.txn({ compare: [], success: [{ type: "put", key, value, lease }], failure: [] });
}

/** Returns the namespaces that exist now, by name. Reads from this server's cache, so it needs no quorum. */
export async function readNamespaces(client: Client): Promise<ReadonlyMap<string, NamespaceIdentity>> {
  const { items } = await client.list(namespaceKind, { resourceVersion: "0" });
  return new Map(
    items.map(({ metadata: { name, uid, creationTimestamp } }) => [
      name,
      { uid, createdMs: Date.parse(creationTimestamp) },
    ]),
  );
}

/**
 * Parses the records, and adds the UID of the namespace in which each record was written, unless it has one. If that
 * namespace has been deleted, the UID is "". A newer namespace with the same name does not count.
 */
export async function withNamespaceUids(
  client: Client,
  store: Store,
  records: readonly KeyValue[],
): Promise<HistoryEvent[]> {
  if (records.length === 0) return [];
  const namespaces = await readNamespaces(client);
  const eventsWithUids: HistoryEvent[] = [];
  for (const { value, createRevision } of records) {
    const event = HistoryEvent.parse(JSON.parse(new TextDecoder().decode(value)));
    const key = keyBytes(objectKey(namespaceKind, undefined, event.namespace));
    const [storedNamespace] = (await store.range({ key, serializable: true })).kvs;
    const currentNamespace =
      storedNamespace && storedNamespace.createRevision < createRevision ? namespaces.get(event.namespace) : undefined;
    eventsWithUids.push({ ...event, namespaceUid: event.namespaceUid ?? currentNamespace?.uid ?? "" });
  }
  return eventsWithUids;
}

/**
 * Returns the Events and records that changed after `afterRevision`. Reads from this server's copy of the store, so it
 * needs no quorum.
 */
export async function readRecentEvents(client: Client, store: Store, afterRevision: number): Promise<RecentEvents> {
  const firstPage = await client.list(eventKind, { limit: pageSize, resourceVersion: "0" });
  const revision = Number(firstPage.resourceVersion);
  async function* events(): AsyncGenerator<readonly HistoryEvent[]> {
    const { kvs } = await store.range({
      key: keyBytes(historyRecordPrefix),
      end: keyBytes(historyRecordRangeEnd),
      minModRevision: afterRevision + 1,
      serializable: true,
    });
    yield await withNamespaceUids(client, store, kvs);
    let namespaces: ReadonlyMap<string, NamespaceIdentity> | undefined;
    for (let page = firstPage; ; page = await client.list(eventKind, { limit: pageSize, continue: page.continue })) {
      const changed = page.items.filter(({ metadata }) => Number(metadata.resourceVersion) > afterRevision);
      if (changed.length > 0) namespaces ??= await readNamespaces(client);
      yield changed.map((event) => {
        const currentNamespace = namespaces?.get(event.metadata.namespace ?? "");
        // The namespace may have been deleted and re-created since the Events were listed, so compare creation times.
        const isInCurrentNamespace =
          currentNamespace !== undefined && Date.parse(event.metadata.creationTimestamp) >= currentNamespace.createdMs;
        return { ...toHistoryEvent(event), namespaceUid: isInCurrentNamespace ? currentNamespace.uid : "" };
      });
      if (page.continue === undefined) return;
    }
  }
  return { revision, events: events() };
}

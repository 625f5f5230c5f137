/** What the store retains for an hour: Events, containers' last log lines, and the authors of workload changes. */
import type { TtlLeases } from "../../api/registry/storage/ttl_leases.ts";
import type { Client } from "../../client/client.ts";
import type { Recent } from "../../history/history.ts";
import { HistoryEvent, historyEvent } from "../../history/history_event.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { Store } from "../../store/store.ts";

/** POD-UID/CONTAINER behind it, or WORKLOAD-UID/GENERATION. */
export const crashLogPrefix = "/wherry/last-words/";
const crashLogEnd = "/wherry/last-words0";

export const retentionSeconds = 3600;
const pageSize = 500;

/** What is no Event, and belongs into every server's history. */
export async function storeHistoryRecord(store: Store, expiry: TtlLeases, event: HistoryEvent): Promise<void> {
  const [key, value] = [keyBytes(crashLogPrefix + event.uid), new TextEncoder().encode(JSON.stringify(event))];
  const lease = await expiry.lease(retentionSeconds);
  await store.txn({ compare: [], success: [{ type: "put", key, value, lease }], failure: [] });
}

/** As this server has them, also while it hears of no other. */
export async function recentEvents(client: Client, store: Store, afterRevision: number): Promise<Recent> {
  const first = await client.list(eventKind, { limit: pageSize, resourceVersion: "0" });
  const revision = Number(first.resourceVersion);
  async function* events(): AsyncGenerator<readonly HistoryEvent[]> {
    const { kvs } = await store.range({
      key: keyBytes(crashLogPrefix),
      end: keyBytes(crashLogEnd),
      minModRevision: afterRevision + 1,
      serializable: true,
    });
    yield kvs.map(({ value }) => HistoryEvent.parse(JSON.parse(new TextDecoder().decode(value))));
    for (let page = first; ; page = await client.list(eventKind, { limit: pageSize, continue: page.continue })) {
      yield page.items.filter(({ metadata }) => Number(metadata.resourceVersion) > afterRevision).map(historyEvent);
      if (page.continue === undefined) return;
    }
  }
  return { revision, events: events() };
}

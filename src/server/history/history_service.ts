import { z } from "zod";
import type { HistoryQuery, HistoryService } from "../../api/history_service.ts";
import { abortAfter, rfc3339 } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { History } from "../../history/history.ts";
import {
  addTo,
  asEvent,
  belongsTo,
  type HistoryEvent,
  historyEventOf,
  mergeReplicas,
  type NamespaceIdentity,
} from "../../history/history_event.ts";
import { historyPath } from "../../kinds/core/event_history.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";

export interface HistoryServiceOptions extends Pick<Env, "clock" | "httpClient"> {
  readonly history: History;
  /** The namespaces that exist now, by name. */
  readonly namespaces: () => Promise<ReadonlyMap<string, NamespaceIdentity>>;
  /** The APIs of the other servers. */
  readonly others: () => readonly string[];
  readonly caPem: string;
  readonly token: () => Promise<string>;
}

/** The timeout for another server's history. The local history is usually complete without it. */
const waitMs = 2000;
/** The latest. */
const most = 5000;

/** What all servers know: one that was away for a while has gaps. */
export function historyService(options: HistoryServiceOptions): HistoryService {
  const { history, others } = options;
  return {
    async read(query) {
      const { namespace, sinceMs, withLines, isOwn } = query;
      const owner = namespace === undefined ? undefined : (await options.namespaces()).get(namespace);
      const isWanted = (event: HistoryEvent) =>
        namespace === undefined || (event.namespace === namespace && (owner === undefined || belongsTo(event, owner)));
      const [own, ...told] = await Promise.all([
        history.read(sinceMs, isWanted),
        ...(isOwn ? [] : others()).map((server) => ask(options, server, query).catch(() => [])),
      ]);
      const all = new Map<string, HistoryEvent>();
      for (const { namespaceUid: _, ...event } of own) addTo(all, event);
      for (const event of told.flat().filter(isWanted)) addTo(all, event, mergeReplicas);
      const latest = [...all.values()].sort((a, b) => a.lastMs - b.lastMs).slice(-most);
      return latest.map(({ lastLines, ...event }) => asEvent(withLines && lastLines ? { ...event, lastLines } : event));
    },
  };
}

/** Sound: the other server made them of what it stored, checked. */
const Events = z.object({ items: z.array(z.custom<Observed<Event>>((item) => typeof item === "object")) });

async function ask(
  { clock, httpClient, caPem, token }: HistoryServiceOptions,
  server: string,
  { namespace, sinceMs }: HistoryQuery,
): Promise<HistoryEvent[]> {
  const query = new URLSearchParams({ own: "", since: rfc3339(sinceMs), ...(namespace ? { namespace } : {}) });
  const limit = abortAfter(clock, waitMs);
  try {
    const answer = await httpClient.fetch(`${server}${historyPath}?${query}`, {
      headers: { authorization: `Bearer ${await token()}` },
      tls: { caPem },
      signal: limit.signal,
    });
    return answer.ok ? Events.parse(await answer.json()).items.map(historyEventOf) : [];
  } finally {
    limit.cancel();
  }
}

import { type ApiConnection, query } from "../../client/rest/api_connection.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRecord } from "../../lib/record.ts";
import { historyPath } from "../../wherry_api/cluster/event_history.ts";

/** Reads the event history, oldest first, including expired Events. An undefined `namespace` means all namespaces. */
export async function readEventHistory(
  api: ApiConnection,
  namespace: string | undefined,
  sinceMs: number,
): Promise<readonly Observed<Event>[]> {
  const since = new Date(sinceMs).toISOString();
  const response = await api.json({ method: "GET", path: historyPath, query: query({ namespace, since }) });
  // Safe cast: the history contains only Events that the server has validated.
  return isRecord(response) && Array.isArray(response.items) ? (response.items as readonly Observed<Event>[]) : [];
}

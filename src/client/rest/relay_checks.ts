/** Reads the checks of the relay. A server without them, and a user who may not ask, count as having no relay. */
import { StatusError } from "../../kinds/meta/status_error.ts";
import { relayCheckPath } from "../../wherry_api/networking/relay.ts";
import { RelayedNames, RelayReport, relayedNamesPath } from "../../wherry_api/networking/relay_check.ts";
import { query, type RestClient } from "./api_connection.ts";

function ignoreAbsent(error: unknown): undefined {
  if (error instanceof StatusError) return undefined;
  throw error;
}

export async function readRelayReport(api: RestClient, isFresh: boolean): Promise<RelayReport | undefined> {
  const request = { method: "GET", path: relayCheckPath, query: query(isFresh ? {} : { recent: true }) } as const;
  return RelayReport.safeParse(await api.json(request).catch(ignoreAbsent)).data;
}

export async function readRelayedNames(
  api: RestClient,
  namespace: string | undefined,
  app?: string,
): Promise<RelayedNames> {
  const request = { method: "GET", path: relayedNamesPath, query: query({ namespace, app }) } as const;
  return (
    RelayedNames.safeParse(await api.json(request).catch(ignoreAbsent)).data ?? { domains: [], ports: [], ips: [] }
  );
}

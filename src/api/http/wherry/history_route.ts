import { badRequest } from "../../../kinds/meta/status_error.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { accountsGroup } from "../../../wherry_api/access/names.ts";
import { hidesRunsParameter } from "../../../wherry_api/access/runs.ts";
import { authorize, isAdministrator } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import { withHiddenMessage, withHiddenQuotes } from "../../rbac/hidden_messages.ts";
import { hidesValuesFrom } from "../../rbac/hidden_values.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";

/**
 * Serves past Events to users who can list Events. The history also stores containers' last log lines. These are
 * included only if the user can also get pods/log.
 */
export async function serveHistory(options: HttpOptions, identity: Identity, url: URL): Promise<Response> {
  const { history, authorizer } = options;
  if (history === undefined) return pathNotFound();
  const namespace = url.searchParams.get("namespace") || undefined;
  const since = url.searchParams.get("since");
  const sinceMs = since === null ? 0 : timeMs(since);
  if (sinceMs === undefined)
    throw badRequest(
      `since ${JSON.stringify(since)} is not a valid timestamp; expected a value such as 2026-12-19T00:00:00Z`,
    );
  authorize(authorizer, { identity, verb: "list", group: "", resource: "events", namespace });
  const app = url.searchParams.get("app") || undefined;
  const hidesValues = hidesValuesFrom(authorizer, { identity, namespace });
  if (url.searchParams.has("incidents")) {
    const incidents = await history.readIncidents({ namespace, app, sinceMs });
    return jsonResponse(200, hidesValues ? withHiddenQuotes(incidents) : incidents);
  }
  const logAccess = { identity, verb: "get", group: "", resource: "pods", subresource: "log", namespace };
  const includesLogLines = authorizer.decide(logAccess).allowed;
  // An invitation is to one app, and not to all that have had its name.
  const hidesEarlierApps = identity.groups.includes(accountsGroup) && !isAdministrator(authorizer, identity);
  const hidesRuns = url.searchParams.has(hidesRunsParameter) || hidesValues;
  const items = await history.read({
    namespace,
    sinceMs,
    includesLogLines,
    hidesRuns,
    isLocalOnly: false,
    hidesEarlierApps,
  });
  return jsonResponse(200, {
    kind: "EventList",
    apiVersion: "v1",
    metadata: {},
    items: hidesValues ? items.map(withHiddenMessage) : items,
  });
}

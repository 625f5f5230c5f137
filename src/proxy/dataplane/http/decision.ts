import type { HttpFilter, HttpHeaderChange, HttpRoute } from "../../../ingress/http_state.ts";
import type { AccessControl, AccessVerdict } from "./access/access_control.ts";
import { forwardedHeaders } from "./forwarded.ts";
import { changeHeaders } from "./header_change.ts";
import { chooseBackend, type LiveBackend, type LiveRoute } from "./live_route.ts";
import { errorPage, type OwnAnswer } from "./pages.ts";
import type { CallHead, Client, ClientRequest } from "./parties.ts";
import { Plan } from "./plan.ts";
import type { Match, RouteTable } from "./route_table.ts";

export interface DecisionTools {
  /** In [0, 1). */
  readonly fraction: () => number;
  readonly requestId: () => string;
  readonly access: AccessControl;
}

/** What becomes of a request: an answer of our own, or a back end that is asked. */
export interface Decision {
  /** Absent: no route fits. */
  readonly live?: LiveRoute;
  readonly route?: HttpRoute;
  readonly answer?: OwnAnswer;
  /** Of every answer. */
  readonly answerChanges: readonly HttpHeaderChange[];
  /** To be called when the request is over. */
  readonly releases?: readonly (() => void)[];
  readonly call?: {
    readonly backend: LiveBackend;
    readonly head: CallHead;
    readonly mirrors: readonly LiveBackend[];
  };
}

const none: readonly never[] = [];
const answered = (status: number, match?: Match<LiveRoute>): Decision => ({
  ...(match === undefined ? {} : { live: match.kept, route: match.route }),
  answer: errorPage(status),
  answerChanges: none,
});

/** Asynchronous only where an access filter is. */
export function decide(
  client: Client,
  request: ClientRequest,
  table: RouteTable<LiveRoute>,
  tools: DecisionTools,
): Decision | Promise<Decision> {
  const match = table.find(request);
  if (match === "badPath") return answered(400);
  if (match === "none") return answered(404);
  const { route, kept: live } = match;
  if (route.maxBodyBytes !== undefined && request.length > route.maxBodyBytes) return answered(413, match);
  const backend = chooseBackend(live, tools.fraction);
  const filters =
    backend?.state.filters === undefined ? route.filters : [...(route.filters ?? []), ...backend.state.filters];
  const headers = () => forwardedHeaders(client, request, tools.requestId);
  if (filters === undefined || filters.length === 0) {
    if (backend === undefined) return answered(500, match);
    const { method, target, authority, length, upgrade } = request;
    const head = { method, target, authority, headers: headers(), length, upgrade };
    return { live, route, answerChanges: none, call: { backend, head, mirrors: none } };
  }

  const plan = new Plan(client, request, match, tools.fraction);
  const releases: (() => void)[] = [];
  const finish = (): Decision => {
    const { answer, answerChanges, requestChanges, target, authority } = plan;
    if (answer !== undefined) return { live, route, answer, answerChanges, releases };
    if (backend === undefined) return { ...answered(500, match), releases };
    const changed = requestChanges.reduce<readonly string[]>(changeHeaders, headers());
    const { method, length, upgrade } = request;
    const head = { method, target, authority, headers: changed, length, upgrade };
    const mirrors = plan.mirrors.flatMap((mirror) => live.filterBackends.get(mirror) ?? []);
    return { live, route, answerChanges, releases, call: { backend, head, mirrors } };
  };
  const follow = (all: readonly HttpFilter[], from: number): Decision | Promise<Decision> => {
    const stop = plan.follow(all, from);
    if (stop === undefined) return finish();
    const proceed = ({ denial, requestChange, responseChange, release }: AccessVerdict) => {
      if (requestChange !== undefined) plan.requestChanges.push(requestChange);
      if (responseChange !== undefined) plan.answerChanges.push(responseChange);
      if (release !== undefined) releases.push(release);
      plan.answer = denial;
      return follow(all, stop.next);
    };
    const verdict = tools.access.check(stop.access, { client, request, match });
    return verdict instanceof Promise ? verdict.then(proceed) : proceed(verdict);
  };
  return follow(filters, 0);
}

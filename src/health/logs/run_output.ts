/** Keeps the output of `run` and `debug` out of a viewer's search. */
import { hasGeneratedName } from "../../wherry_api/access/runs.ts";
import { maxLogPageLines } from "../../wherry_api/metrics/logs.ts";
import type { LineOrigin, NodePage, NodeQuery } from "./node_logs.ts";
import { cutPage } from "./page.ts";

export function mayBeRunOutput({ app, service, pod, container = "", isRun }: LineOrigin): boolean {
  if (isRun !== undefined || pod === undefined) return isRun === true;
  // These are the names that `wherry debug` and `kubectl debug` choose.
  if (/^debugger(-\w+)?$/.test(container)) return true;
  // Outside a Compose project, the service is the pod's controller, or else the pod itself.
  return app === "" ? service === pod : !hasGeneratedName(pod, [service]);
}

/**
 * Searches a node that may run an earlier release, which ignores `hidesRuns`. It reads on until the page is full,
 * because a short page with more to come would tell that a hidden line has matched the pattern.
 */
export async function searchWithoutRuns(
  search: (query: NodeQuery) => Promise<NodePage>,
  query: NodeQuery,
): Promise<NodePage> {
  const shownOf = ({ lines }: NodePage) => lines.filter((line) => !mayBeRunOutput(line));
  const first = await search({ ...query, limit: query.limit + 1 });
  const next = { ...query, untilUs: first.untilUs, limit: maxLogPageLines };
  let lines = shownOf(first);
  for (let page = first; page.hasMore && cutPage(lines, query).length === lines.length;) {
    const isForward = query.order === "oldest";
    const edgeUs = page.lines.at(isForward ? -1 : 0)?.atUs ?? 0;
    page = await search(isForward ? { ...next, sinceUs: edgeUs + 1 } : { ...next, untilUs: edgeUs });
    lines = isForward ? [...lines, ...shownOf(page)] : [...shownOf(page), ...lines];
  }
  const cut = cutPage(lines, query);
  return { ...first, lines: cut, hasMore: cut.length < lines.length };
}

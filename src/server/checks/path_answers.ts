/** Collects from the nodes how their proxies have seen the pods answer. */
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type {
  PathAnswers,
  PathAnswersQuery,
  PathAnswersReport,
  PathName,
} from "../../wherry_api/networking/path_answers.ts";
import { pathAnswersOperation } from "./operations.ts";

const timeoutMs = 3000;

export async function collectPathAnswers(
  nodeRpc: Pick<NodeRpcClient, "call">,
  nodes: readonly string[],
  query: PathAnswersQuery,
): Promise<PathAnswersReport> {
  const ask = async (request: PathAnswersQuery): Promise<PathAnswersReport> => {
    const outcomes = await Array.fromAsync(callAll(nodeRpc, nodes, pathAnswersOperation, request, { timeoutMs }));
    const all = outcomes.flatMap((outcome) => (outcome.ok ? outcome.result.items : []));
    return { items: merged(all), isComplete: outcomes.every(({ ok }) => ok) };
  };
  const found = await ask(query);
  if (found.items.length === 0 || query.failingSinceMs === undefined) return found;
  // A node on which such a path works has not listed it.
  const paths = found.items.map(({ service, pattern }): PathName => ({ service, pattern }));
  return ask({ namespace: query.namespace, paths });
}

function merged(all: readonly PathAnswers[]): PathAnswers[] {
  const byPath = new Map<string, PathAnswers>();
  for (const path of all) {
    const key = `${path.service} ${path.pattern}`;
    byPath.set(key, { ...path, counts: [...(byPath.get(key)?.counts ?? []), ...path.counts] });
  }
  return [...byPath.values()];
}

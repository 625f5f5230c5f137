/** Ends what a user has started with `exec` or in a shell, when they lose the right to start it. */
import type { Grant } from "../../cluster/access/account.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { CommandSelector } from "../../wherry_api/access/commands.ts";
import type { EndedCommands } from "../../wherry_api/access/routes.ts";
import type { AccessContext } from "./api_location.ts";
import { cachedRead } from "./connection_survey.ts";
import { killCommandsOperation } from "./operations.ts";

const timeoutMs = 8000;

/** Asks every node, because containers also run on one that is not ready. */
export async function endCommands(
  { api, nodeRpc }: Pick<AccessContext, "api" | "nodeRpc">,
  selector: CommandSelector,
): Promise<EndedCommands> {
  const nodeNames = (await api.admin.list(nodeKind, cachedRead)).items.map(({ metadata }) => metadata.name);
  let processes = 0;
  const unconfirmedNodes: string[] = [];
  for await (const outcome of callAll(nodeRpc, nodeNames, killCommandsOperation, selector, { timeoutMs })) {
    if (outcome.ok) processes += outcome.result.processes;
    else unconfirmedNodes.push(outcome.nodeName);
  }
  return { processes, unconfirmedNodes: unconfirmedNodes.sort() };
}

export const mayRunCommands = ({ role }: Grant): boolean => role !== "view";

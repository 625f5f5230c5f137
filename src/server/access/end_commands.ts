/** Ends what a user has started with `exec` or in a shell, when they lose the right to start it. */
import type { Grant } from "../../cluster/access/account.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import { sleep } from "../../env/clock.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { CommandSelector } from "../../wherry_api/access/commands.ts";
import type { EndedCommands } from "../../wherry_api/access/routes.ts";
import type { AccessContext } from "./api_location.ts";
import { cachedRead } from "./connection_survey.ts";
import { killCommandsOperation } from "./operations.ts";

const timeoutMs = 8000;
const retryIntervalMs = 15_000;
const retryPeriodMs = 24 * 3_600_000;

type KillContext = Pick<AccessContext, "nodeRpc" | "clock" | "log" | "stopSignal">;

/** Asks every node, because containers also run on one that is not ready. */
export async function endCommands(
  context: KillContext & Pick<AccessContext, "api">,
  selector: CommandSelector,
): Promise<EndedCommands> {
  const nodeNames = (await context.api.admin.list(nodeKind, cachedRead)).items.map(({ metadata }) => metadata.name);
  const ended = await killOnNodes(context, nodeNames, selector);
  if (ended.unconfirmedNodes.length > 0) void keepAsking(context, ended.unconfirmedNodes, selector);
  return ended;
}

async function killOnNodes(
  { nodeRpc, stopSignal }: KillContext,
  nodeNames: readonly string[],
  selector: CommandSelector,
): Promise<EndedCommands> {
  let processes = 0;
  const unconfirmedNodes: string[] = [];
  const options = { timeoutMs, signal: stopSignal };
  for await (const outcome of callAll(nodeRpc, nodeNames, killCommandsOperation, selector, options)) {
    if (outcome.ok) processes += outcome.result.processes;
    else unconfirmedNodes.push(outcome.nodeName);
  }
  return { processes, unconfirmedNodes: unconfirmedNodes.sort() };
}

/** A node's containers keep running while it is cut off, or while Wherry restarts there. */
async function keepAsking(context: KillContext, nodeNames: readonly string[], selector: CommandSelector) {
  const { clock, log, stopSignal } = context;
  const deadlineMs = clock.now() + retryPeriodMs;
  let remaining = nodeNames;
  while (remaining.length > 0 && clock.now() < deadlineMs) {
    await sleep(clock, retryIntervalMs, stopSignal);
    if (stopSignal.aborted) break;
    remaining = (await killOnNodes(context, remaining, selector)).unconfirmedNodes;
  }
  if (remaining.length > 0) log.warn("a revoked user's commands may still run", { nodes: remaining.join() });
}

export const mayRunCommands = ({ role }: Grant): boolean => role !== "view";

/** Waits until a withdrawal has taken effect. */
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { RelayInfo } from "../../wherry_api/networking/relay.ts";
import type { ChangeResult } from "../../wherry_api/networking/relay_change.ts";
import { relayLinkOperation } from "../checks/operations.ts";
import { findListRevision } from "./record.ts";

export interface ConfirmationContext {
  readonly client: Client;
  readonly clock: Clock;
  readonly nodeRpc: Pick<NodeRpcClient, "call">;
  serverNames(): readonly string[];
}

const timeoutMs = 3000;
const pollMs = 100;

export async function withConfirmation(context: ConfirmationContext, info: RelayInfo): Promise<ChangeResult> {
  if (!info.isActive) return info;
  const revision = await findListRevision(context.client);
  return { ...info, unconfirmedServers: await findUnconfirmedServers(context, revision) };
}

/** Returns the servers that have not confirmed that their proxy, and the relay if they have a link, has `revision`. */
async function findUnconfirmedServers(context: ConfirmationContext, revision: number): Promise<string[]> {
  const { clock, nodeRpc } = context;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const confirms = async (name: string) => {
    do {
      const answer = await nodeRpc.call(name, relayLinkOperation, {}, { timeoutMs }).catch(() => undefined);
      if (answer !== undefined && (answer.listRevision ?? 0) >= revision && !answer.link?.isListPending) return true;
      await sleep(clock, pollMs);
    } while (clock.monotonicMs() < deadlineMs);
    return false;
  };
  const names = context.serverNames();
  const results = await Promise.all(names.map(confirms));
  return names.filter((_name, index) => !results[index]);
}

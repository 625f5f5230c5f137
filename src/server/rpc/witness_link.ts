/**
 * The RPC transport to a witness, which is a Raft member that votes but stores no data. The only supported operation
 * upgrades the witness's Wherry version. Calls use the Raft peer connection, whose ends are authenticated by their
 * keys.
 */
import { z } from "zod";
import { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import {
  NodeRequest,
  NodeStatus,
  type NodeUpgradeHandler,
  timeoutMsOf,
  upgradeOperation,
} from "../../cluster/upgrade/node_protocol.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import type { NodeLink } from "./node_link.ts";

const WitnessResponse = z.union([z.object({ status: NodeStatus }), z.object({ error: z.string() })]);
const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

/**
 * The call to the witness is nested in an RPC from a client. This margin makes the inner call time out before the outer
 * RPC does, so that the client gets an error about the witness instead of a generic timeout.
 */
const timeoutMarginMs = 1000;

/** Returns the link to a witness, or undefined if no witness has that name. */
export function witnessLink(
  store: Pick<ClusterStore, "members" | "connections" | "callWitness">,
  name: string,
  clock: Clock,
  stopSignal: AbortSignal,
): NodeLink | undefined {
  const id = store.members().find((member) => member.role === "witness" && member.name === name)?.id;
  if (id === undefined) return undefined;
  const operations = new NodeRpcServer(name, clock, stopSignal);
  operations.handle(upgradeOperation, async (request) => {
    const timeoutMs = timeoutMsOf(request) - timeoutMarginMs;
    const bytes = await store.callWitness(id, encode(request), timeoutMs).catch((error: unknown) => {
      const isConnected = store.connections().some((member) => member.id === id && member.connected);
      const why = isConnected ? "does not respond" : "is unreachable";
      throw new StatusError(503, "ServiceUnavailable", `the witness "${name}" ${why} (${describeError(error)})`);
    });
    const response = WitnessResponse.parse(decode(bytes));
    if ("error" in response) throw new StatusError(422, "UpgradeRejected", response.error);
    return response.status;
  });
  operations.start();
  return { open: async (request) => operations.open(request), kubelet: undefined };
}

export async function askWitnessVersion(
  store: Pick<ClusterStore, "callWitness">,
  id: bigint,
  timeoutMs: number,
): Promise<string | undefined> {
  const response = WitnessResponse.parse(decode(await store.callWitness(id, encode({ type: "status" }), timeoutMs)));
  return "status" in response ? response.status.version : undefined;
}

/** Handles an upgrade request from a server. Runs on the witness. */
export async function serveWitnessCall(upgradeHandler: NodeUpgradeHandler, request: Uint8Array): Promise<Uint8Array> {
  try {
    return encode({ status: await upgradeHandler.handle(NodeRequest.parse(decode(request))) });
  } catch (error) {
    return encode({ error: describeError(error) });
  }
}

import { z } from "zod";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { HoldRequest } from "../../wherry_api/networking/holds.ts";

const name = z.string().regex(/^[a-z0-9][-a-z0-9.]{0,252}$/);
export const HoldRequestSchema = z.object({
  namespace: name,
  deployment: name,
  services: z.array(name).max(500),
  keepsTemplate: z.boolean().optional(),
});

/** Calls a method of the node's `Holds`. */
export const holdOperation = {
  name: "hold-requests",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: HoldRequestSchema.extend({ step: z.enum(["begin", "finish", "cancel"]) }),
  result: z.object({ state: z.enum(["unused", "draining", "drained"]).optional() }),
} as const;

export const closeConnectionsOperation = {
  name: "close-connections",
  allowed: "servers",
  request: z.object({ uid: z.string(), clients: z.array(z.string()) }),
  result: z.object({}),
} as const;

/** Short, because visitors wait meanwhile on the other nodes. */
export const callOptions = { timeoutMs: 3000 };

const drainPollMs = 20;

/** A node that is unreachable does not stop the deploy. */
export async function callHolds(
  nodeRpc: NodeRpcClient,
  node: string,
  hold: HoldRequest,
  step: "begin" | "finish" | "cancel",
): Promise<"unused" | "draining" | "drained" | undefined> {
  return (await nodeRpc.call(node, holdOperation, { ...hold, step }, callOptions).catch(() => undefined))?.state;
}

/** Begins a hold on a node, and waits for the requests in flight. Returns whether the node holds anything. */
export async function beginHold(
  { nodeRpc, clock, signal }: { readonly nodeRpc: NodeRpcClient; readonly clock: Clock; readonly signal: AbortSignal },
  node: string,
  hold: HoldRequest,
  maxWaitMs: number,
): Promise<boolean> {
  const deadlineMs = clock.monotonicMs() + maxWaitMs;
  let state = await callHolds(nodeRpc, node, hold, "begin");
  const isUsed = state !== "unused";
  while (state === "draining" && clock.monotonicMs() < deadlineMs && !signal.aborted) {
    await sleep(clock, drainPollMs, signal);
    state = await callHolds(nodeRpc, node, hold, "begin");
  }
  return isUsed;
}

import { z } from "zod";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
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

/** Short, because visitors wait meanwhile on the other nodes. */
export const callOptions = { timeoutMs: 3000 };

/** A node that is unreachable, or has an earlier release, does not stop the deploy. */
export async function callHolds(
  nodeRpc: NodeRpcClient,
  node: string,
  hold: HoldRequest,
  step: "begin" | "finish" | "cancel",
): Promise<"unused" | "draining" | "drained" | undefined> {
  return (await nodeRpc.call(node, holdOperation, { ...hold, step }, callOptions).catch(() => undefined))?.state;
}

import { z } from "zod";
import type { Operation } from "../../additions/rpc/operation.ts";

/** Returns the destinations, as "ADDRESS:PORT", that the node has recently denied to a fork's pod. */
export const refusedOperation: Operation<{ podIp: string; withinMs: number }, string[]> = {
  name: "fork-refused",
  allowed: "servers",
  request: z.object({ podIp: z.string(), withinMs: z.number() }),
  result: z.array(z.string()),
};

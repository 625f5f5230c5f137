/** The commands that the API benchmark sends to its client process, and their results. */
import { z } from "zod";

const operationNames = ["get", "create", "patch", "list", "churn"] as const;
export type OperationName = (typeof operationNames)[number];

export const ClientCommand = z.discriminatedUnion("type", [
  /** Runs `clients` closed loops, which each repeat the operation. */
  z.object({
    type: z.literal("load"),
    operation: z.enum(operationNames),
    clients: z.int().positive(),
    seconds: z.number().positive(),
    namespace: z.string(),
  }),
  /** Creates `size` ConfigMaps in a namespace. */
  z.object({ type: z.literal("fill"), namespace: z.string(), size: z.int() }),
  /** Updates one object repeatedly. Each update starts once all watchers have received the previous one. */
  z.object({ type: z.literal("watch"), watchers: z.int().positive(), seconds: z.number().positive() }),
  z.object({ type: z.literal("fetch"), path: z.string() }),
]);
export type ClientCommand = z.infer<typeof ClientCommand>;

export const ClientResult = z.object({
  done: z.number(),
  seconds: z.number(),
  times: z.array(z.number()),
  /** The CPU time of the client process. */
  cpuSeconds: z.number(),
});
export type ClientResult = z.infer<typeof ClientResult>;

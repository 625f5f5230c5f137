/** The commands that the API benchmark sends to its client process, and their results. */
import { z } from "zod";

const operationNames = ["get", "create", "patch", "list", "churn"] as const;
export type OperationName = (typeof operationNames)[number];

export const ClientCommand = z.discriminatedUnion("ask", [
  /** So many clients do one thing after the other each. */
  z.object({
    ask: z.literal("load"),
    operation: z.enum(operationNames),
    clients: z.int().positive(),
    seconds: z.number().positive(),
    namespace: z.string(),
  }),
  /** Fills a namespace with so many ConfigMaps. */
  z.object({ ask: z.literal("fill"), namespace: z.string(), size: z.int() }),
  /** One change after the other, each when so many watchers have heard of the one before. */
  z.object({ ask: z.literal("watch"), watchers: z.int().positive(), seconds: z.number().positive() }),
  z.object({ ask: z.literal("fetch"), path: z.string() }),
]);
export type ClientCommand = z.infer<typeof ClientCommand>;

export const ClientResult = z.object({
  done: z.number(),
  seconds: z.number(),
  times: z.array(z.number()),
  /** Of this process. */
  cpuSeconds: z.number(),
});
export type ClientResult = z.infer<typeof ClientResult>;

import { z } from "zod";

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

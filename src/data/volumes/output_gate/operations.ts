import { z } from "zod";
import type { Operation } from "../../../cluster/rpc/operation.ts";

const FlushRequest = z.object({
  /** The app's volumes that the node holds. */
  volumes: z.array(z.string().regex(/^[a-z0-9][a-z0-9.-]{0,252}$/)).min(1),
  /** The time since the flush began. */
  waitedMs: z.number().nonnegative(),
});
export type FlushRequest = z.infer<typeof FlushRequest>;

/**
 * Asks a holder to make all earlier writes to the volumes safe. It responds with the lowest of their data's ages (see
 * DESIGN.md), or with 409 if it cannot confirm anything for these volumes now.
 */
export const flushOperation: Operation<FlushRequest, { dataAgeMs: number }> = {
  name: "replica-flush",
  allowed: "servers",
  request: FlushRequest,
  result: z.object({ dataAgeMs: z.number() }),
};

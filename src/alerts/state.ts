import { z } from "zod";

/** A problem, tracked from its detection until every target that was notified of it has been sent its resolution. */
export const Alert = z.object({
  /** "NodeNotReady n2" */
  key: z.string(),
  /** The severity. The stored key keeps this name so that a leader on an earlier release can read the state. */
  gravity: z.enum(["high", "medium", "low"]),
  finding: z.string(),
  risk: z.string(),
  command: z.string(),
  sinceMs: z.number(),
  /** Since when it is not seen any more. */
  goneMs: z.number().optional(),
  /** By target: when it was said last, and how grave it was then. */
  told: z.record(z.string(), z.object({ atMs: z.number(), gravity: z.enum(["high", "medium", "low"]) })),
});
export type Alert = z.infer<typeof Alert>;

/** What the next leader must know: it lies in the ConfigMap wherry-alerts. */
export const AlertState = z.object({
  version: z.literal(1),
  alerts: z.array(Alert),
  /** By target: when it was written to last. */
  lastMs: z.record(z.string(), z.number()),
});
export type AlertState = z.infer<typeof AlertState>;

export const noAlerts: AlertState = { version: 1, alerts: [], lastMs: {} };

import { z } from "zod";

/** A problem, tracked from its detection until every target that was notified of it has been sent its resolution. */
export const Alert = z.object({
  /** The finding's ID and subject, such as "NodeNotReady n2". */
  key: z.string(),
  /** The severity. The stored key keeps this name so that a leader on an earlier release can read the state. */
  gravity: z.enum(["high", "medium", "low"]),
  finding: z.string(),
  risk: z.string(),
  command: z.string(),
  sinceMs: z.number(),
  /** When the problem was first observed to be gone. */
  goneMs: z.number().optional(),
  /** By target: when the alert was last sent, and its severity at that time. */
  told: z.record(z.string(), z.object({ atMs: z.number(), gravity: z.enum(["high", "medium", "low"]) })),
});
export type Alert = z.infer<typeof Alert>;

/** The state that the next leader needs. It is stored in the ConfigMap wherry-alerts. */
export const AlertState = z.object({
  version: z.literal(1),
  alerts: z.array(Alert),
  /** By target: when the last message was sent. */
  lastMs: z.record(z.string(), z.number()),
});
export type AlertState = z.infer<typeof AlertState>;

export const noAlerts: AlertState = { version: 1, alerts: [], lastMs: {} };

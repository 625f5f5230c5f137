import { z } from "zod";

/**
 * An alert for one problem. It is stored when the problem is detected. It is deleted once every target (such as a
 * webhook) that received the alert has also been notified of the resolution.
 */
export const Alert = z.object({
  /** The finding's ID and subject, such as "NodeNotReady n2". */
  key: z.string(),
  /** The severity. The field keeps its old name so that a leader on an earlier release can read the state. */
  gravity: z.enum(["high", "medium", "low"]),
  finding: z.string(),
  risk: z.string(),
  command: z.string(),
  sinceMs: z.number(),
  /** When the problem was first observed to be gone. */
  goneMs: z.number().optional(),
  /** For each target: when this alert was last sent to it, and the severity at that time. */
  told: z.record(z.string(), z.object({ atMs: z.number(), gravity: z.enum(["high", "medium", "low"]) })),
});
export type Alert = z.infer<typeof Alert>;

/** The alerting state. It is stored in the ConfigMap wherry-alerts, so that a new leader can continue from it. */
export const AlertState = z.object({
  version: z.literal(1),
  alerts: z.array(Alert),
  /** For each target: when the last message was sent to it. */
  lastMs: z.record(z.string(), z.number()),
});
export type AlertState = z.infer<typeof AlertState>;

export const noAlerts: AlertState = { version: 1, alerts: [], lastMs: {} };

import { z } from "zod";

/**
 * An alert for one problem. The alert is stored when the problem is detected, and is sent to targets such as webhooks.
 * It is deleted once all of those targets have been notified of the resolution.
 */
export const Alert = z.object({
  /** The type of problem and the affected object, such as "NodeNotReady n2". */
  key: z.string(),
  /** The finding's ID, which the key does not always tell. Absent if a version before 0.3.0 stored the alert. */
  id: z.string().optional(),
  severity: z.enum(["high", "medium", "low"]),
  // A description of the problem.
  finding: z.string(),
  // The problem's impact.
  risk: z.string(),
  // A command that diagnoses or fixes the problem.
  command: z.string(),
  sinceMs: z.number(),
  /** Since when the problem has been a site's outage. */
  outageSinceMs: z.number().optional(),
  /** When the problem was found to be resolved. Absent while the problem lasts. */
  resolvedAtMs: z.number().optional(),
  /** For each target: when this alert was last sent to it, and the severity at that time. */
  sentTo: z.record(z.string(), z.object({ atMs: z.number(), severity: z.enum(["high", "medium", "low"]) })),
});
export type Alert = z.infer<typeof Alert>;

/**
 * The alerting state. It is stored in the ConfigMap wherry-alerts, so that a new leader can continue from it. The
 * stored JSON uses other names for some fields, and report.ts converts between the two.
 */
export const AlertState = z.object({
  version: z.literal(1),
  alerts: z.array(Alert),
  /** For each target: when the last message was sent to it. */
  lastMessageAtMs: z.record(z.string(), z.number()),
});
export type AlertState = z.infer<typeof AlertState>;

export const noAlerts: AlertState = { version: 1, alerts: [], lastMessageAtMs: {} };

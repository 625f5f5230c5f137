import type { FindingId } from "./findings/finding_catalog.ts";

/**
 * How serious a finding is.
 * - "high": data loss or an outage has happened or is imminent.
 * - "medium": one more failure would cause data loss or an outage.
 * - "low": informational.
 */
export type Severity = "high" | "medium" | "low";

export const severities: readonly Severity[] = ["high", "medium", "low"];

/** A problem that a health check has found, as reported by `wherry doctor`, the web console and alerts. */
export interface Finding {
  /** A stable ID that scripts can match, such as "DiskFull". */
  readonly id: FindingId;
  /** A more exact ID than `id`, which must not change, because scripts read it. */
  readonly cause?: FindingId;
  /**
   * The name of the affected object, such as the node "n2" or the app "shop/web". It distinguishes findings that have
   * the same `id`.
   */
  readonly about?: string;
  readonly severity: Severity;
  /** A description of the problem. */
  readonly finding: string;
  /** The possible impact of the problem. */
  readonly risk: string;
  /** A command that fixes the problem or helps to investigate it. */
  readonly command: string;
  /**
   * Whether `wherry doctor --fix` may run `command`. True only if the command works on this host, fixes the problem and
   * deletes no useful data.
   */
  readonly autoFixable: boolean;
  /** Set only for alerts: visitors cannot reach a site, so the alert is sent sooner. */
  readonly isOutage?: boolean;
  /** True if an automatic failover is about to end the problem. */
  readonly endsByItself?: boolean;
  /** Set only for alerts: when the problem began, if the pods or the nodes tell that. */
  readonly sinceMs?: number | undefined;
  /** Set only for the history: when the outage of a failover ended. */
  readonly untilMs?: number | undefined;
  /** What `by_app.ts` replaces with the app: `data` in `finding`, `users` in `risk`. */
  readonly subjects?: { readonly data?: string | undefined; readonly users?: string };
  /** The app that `by_app.ts` has found for `about`. */
  readonly app?: string;
  /** It raises no alert, because another finding about the same app stands for it, or because it is expected. */
  readonly isCovered?: boolean;
}

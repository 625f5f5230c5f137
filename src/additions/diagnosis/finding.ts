import type { FindingId } from "./findings/finding_catalog.ts";

/**
 * "high" means data loss or an outage, now or soon. "medium" means that one more failure would cause that. "low" is
 * informational.
 */
export type Severity = "high" | "medium" | "low";

export const severities: readonly Severity[] = ["high", "medium", "low"];

/** A problem that a health check has found, as reported by `wherry doctor`, the web console and alerts. */
export interface Finding {
  /** A stable ID that scripts can match, such as "DiskFull". */
  readonly id: FindingId;
  /** The affected object, such as "n2" or "shop/web". Set if the same finding can apply to several objects. */
  readonly about?: string;
  readonly severity: Severity;
  /** A description of the problem. */
  readonly finding: string;
  /** The possible impact of the problem. */
  readonly risk: string;
  /** A command that fixes the problem or helps to investigate it. */
  readonly command: string;
  /** True if running the command on this host fixes the problem and deletes nothing that may be needed. */
  readonly autoFixable: boolean;
}

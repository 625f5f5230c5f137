import type { FindingId } from "./findings/finding_catalog.ts";

/**
 * "high" means data loss or an outage, now or soon. "medium" means that one more failure would cause that. "low" is
 * informational.
 */
export type Severity = "high" | "medium" | "low";

export const severities: readonly Severity[] = ["high", "medium", "low"];

export interface Finding {
  /** A stable ID that scripts can match, such as "DiskFull". */
  readonly id: FindingId;
  /** The affected object, if several can have this finding: "n2", "shop/web". */
  readonly about?: string;
  readonly severity: Severity;
  /** The problem. */
  readonly finding: string;
  /** Its possible impact. */
  readonly risk: string;
  /** A command that fixes the problem or helps to investigate it. */
  readonly command: string;
  /** True if running the command on this host fixes the problem and deletes nothing that may be needed. */
  readonly autoFixable: boolean;
}

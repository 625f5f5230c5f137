/**
 * Reports hosts that the cluster rejected as clones. A clone is a second host that uses the key of a running node, such
 * as a copy of its virtual machine.
 */
import { ageOf } from "../../lib/duration.ts";

/**
 * A rejected clone is reported as a problem for this long, and as a warning afterwards. Wherry goes by time because it
 * cannot tell when the clone is gone: the Wherry process on the clone exits as soon as it is rejected.
 */
const problemPeriodMs = 5 * 60_000;
const warningPeriodMs = 24 * 3_600_000;

interface NodeWithClone {
  readonly name: string;
  readonly clone?: { readonly address: string; readonly refusedAt: string } | undefined;
}

export interface CloneReport {
  readonly node: string;
  readonly message: string;
  readonly isProblem: boolean;
}

export function cloneReports(nodes: readonly NodeWithClone[], nowMs: number): CloneReport[] {
  return nodes.flatMap(({ name, clone }) => {
    if (clone === undefined) return [];
    const ageMs = nowMs - Date.parse(clone.refusedAt);
    if (ageMs >= warningPeriodMs) return [];
    const message =
      `a second host (${clone.address}) with this node's key was refused ${ageOf(clone.refusedAt, nowMs)} ago. ` +
      "Run wherry uninstall on that clone. If you did not make it, the key is stolen: remove this node";
    return [{ node: name, message, isProblem: ageMs < problemPeriodMs }];
  });
}

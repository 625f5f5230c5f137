import type { IngressFinding } from "../../ingress/ingress_routes.ts";
import { rejectionReasons, rejectionRepeatMs } from "../../wherry_api/networking/host_record.ts";

/**
 * A problem is reported only after it has lasted this long, because a Service or Secret is often created just after the
 * Ingress that refers to it.
 */
const settleMs = 5_000;

/**
 * Decides when to report each finding (a problem with an Ingress) as an Event. Most findings are reported once. A
 * rejected Ingress or host is reported repeatedly, because Events expire and `wherry why` needs the Event to explain
 * the rejection.
 */
export class FindingDebouncer {
  /** When each finding is reported next. */
  readonly #dueMsByFinding = new Map<string, number>();

  /** Takes the current findings. Returns those to report now, and the time until the next finding is due. */
  update(
    findings: readonly IngressFinding[],
    nowMs: number,
  ): { readonly toReport: readonly IngressFinding[]; readonly requeueAfterMs: number | undefined } {
    const currentKeys = new Set<string>();
    const toReport: IngressFinding[] = [];
    let requeueAfterMs: number | undefined;
    for (const finding of findings) {
      const key = JSON.stringify([finding.ingress.metadata.uid, finding.reason, finding.message]);
      if (currentKeys.has(key)) continue;
      currentKeys.add(key);
      let dueMs = this.#dueMsByFinding.get(key) ?? nowMs + settleMs;
      if (dueMs <= nowMs) {
        toReport.push(finding);
        dueMs = rejectionReasons.includes(finding.reason) ? nowMs + rejectionRepeatMs : Number.POSITIVE_INFINITY;
      }
      this.#dueMsByFinding.set(key, dueMs);
      if (Number.isFinite(dueMs)) requeueAfterMs = Math.min(requeueAfterMs ?? dueMs - nowMs, dueMs - nowMs);
    }
    for (const key of this.#dueMsByFinding.keys()) if (!currentKeys.has(key)) this.#dueMsByFinding.delete(key);
    return { toReport, requeueAfterMs };
  }
}

import type { IngressFinding } from "../../ingress/ingress_routes.ts";

/**
 * A problem is reported only after it has lasted this long, because a Service or Secret is often created just after the
 * Ingress that refers to it.
 */
const settleMs = 5_000;

/** Each finding once, as long as it stays so. */
export class StableFindings {
  readonly #sinceMs = new Map<string, number>();
  readonly #told = new Set<string>();

  /** `ready` are those to tell now; `againAfterMs` when to ask again, if something has not settled yet. */
  settled(
    findings: readonly IngressFinding[],
    nowMs: number,
  ): { readonly ready: readonly IngressFinding[]; readonly againAfterMs: number | undefined } {
    const present = new Set<string>();
    const ready: IngressFinding[] = [];
    let againAfterMs: number | undefined;
    for (const finding of findings) {
      const key = JSON.stringify([finding.ingress.metadata.uid, finding.reason, finding.message]);
      if (present.has(key)) continue;
      present.add(key);
      const sinceMs = this.#sinceMs.get(key) ?? nowMs;
      this.#sinceMs.set(key, sinceMs);
      if (this.#told.has(key)) continue;
      const leftMs = sinceMs + settleMs - nowMs;
      if (leftMs <= 0) {
        this.#told.add(key);
        ready.push(finding);
      } else againAfterMs = Math.min(againAfterMs ?? leftMs, leftMs);
    }
    for (const key of this.#sinceMs.keys())
      if (!present.has(key)) {
        this.#sinceMs.delete(key);
        this.#told.delete(key);
      }
    return { ready, againAfterMs };
  }
}

import type { CanarySettings } from "../annotations/canary.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { describeIngress } from "../report.ts";
import { describeLocation, locationKey, type ParsedIngress, type Rule } from "./parsed_ingress.ts";

export interface CanaryRule extends CanarySettings {
  readonly parsed: ParsedIngress;
  readonly ingressRule: Rule;
}

/** The annotations that a canary sets for itself. It inherits all others from the main Ingress. */
const nonInheritedAnnotation = /^(?:canary|affinity-canary-behavior$|load-balance$|upstream-hash-by$)/;
/** The affinity annotations, which a canary inherits unless affinity-canary-behavior is `legacy`. */
const affinityAnnotation = /^(?:affinity|session-cookie-)/;

/**
 * Finds the canary for each rule of a main (non-canary) Ingress. A canary takes part of the traffic of the main rule
 * with the same host and path. Normally both Ingresses must be in the same namespace. The exception is a shared host:
 * if namespace A owns a host and shares it with namespace B, a canary in B can also take traffic from a main rule in A.
 */
export class Canaries {
  readonly #byLocation = new Map<string, CanaryRule>();
  readonly #usedRules = new Set<CanaryRule>();

  /** `ingresses` must be sorted oldest first. A canary whose access control cannot be enforced gets no requests. */
  constructor(ingresses: readonly ParsedIngress[], owners: HostOwners) {
    for (const parsed of ingresses) {
      const { canary } = parsed.settings;
      if (canary === undefined || parsed.rejectsAllRequests) continue;
      for (const ingressRule of [...parsed.rules, ...parsed.defaultBackendRules]) {
        const rule = { ...canary, parsed, ingressRule };
        const owner = owners.isSharedWith(parsed.namespace, ingressRule.host)
          ? owners.ownerOf(ingressRule.host)
          : undefined;
        for (const namespace of new Set([parsed.namespace, owner ?? parsed.namespace])) {
          const key = `${namespace} ${locationKey(ingressRule)}`;
          const olderIngress = this.#byLocation.get(key)?.parsed;
          if (olderIngress === undefined) this.#byLocation.set(key, rule);
          else if (olderIngress !== parsed) {
            const other = describeIngress(olderIngress.ingress, parsed.namespace);
            parsed.report("CanaryIgnored", `${describeLocation(ingressRule)}: the older ${other} is its canary`);
          }
        }
      }
    }
  }

  /**
   * Returns the canary for a rule of `main`. A canary inherits most annotations from `main`. If the canary sets
   * different values for them, those values are ignored, and this method reports an event.
   */
  findForRule(main: ParsedIngress, rule: Rule): CanaryRule | undefined {
    const canary = this.#byLocation.get(`${main.namespace} ${locationKey(rule)}`);
    if (canary === undefined) return undefined;
    this.#usedRules.add(canary);
    const { annotations, report } = canary.parsed;
    const isNonInherited = (name: string) =>
      nonInheritedAnnotation.test(name) || (!canary.isSticky && affinityAnnotation.test(name));
    const ignoredAnnotations = annotations
      .names()
      .filter((name) => !isNonInherited(name) && annotations.peek(name) !== main.annotations.peek(name));
    if (ignoredAnnotations.length > 0)
      report(
        "AnnotationIgnored",
        `a canary inherits these from ${describeIngress(main.ingress, canary.parsed.namespace)}: ${ignoredAnnotations.join(", ")}`,
      );
    return canary;
  }

  /** Reports the canaries that have no main rule. Call this after the routes of all main Ingresses have been built. */
  reportUnused(): void {
    const usedIngresses = new Set([...this.#usedRules].map(({ parsed }) => parsed));
    for (const canary of this.#byLocation.values()) {
      const { parsed, ingressRule } = canary;
      if (this.#usedRules.has(canary) || (ingressRule.type === "Default" && usedIngresses.has(parsed))) continue;
      const message =
        "no main Ingress of this namespace sends this host and path to a backend, so the canary gets no requests";
      parsed.report("CanaryIgnored", `${describeLocation(ingressRule)}: ${message}`);
    }
  }
}

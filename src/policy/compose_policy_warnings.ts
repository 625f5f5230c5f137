/**
 * Records a warning event on a pod that is selected by both a generated and a user-written NetworkPolicy. Wherry
 * generates a policy for each Compose service (see generated_policies.ts). If a user's policy also selects the pod,
 * Wherry narrows the generated policy to the services in the pod's Compose networks.
 */

import { type EventOptions, EventRecorder } from "../client/events.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { matchesSelector } from "../kinds/meta/label_selector.ts";
import { isLimitsPolicy } from "../wherry_api/access/names.ts";
import { isQuarantinePolicy } from "../wherry_api/storage/quarantine.ts";
import { hasGeneratedAndUserPolicies, isGenerated } from "./generated_policies.ts";
import { type PolicyInputs, restrictsDirection } from "./policy_plan.ts";

const advice = {
  ingress: "Allow other clients, including those of published ports and Ingresses, in a policy of your own",
  egress: "Allow other destinations, including DNS, in a policy of your own",
};

export class ComposePolicyWarnings {
  readonly #events: EventRecorder;
  #reported = new Set<string>();

  constructor(options: Omit<EventOptions, "component">) {
    this.#events = new EventRecorder({ ...options, component: "network-policy" });
  }

  /** Records the warning once per pod, and again only if the set of policies that select the pod changes. */
  update(policies: PolicyInputs["policies"], pods: readonly Observed<Pod>[]): void {
    const previouslyReported = this.#reported;
    this.#reported = new Set();
    const byNamespace = Map.groupBy(
      policies.filter((policy) => !isLimitsPolicy(policy) && !isQuarantinePolicy(policy)),
      ({ metadata }) => metadata?.namespace,
    );
    for (const pod of pods) {
      const namespacePolicies = byNamespace.get(pod.metadata.namespace) ?? [];
      if (!hasGeneratedAndUserPolicies(namespacePolicies)) continue;
      for (const direction of ["ingress", "egress"] as const) {
        const selectingPolicies = namespacePolicies.filter(
          ({ spec }) =>
            restrictsDirection(spec, direction) && matchesSelector(spec?.podSelector ?? {}, pod.metadata.labels),
        );
        if (!hasGeneratedAndUserPolicies(selectingPolicies)) continue;
        const policyNames = (generated: boolean) =>
          selectingPolicies
            .flatMap((policy) => (isGenerated(policy) === generated ? [policy.metadata?.name] : []))
            .join(", ");
        const message = `the NetworkPolicy ${policyNames(false)} restricts this pod's ${direction}, so ${policyNames(true)} allows only the services of its Compose networks in this namespace. ${advice[direction]}`;
        const key = `${pod.metadata.uid} ${message}`;
        this.#reported.add(key);
        if (!previouslyReported.has(key)) this.#events.report(pod, "Warning", "ComposePolicyLimited", message);
      }
    }
  }
}

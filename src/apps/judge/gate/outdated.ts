import { checkAnnotation } from "../../../kinds/networking/check_annotation.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { type CheckedPlan, liveObject } from "../../check/dry_run.ts";

/** Lists the hosts and target ports that the plan changes only after a rollout. A candidate need not serve them. */
export function outdatedHostsAndPorts({ plan, observed }: CheckedPlan): string[] {
  return plan.steps.flatMap((step) => {
    if (step.type !== "apply" || step.exposedWorkloads === undefined) return [];
    const live = liveObject(observed, step.manifest);
    const next = step.manifest.object;
    const probeOf = (route: unknown) => fieldOf(route, "metadata", "annotations", checkAnnotation);
    const isKept = (rule: unknown) =>
      probeOf(live) === probeOf(next) && listAt(next, "spec", "rules").some((one) => equalJson(one, rule));
    const targetsOf = (service: unknown) => listAt(service, "spec", "ports").map((one) => fieldOf(one, "targetPort"));
    return [
      ...listAt(live, "spec", "rules").flatMap((rule) => (isKept(rule) ? [] : (fieldOf(rule, "host") ?? ""))),
      ...targetsOf(live).filter((port) => !targetsOf(next).includes(port)),
    ].map(String);
  });
}

import { checkAnnotation } from "../../../kinds/networking/check_annotation.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type CheckedPlan, liveObject } from "../../check/dry_run.ts";
import { ingressRulesOf, servicePortsOf } from "../../model/objects/fields.ts";

/** Lists the hosts and target ports that the plan changes only after a rollout. A candidate need not serve them. */
export function outdatedHostsAndPorts({ plan, observed }: CheckedPlan): string[] {
  return plan.steps.flatMap((step) => {
    if (step.type !== "apply" || step.exposedWorkloads === undefined) return [];
    const live = liveObject(observed, step.manifest);
    const next = step.manifest.object;
    const probeOf = (route: unknown) => fieldOf(route, "metadata", "annotations", checkAnnotation);
    const isKept = (rule: unknown) =>
      probeOf(live) === probeOf(next) && ingressRulesOf(next).some((one) => equalJson(one, rule));
    const targetsOf = (service: unknown) => servicePortsOf(service).map((one) => one.targetPort);
    return [
      ...ingressRulesOf(live).flatMap((rule) => (isKept(rule) ? [] : (rule.host ?? ""))),
      ...targetsOf(live).filter((port) => !targetsOf(next).includes(port)),
    ].map(String);
  });
}

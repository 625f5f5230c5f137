/** Converts the health of apps to findings for `wherry doctor`, `wherry status` and the web console. */

import type { ClusterApp, ClusterObjects } from "../apps.ts";
import { wherryCommand } from "../command_text.ts";
import { hasProblem } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";
import { isWithinGracePeriod } from "../pod_view.ts";
import { ingressesRoutingTo } from "../routing.ts";

export function healthFindings(
  apps: readonly ClusterApp[],
  objects: Pick<ClusterObjects, "services" | "ingresses">,
  nowMs: number,
): Finding[] {
  return [...apps.flatMap(appFindings), ...unmatchedServiceFindings(apps, objects, nowMs)];
}

/**
 * Reports apps that have enough ready pods, but are unreachable or cannot start their new version. Apps with too few
 * ready pods are left out, because the caller (alerting) has a separate check for them.
 */
export function unreachableOrStuckAppFindings(apps: readonly ClusterApp[]): Finding[] {
  return apps.flatMap((app) => {
    const { ready, wanted, reachabilityCauses, rollout } = app.status;
    if (wanted === 0 || ready < wanted) return [];
    if (reachabilityCauses.length > 0) return appFindings(app).map((finding) => ({ ...finding, id: "AppUnreachable" }));
    // A "held" rollout waits on purpose, for example because it is paused.
    return rollout === undefined || rollout.state === "held" ? [] : appFindings(app);
  });
}

/**
 * Whether the finding reports failing pods. "PodFails" reports a single pod, and "PodsFail" gives the number of failing
 * pods that are not listed individually. Both are redundant if there is a finding for the pods' app.
 */
export const isPodFinding = ({ id }: Finding) => id === "PodFails" || id === "PodsFail";

const findingsByAppState = {
  down: { id: "AppDown", severity: "high", verb: "is down", risk: "clients cannot reach the app" },
  degraded: { id: "AppDegraded", severity: "medium", verb: "is degraded", risk: "some requests or tasks may fail" },
  failed: { id: "JobFailed", severity: "medium", verb: "failed", risk: "its work was not completed" },
} as const;

function appFindings({ typeName, namespace, name, status: { state, reason } }: ClusterApp): Finding[] {
  if (!hasProblem(state)) return [];
  const { verb, ...findingFields } = findingsByAppState[state];
  return [
    {
      ...findingFields,
      about: `${namespace}/${name}`,
      finding: `${namespace}/${name} ${verb}: ${reason}`,
      command: wherryCommand(["why", `${typeName}/${name}`], namespace),
      autoFixable: false,
    },
  ];
}

/**
 * Reports externally exposed Services that select no app. Internal Services are not reported, because Helm charts often
 * leave some unused.
 */
function unmatchedServiceFindings(
  apps: readonly ClusterApp[],
  { services, ingresses }: Pick<ClusterObjects, "services" | "ingresses">,
  nowMs: number,
): Finding[] {
  const appServices = new Set(apps.flatMap((app) => app.services));
  return services.flatMap((service): Finding[] => {
    const { namespace, name, creationTimestamp } = service.metadata;
    const { selector = {}, type } = service.spec;
    if (appServices.has(service) || Object.keys(selector).length === 0 || isWithinGracePeriod(creationTimestamp, nowMs))
      return [];
    const ingressesInNamespace = ingresses.filter(({ metadata }) => metadata.namespace === namespace);
    if (
      type !== "LoadBalancer" &&
      type !== "NodePort" &&
      ingressesRoutingTo([service], ingressesInNamespace).length === 0
    )
      return [];
    return [
      {
        id: "ServiceWithoutEndpoints",
        about: `${namespace}/${name}`,
        severity: "medium",
        finding: `the Service ${namespace}/${name} is published, but no pod matches its selector`,
        risk: "requests to it fail",
        command: wherryCommand(["why", `service/${name}`], namespace),
        autoFixable: false,
      },
    ];
  });
}

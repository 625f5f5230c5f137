/** Converts the health of apps to findings for `wherry doctor`, `wherry status` and the web console. */

import { badRequestText, type DomainCheck, isFailedCheck } from "../../../wherry_api/networking/checks.ts";
import type { ClusterApp, ClusterObjects } from "../apps.ts";
import { isNewRoute, routeRemedy } from "../causes/domain_causes.ts";
import { wherryCommand, whyCommand } from "../command_text.ts";
import { hasProblem } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";
import { isWithinGracePeriod } from "../pod_view.ts";
import { ingressesRoutingTo } from "../routing.ts";
import { openPortFindings } from "./open_port_findings.ts";

export function healthFindings(
  apps: readonly ClusterApp[],
  objects: Pick<ClusterObjects, "services" | "ingresses">,
  nowMs: number,
  domainChecks: readonly DomainCheck[] = [],
): Finding[] {
  return [
    ...apps.flatMap(appFindings),
    ...apps.flatMap(badRequestFindings),
    ...apps.flatMap(openPortFindings),
    ...orphanDomainFindings(apps, domainChecks, nowMs),
    ...unmatchedServiceFindings(apps, objects, nowMs),
  ];
}

function badRequestFindings({ typeName, namespace, name, domainChecks }: ClusterApp): Finding[] {
  const text = domainChecks.map(badRequestText).find(Boolean);
  if (text === undefined) return [];
  return [
    {
      id: "DomainAnswers400",
      about: `${namespace}/${name}`,
      severity: "low",
      finding: `${namespace}/${name} may refuse its visitors: ${text}`,
      risk: "visitors of the domain may get only an error page",
      command: wherryCommand(["logs", `${typeName}/${name}`], namespace),
      autoFixable: false,
    },
  ];
}

/** Reports failing domains that lead to no app, for example because their service was renamed. */
export function orphanDomainFindings(
  apps: readonly ClusterApp[],
  checks: readonly DomainCheck[],
  nowMs: number,
): Finding[] {
  const appChecks = new Set(apps.flatMap((app) => app.domainChecks));
  const runningNamespaces = new Set(apps.filter(({ status }) => status.wanted > 0).map(({ namespace }) => namespace));
  // A first deploy creates a service only after its dependencies, such as a migration, have finished.
  const awaitsService = ({ cause, route }: DomainCheck) =>
    cause === "noPods" && isWithinGracePeriod(route.createdAt, nowMs, 300_000);
  const orphans = checks.filter(
    (check) => isFailedCheck(check) && !appChecks.has(check) && !isNewRoute(check, nowMs) && !awaitsService(check),
  );
  return [...Map.groupBy(orphans, ({ route }) => `${route.namespace}/${route.name}`)].flatMap(([about, [check]]) =>
    check === undefined
      ? []
      : {
          id: "DomainDown",
          about,
          // If nothing runs in the namespace, the app was taken down on purpose, as by `compose down`.
          severity: runningNamespaces.has(check.route.namespace) ? "high" : "low",
          finding: `${about}: ${check.reason}`,
          risk: "visitors of the domain get an error",
          command: routeRemedy(check).command,
          autoFixable: false,
        },
  );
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

type FindingTemplate = Pick<Finding, "id" | "cause" | "severity" | "risk"> & { readonly verb: string };

const requestsFail: FindingTemplate = {
  id: "AppDegraded",
  cause: "RequestsFail",
  severity: "medium",
  verb: "gives visitors errors",
  risk: "a part of the app does not work, although its check passes",
};

export function appFindings({ typeName, namespace, name, ownStatus, metadata }: ClusterApp): Finding[] {
  const { state, reason, cause, reachabilityCauses } = ownStatus;
  if (!hasProblem(state)) return [];
  // The app is only suspected of having lost this domain, which has a finding of its own.
  if (state === "degraded" && cause?.id === "ServiceMissing") return [];
  const findingOf = ({ verb, ...fields }: FindingTemplate, text = ""): Finding => ({
    ...fields,
    about: `${namespace}/${name}`,
    finding: `${namespace}/${name} ${verb}: ${text}`,
    command: whyCommand(`${typeName}/${name}`, namespace, { metadata }),
    autoFixable: false,
  });
  // It is a finding of its own, so that it raises an alert even if the app is already degraded.
  const errors = state === "degraded" ? reachabilityCauses.find(({ id }) => id === "RequestsFail") : undefined;
  return [
    ...(errors && errors === cause ? [] : [findingOf(findingsByAppState[state], reason)]),
    ...(errors ? [findingOf(requestsFail, errors.summary)] : []),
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

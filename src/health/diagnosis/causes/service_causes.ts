import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { imagePortsOf } from "../../../wherry_api/deploy/image_ports.ts";
import { type PortCheck, portProblemText } from "../../../wherry_api/networking/checks.ts";
import { portsAvailableCondition } from "../../../wherry_api/networking/held_ports.ts";
import { closedInAll, hasStartedWithin, listenRemedy, outageStartMs, portGraceMs } from "../closed_ports.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import { isReady, isSucceededOrDeleting, isWithinGracePeriod } from "../pod_view.ts";
import type { ReachabilityInput, ReachabilityProblem } from "../reachability.ts";
import { expectedPorts, ingressesRoutingTo, isRouted, serviceSelects } from "../routing.ts";
import { stoppedListeningRemedy } from "./stopped_listening.ts";

/**
 * Explains why running pods cannot be reached through their Services. The app counts as down if an Ingress routes to
 * the broken Service or port, or if no Service port works. Otherwise it counts as degraded, for example if only a
 * metrics port is closed.
 */
export function serviceProblems(input: ReachabilityInput): ReachabilityProblem[] {
  const { services, ingresses = [], nowMs } = input;
  const checks = services.map((service) => {
    const [selectorCause] = selectorCauses(input, service);
    const portProblems = selectorCause === undefined ? targetPortProblems(input, service) : [];
    return { service, selectorCause, portProblems };
  });
  const closedPorts = new Set(checks.flatMap(({ portProblems }) => portProblems.map(({ closed }) => closed?.port)));
  const hasWorkingPort = checks.some(({ service, selectorCause, portProblems }) => {
    if (selectorCause !== undefined) return false;
    const expectedCount = expectedPorts(service, ingresses).length;
    if (expectedCount > 0) return portProblems.length < expectedCount;
    // A Compose service's internal Service lists the ports that its other Service publishes.
    const { ports = [] } = service.spec;
    return ports.length === 0 || ports.some(({ port }) => !closedPorts.has(port));
  });
  const impactOf = (isIngressBackend: boolean) => (isIngressBackend || !hasWorkingPort ? "down" : "degraded");
  return checks.flatMap(({ service, selectorCause, portProblems }): ReachabilityProblem[] => [
    ...(selectorCause === undefined
      ? []
      : [{ cause: selectorCause, impact: impactOf(ingressesRoutingTo([service], ingresses).length > 0) } as const]),
    ...portProblems.map(({ cause, port, closed }): ReachabilityProblem => {
      const sinceMs = outageStartMs(input.pods, [closed?.lapse]);
      // A container without a readiness probe is reported as ready before its process listens.
      const isStarting = closed && sinceMs === undefined && hasStartedWithin(input.pods, portGraceMs(closed), nowMs);
      return {
        cause: closed && sinceMs !== undefined ? { ...cause, sinceMs, remedy: stoppedListeningRemedy(closed) } : cause,
        closedPort: closed?.port,
        impact: isStarting ? "starting" : impactOf(isRouted(service, port, ingresses)),
      };
    }),
    ...missingAddressProblems(input, service),
    ...portConflictProblems(input, service),
  ]);
}

const hasAddress = ({ status }: Observed<Service>) => (status?.loadBalancer?.ingress ?? []).length > 0;

/** Reports a LoadBalancer Service that has no address. */
function missingAddressProblems(
  { nowMs, pods, services, ingresses = [], terms }: ReachabilityInput,
  service: Observed<Service>,
): ReachabilityProblem[] {
  if (service.spec.type !== "LoadBalancer" || hasAddress(service)) return [];
  const { name, namespace, creationTimestamp } = service.metadata;
  const unassignedCondition = service.status?.conditions?.find(
    (one) => one.type === "AddressAssigned" && one.status === "False",
  );
  // NoNode means that no node can serve the Service. With externalTrafficPolicy Local, that happens whenever no pod is
  // ready. Report nothing in that case, because the unready pods are the real problem.
  if (unassignedCondition?.reason === "NoNode" && !pods.some(isReady)) return [];
  const isOnlyEntryPoint = ingresses.length === 0 && !services.some(hasAddress);
  const isNew = isWithinGracePeriod(creationTimestamp, nowMs);
  const ports = (service.spec.ports ?? []).map(({ port }) => port).join(", ");
  return [
    {
      impact:
        unassignedCondition === undefined ? (isNew ? "starting" : "degraded") : isOnlyEntryPoint ? "down" : "degraded",
      cause: {
        id: "PortPending",
        summary: `the ${terms.service} ${name} is not published on port ${ports}: ${unassignedCondition?.message ?? "it has no external address"}`,
        remedy:
          unassignedCondition?.reason === "PortTaken"
            ? {
                text: "Free the port, or choose another one",
                command: wherryCommand(["edit", "service", name], namespace),
              }
            : {
                text: `Check the ${terms.service}'s events`,
                command: wherryCommand(["describe", "service", name], namespace),
              },
      },
    },
  ];
}

/**
 * Reports a Service port that cannot be published because it is already in use. This applies to node ports, ports on an
 * external IP, and new ports of a LoadBalancer Service that already has an address.
 */
function portConflictProblems({ terms }: ReachabilityInput, service: Observed<Service>): ReachabilityProblem[] {
  const { name, namespace } = service.metadata;
  const conflict = service.status?.conditions?.find(
    ({ type, reason }) => type === portsAvailableCondition || (reason === "PortTaken" && hasAddress(service)),
  );
  if (conflict === undefined) return [];
  const cause: Cause = {
    id: "PortPending",
    summary: `the ${terms.service} ${name} is not published on all of its ports`,
    evidence: conflict.message,
    remedy: {
      text: "Free the port, or choose another one",
      command: wherryCommand(["edit", "service", name], namespace),
    },
  };
  return [{ impact: "degraded", cause }];
}

const formatLabels = (labels: Readonly<Record<string, string>>) =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(",");

function selectorCauses({ pods, workload }: ReachabilityInput, service: Observed<Service>): Cause[] {
  const { selector } = service.spec;
  if (selector === undefined || Object.keys(selector).length === 0) return [];
  const { name, namespace } = service.metadata;
  if (pods.some(({ metadata }) => serviceSelects(service, metadata.labels))) return [];
  const templateLabels = workload?.labels;
  if (templateLabels !== undefined && serviceSelects(service, templateLabels)) return [];
  const nulledSelector = Object.fromEntries(Object.keys(selector).map((key) => [key, null]));
  return [
    {
      id: "NoEndpoints",
      summary: `the Service ${name} has no endpoints: no pod matches its selector ${formatLabels(selector)}`,
      evidence:
        templateLabels === undefined
          ? undefined
          : `the pods of ${workload?.name} have the labels ${formatLabels(templateLabels)}`,
      remedy:
        templateLabels === undefined
          ? { text: "List the pods' labels", command: wherryCommand(["get", "pods", "--show-labels"], namespace) }
          : {
              text: `Change the selector to match the pods of ${workload?.name}`,
              command: wherryCommand(
                [
                  "patch",
                  "service",
                  name,
                  "-p",
                  JSON.stringify({ spec: { selector: { ...nulledSelector, ...templateLabels } } }),
                ],
                namespace,
              ),
            },
    },
  ];
}

function targetPortProblems(
  { pods, portChecks, ingresses = [], terms }: ReachabilityInput,
  service: Observed<Service>,
) {
  const { name, namespace } = service.metadata;
  const backends = pods.filter(
    (pod) => serviceSelects(service, pod.metadata.labels) && isReady(pod) && !isSucceededOrDeleting(pod),
  );
  if (backends.length === 0) return [];
  const declaredPorts = [
    ...backends
      .flatMap(({ spec }) => [...spec.containers, ...(spec.initContainers ?? [])])
      .flatMap(({ ports = [] }) => ports),
    ...backends.flatMap(imagePortsOf),
  ];
  return expectedPorts(service, ingresses).flatMap((port) => {
    const targetPort = port.targetPort ?? port.port;
    const portNumber =
      typeof targetPort === "string" ? declaredPorts.find((one) => one.name === targetPort)?.containerPort : targetPort;
    const closed = (port.protocol ?? "TCP") === "TCP" ? closedInAll(backends, portNumber, portChecks) : undefined;
    if (portNumber !== undefined && closed === undefined) return [];
    const declaredNumbers = declaredPorts.map(({ containerPort }) => containerPort);
    const candidates =
      closed?.listening.filter(({ address }) => !isLoopback(address)).map((socket) => socket.port) ?? declaredNumbers;
    const suggestedPort = candidates.find((one) => declaredNumbers.includes(one)) ?? candidates[0];
    const path = `/spec/ports/${service.spec.ports?.indexOf(port)}/targetPort`;
    const patch = [{ op: "add", path, value: suggestedPort }];
    const cause: Cause = {
      id: "WrongPort",
      summary:
        closed === undefined
          ? `the ${terms.service} ${name} targets the port named ${targetPort}, but its ${terms.pod}s have no port with that name`
          : closed.result === "loopback"
            ? `the ${terms.service} ${name} does not reach its ${terms.pod}s: ${portProblemText(closed)}`
            : `the ${terms.service} ${name} targets port ${portNumber}, but its ${terms.pod}s do not listen on that port${otherPortsText(closed)}`,
      remedy:
        closed?.result === "loopback"
          ? listenRemedy(closed)
          : suggestedPort === undefined
            ? {
                text: "Set targetPort to the port that the app listens on",
                command: wherryCommand(["edit", "service", name], namespace),
              }
            : {
                text: `The pods listen on ${suggestedPort}. Set targetPort to ${suggestedPort}`,
                command: wherryCommand(
                  ["patch", "service", name, "--type=json", "-p", JSON.stringify(patch)],
                  namespace,
                ),
              },
    };
    return [{ cause, port, closed }];
  });
}

const isLoopback = (address: string) => address.startsWith("127.") || address === "::1";

function otherPortsText({ listening }: PortCheck): string {
  const ports = [...new Set(listening.map(({ port }) => port))].sort((a, b) => a - b);
  return ports.length === 0 ? "" : `, only on ${ports.join(", ")}`;
}

import { type ControllerOptions, runController } from "../../client/controller.ts";
import { rfc3339 } from "../../env/clock.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type ServiceStatus, serviceKind } from "../../kinds/core/service.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { isConflict } from "../../kinds/meta/status_error.ts";
import {
  formatHeldPorts,
  isKubernetesService,
  portsAvailableCondition,
  portsHeldCondition,
} from "../../wherry_api/networking/held_ports.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { ErrorCollector } from "../error_collector.ts";
import type { HttpPorts } from "../ingress/http_ports.ts";
import { jsonEqual } from "../json_equal.ts";
import type { ObservedPod } from "../pod_state.ts";
import { usesHostAddress } from "./load_balancer_plan.ts";
import type { AddressPool } from "./load_balancer_pool.ts";
import { watchLoadBalancers } from "./load_balancer_watch.ts";
import { loadBalancerIpsOf } from "./port_owners.ts";
import { planPorts, type ServicePlan } from "./port_plan.ts";

export interface LoadBalancerOptions {
  /** The addresses to assign to Services. Without a pool, Services get the nodes' addresses. */
  readonly pool?: AddressPool | undefined;
  /** The TCP ports on which every server listens. */
  readonly serverPorts: readonly number[];
  /** Returns "HOST:PORT" of every Raft peer: the servers, and the witnesses that only vote. */
  readonly peerAddresses?: () => readonly string[];
  /**
   * True if another controller assigns the addresses. This controller then only records which ports each Service holds.
   */
  readonly isAddressAssignmentDisabled?: boolean;
}

interface LoadBalancerContext extends ControlContext {
  readonly loadBalancer: LoadBalancerOptions;
  /** Absent if nodes do not serve Ingresses. */
  readonly httpPorts?: HttpPorts | undefined;
}

/** A Service has this condition, set to False, while it has no address or lacks the address that it requested. */
const addressAssignedCondition = "AddressAssigned";

const managedConditionTypes = [addressAssignedCondition, portsHeldCondition, portsAvailableCondition];
/** The maximum number of conflicts to list in a message, because a Service can have thousands of ports. */
const maxReportedConflicts = 3;
/**
 * How often to check whether a Service's external IP conflicts with a Raft peer's address. This needs polling, because
 * no watch event reports changes to the peers.
 */
const peerCheckMs = 30_000;

function conflictMessage({ conflicts }: ServicePlan): string | undefined {
  if (conflicts.length === 0) return undefined;
  return `Not forwarded: ${conflicts.slice(0, maxReportedConflicts).join("; ")}. Choose another port or address`;
}

/** The desired status of the Service, or undefined if the status is up to date. */
function desiredStatus(plan: ServicePlan, nowMs: number): ServiceStatus | undefined {
  const { service, addresses, problem, heldPorts } = plan;
  const { status, metadata } = service;
  const conflict = conflictMessage(plan);
  // The PortsHeld condition lists the ports whose traffic the nodes may forward to this Service. A load balancer with
  // addresses gets the condition even if it holds no ports, because an empty list tells the nodes to forward nothing.
  const needsPortsHeldCondition = heldPorts.size > 0 || addresses.length > 0 || isKubernetesService(service);
  const desired = [
    ...(problem ? [{ type: addressAssignedCondition, status: "False", ...problem }] : []),
    ...(conflict ? [{ type: portsAvailableCondition, status: "False", reason: "PortTaken", message: conflict }] : []),
    ...(needsPortsHeldCondition
      ? [{ type: portsHeldCondition, status: "True", reason: "Held", message: formatHeldPorts(heldPorts) }]
      : []),
  ];
  const current = (status.conditions ?? []).filter(({ type }) => managedConditionTypes.includes(type));
  const comparisonKeys = (conditions: readonly { readonly reason?: string; readonly message?: string }[]) =>
    conditions.map(({ reason, message = "" }) => `${reason} ${message}`).sort();
  const areAddressesCurrent = jsonEqual(loadBalancerIpsOf(service), addresses);
  if (areAddressesCurrent && jsonEqual(comparisonKeys(current), comparisonKeys(desired))) return undefined;
  const newStatus = mutableCopy(status);
  if (!areAddressesCurrent)
    newStatus.loadBalancer = addresses.length === 0 ? {} : { ingress: addresses.map((ip) => ({ ip, ipMode: "VIP" })) };
  newStatus.conditions = [
    ...(newStatus.conditions ?? []).filter(({ type }) => !managedConditionTypes.includes(type)),
    ...desired.map((condition) => ({
      ...condition,
      observedGeneration: metadata.generation,
      lastTransitionTime: current.find(({ type }) => type === condition.type)?.lastTransitionTime ?? rfc3339(nowMs),
    })),
  ];
  if (newStatus.conditions.length === 0) delete newStatus.conditions;
  return newStatus;
}

/**
 * Gives LoadBalancer Services their addresses, and records which ports each Service holds. Only one Service can hold a
 * port. The decisions are in port_plan.ts.
 */
export function runLoadBalancerController(context: LoadBalancerContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock, loadBalancer, httpPorts } = context;
  const { services, nodes, endpointNodes, synced, queue, enqueue } = watchLoadBalancers(context);
  const pods = informers.of(podKind);
  const events = eventRecorder(context, "load-balancer");
  const namespaces = informers.of(namespaceKind);
  namespaces.on({ add: enqueue, update: () => {}, delete: enqueue });
  httpPorts?.onChange(enqueue);
  const enqueueIfHostPod = (pod: ObservedPod) => usesHostAddress(pod) && enqueue();
  pods.on({ add: enqueueIfHostPod, update: enqueueIfHostPod, delete: enqueueIfHostPod });

  const reportEvents = (plan: ServicePlan) => {
    const { service, addresses, problem } = plan;
    const isNew = (message: string) => !service.status.conditions?.some((condition) => condition.message === message);
    const newAddresses = addresses.filter((address) => !loadBalancerIpsOf(service).includes(address));
    const conflict = conflictMessage(plan);
    if (conflict !== undefined && isNew(conflict)) events.report(service, "Warning", "PortConflict", conflict);
    if (problem !== undefined)
      events.report(service, "Warning", "AllocationFailed", `Failed to allocate an address: ${problem.message}`);
    else if (newAddresses.length > 0)
      events.report(service, "Normal", "IPAllocated", `Assigned IP ${JSON.stringify(newAddresses)}`);
  };

  const reconcile: ControllerOptions["reconcile"] = async () => {
    const plans = planPorts({
      services: services.list(),
      nodes: nodes.list(),
      hostPods: pods.list().filter(usesHostAddress),
      nodesWithEndpoints: endpointNodes.nodesOf,
      ...loadBalancer,
      peerAddresses: loadBalancer.peerAddresses?.() ?? [],
      hasNamespace: (name) => namespaces.get(undefined, name) !== undefined,
      assignsAddresses: !loadBalancer.isAddressAssignmentDisabled,
      httpPorts: httpPorts?.inUse ?? [],
    });
    const failures = new ErrorCollector();
    let isCacheStale = false;
    for (const plan of plans) {
      const status = desiredStatus(plan, clock.now());
      // The Service default/kubernetes acts as a marker: once it has a PortsHeld condition, the nodes assume that the
      // conditions of all other Services have been written. It therefore comes last in `plans`, and is skipped if an
      // earlier write failed.
      if (status === undefined || (isKubernetesService(plan.service) && (isCacheStale || !failures.isEmpty))) continue;
      await failures.attempt(async () => {
        try {
          await client.updateStatus(serviceKind, { ...mutableCopy(plan.service), status });
          reportEvents(plan);
        } catch (error) {
          if (!isConflict(error)) throw error;
          // The cache is stale. The pending watch event triggers another reconcile.
          isCacheStale = true;
        }
      });
    }
    failures.throwFirst();
    return plans.some(({ service }) => service.spec.externalIPs?.length) ? { requeueAfterMs: peerCheckMs } : undefined;
  };

  const prerequisites = [...synced, pods.synced, namespaces.synced, ...(httpPorts ? [httpPorts.initialized] : [])];
  return runController({ ...context, name: "load-balancer", queue, synced: prerequisites, reconcile }, signal);
}

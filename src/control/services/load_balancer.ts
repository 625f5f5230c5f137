import { type ControllerOptions, runController } from "../../client/controller.ts";
import { rfc3339 } from "../../env/clock.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type ServiceStatus, serviceKind } from "../../kinds/core/service.ts";
import { editable } from "../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import type { HttpPorts } from "../ingress/http_ports.ts";
import type { ObservedPod } from "../pod_state.ts";
import { same } from "../same.ts";
import { addressesOf, isOurs, planAddresses, portsOf, usesHostAddress, type Verdict } from "./load_balancer_plan.ts";
import type { AddressPool } from "./load_balancer_pool.ts";
import { watchLoadBalancers } from "./load_balancer_watch.ts";
import type { ObservedService } from "./service_pods.ts";

export interface LoadBalancerOptions {
  /** Without a pool, Services get the nodes' addresses. */
  readonly pool?: AddressPool | undefined;
  /** TCP, where every server listens itself. */
  readonly serverPorts: readonly number[];
}

interface LoadBalancerContext extends ControlContext {
  readonly loadBalancer: LoadBalancerOptions;
  /** Absent: nodes serve no Ingresses. */
  readonly httpPorts?: HttpPorts | undefined;
}

/** In a Service's status for as long as its address is not as it should be. */
const conditionType = "AddressAssigned";

/** The status that the Service is to have; undefined: it has it. */
function wantedStatus({ service, addresses, problem }: Verdict, nowMs: number): ServiceStatus | undefined {
  const { status, metadata } = service;
  const others = (status.conditions ?? []).filter(({ type }) => type !== conditionType);
  const before = status.conditions?.find(({ type }) => type === conditionType);
  const isTold = problem !== undefined && before?.reason === problem.reason && before.message === problem.message;
  const told = problem && {
    type: conditionType,
    status: "False",
    ...problem,
    observedGeneration: metadata.generation,
    lastTransitionTime: before?.lastTransitionTime ?? rfc3339(nowMs),
  };
  const hasThem = same(addressesOf(service), addresses);
  if (hasThem && (isTold || (before === undefined && told === undefined))) return undefined;
  const copy = editable(status);
  if (!hasThem)
    copy.loadBalancer = addresses.length === 0 ? {} : { ingress: addresses.map((ip) => ({ ip, ipMode: "VIP" })) };
  copy.conditions = editable([...others, ...(told ? [told] : [])]);
  if (copy.conditions.length === 0) delete copy.conditions;
  return copy;
}

/**
 * Gives Services of type LoadBalancer their addresses: load_balancer_plan.ts says which. Services of other classes are other controllers'.
 */
export function runLoadBalancerController(context: LoadBalancerContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock, loadBalancer, httpPorts } = context;
  const { services, nodes, endpointNodes, synced, queue, look } = watchLoadBalancers(context);
  const pods = informers.of(podKind);
  const events = eventRecorder(context, "load-balancer");
  httpPorts?.onChange(look);
  const lookIfReached = (pod: ObservedPod) => usesHostAddress(pod) && look();
  pods.on({ add: lookIfReached, update: lookIfReached, delete: lookIfReached });

  const tell = ({ service, addresses, problem }: Verdict) => {
    const given = addresses.filter((address) => !addressesOf(service).includes(address));
    if (problem !== undefined)
      events.report(service, "Warning", "AllocationFailed", `Failed to allocate an address: ${problem.message}`);
    else if (given.length > 0) events.report(service, "Normal", "IPAllocated", `Assigned IP ${JSON.stringify(given)}`);
  };

  const grantedPorts = new Map<string, readonly string[]>();
  const grant = ({ service, addresses }: Verdict) => {
    if (addresses.length > 0) grantedPorts.set(service.metadata.uid, portsOf(service));
  };

  const reconcile: ControllerOptions["reconcile"] = async () => {
    const all = services.list();
    const uids = new Set(all.filter(isOurs).map(({ metadata }) => metadata.uid));
    for (const uid of grantedPorts.keys()) if (!uids.has(uid)) grantedPorts.delete(uid);
    if (!all.some((service) => isOurs(service) || hasCondition(service))) return;
    const verdicts = planAddresses({
      services: all,
      nodes: nodes.list(),
      hostPods: pods.list().filter(usesHostAddress),
      nodesWithEndpoints: endpointNodes.of,
      ...loadBalancer,
      grantedPorts,
      httpPorts: httpPorts?.inUse ?? [],
    });
    // What is said of an address goes with the type.
    const others = all.filter((service) => !isOurs(service) && hasCondition(service));
    for (const service of others) verdicts.push({ service, addresses: addressesOf(service) });
    for (const verdict of verdicts) {
      const status = wantedStatus(verdict, clock.now());
      if (status === undefined) {
        grant(verdict);
        continue;
      }
      const copy = editable(verdict.service);
      copy.status = status;
      try {
        await client.updateStatus(serviceKind, copy);
        grant(verdict);
        tell(verdict);
      } catch (error) {
        // The cache is behind: its event will call again.
        if (!isNotFound(error) && !isConflict(error)) throw error;
      }
    }
  };

  const known = [...synced, pods.synced, ...(httpPorts ? [httpPorts.known] : [])];
  return runController({ ...context, name: "load-balancer", queue, synced: known, reconcile }, signal);
}

const hasCondition = ({ status }: ObservedService) => status.conditions?.some(({ type }) => type === conditionType);

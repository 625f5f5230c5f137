import { type ControllerOptions, runController } from "../../client/controller.ts";
import { Informer } from "../../client/informer.ts";
import { rfc3339Micro } from "../../env/clock.ts";
import { type Lease, leaseKind } from "../../kinds/coordination/lease.ts";
import type { Node } from "../../kinds/core/node.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isAlreadyExists, isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import { isStrictSubnet, parseCidr } from "../../lib/ip.ts";
import {
  type AddressLease,
  addressLabel,
  addressLeaseNamespace,
  addressLeaseOf,
  setAddressLease,
} from "../../wherry_api/networking/address_lease.ts";
import { hostReportOf } from "../../wherry_api/node/host_report.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { isManagedLoadBalancer } from "./load_balancer_plan.ts";
import type { AddressPool } from "./load_balancer_pool.ts";
import { watchLoadBalancers } from "./load_balancer_watch.ts";
import { loadBalancerIpsOf } from "./port_owners.ts";

export interface AddressLeasesView {
  /** The addresses assigned to Services, each with the nodes that may announce it; undefined means any node. */
  readonly addresses: ReadonlyMap<string, ReadonlySet<string> | undefined>;
  /** The live nodes, sorted by name. `networks` is undefined until a node has reported its networks. */
  readonly nodes: readonly { readonly name: string; readonly networks: readonly string[] | undefined }[];
  /** The current assignments, as read from the existing Leases. */
  readonly currentLeases: readonly AddressLease[];
}

/**
 * Chooses a holder (the node that announces the address) and a standby node for each load balancer address. The current
 * holder is preferred while it is eligible, then the current standby, then the node with the fewest addresses. If there
 * are no live nodes, no lease is returned. If an address's Services have no pods on any node, the address is still
 * announced, so that connections are refused instead of timing out.
 */
export function planAddressLeases({ addresses, nodes, currentLeases }: AddressLeasesView): AddressLease[] {
  const currentByAddress = new Map(currentLeases.map((assignment) => [assignment.address, assignment]));
  const addressCountByNode = new Map<string, number>();
  const assignments: AddressLease[] = [];
  for (const address of [...addresses.keys()].sort()) {
    const allowedNodes = addresses.get(address);
    const onNetwork = nodes.filter(
      ({ networks }) => networks?.some((network) => isInNetwork(address, network)) ?? true,
    );
    // An address outside every node's networks is assumed to be routed, so any node can hold it.
    const reachable = (onNetwork.length > 0 ? onNetwork : nodes).map(({ name }) => name);
    const withEndpoints = reachable.filter((node) => allowedNodes?.has(node) ?? true);
    const eligible = withEndpoints.length > 0 ? withEndpoints : reachable;
    const choose = (candidates: readonly string[], ...preferred: (string | undefined)[]) =>
      preferred.find((node) => node !== undefined && candidates.includes(node)) ??
      [...candidates].sort(
        (a, b) => (addressCountByNode.get(a) ?? 0) - (addressCountByNode.get(b) ?? 0) || (a < b ? -1 : 1),
      )[0];
    const old = currentByAddress.get(address);
    const holder = choose(eligible, old?.holder, old?.standby);
    if (holder === undefined) continue;
    addressCountByNode.set(holder, (addressCountByNode.get(holder) ?? 0) + 1);
    const candidates = eligible.filter((node) => node !== holder);
    assignments.push({ address, holder, standby: choose(candidates, old?.standby) });
  }
  return assignments;
}

function isInNetwork(address: string, cidr: string): boolean {
  const host = parseCidr(`${address}/32`);
  const network = parseCidr(cidr);
  return host !== undefined && network !== undefined && isStrictSubnet(host, network);
}

const livenessPollMs = 500;
/**
 * How long a node may be unreachable before its addresses are reassigned. The period is long enough for a server
 * restart. It does not delay failover, because the standby node starts announcing an address without waiting for this
 * controller.
 */
const nodeGracePeriodMs = 2000;

/** Maintains the Leases that record which node announces each pool address. */
export async function runAddressLeases(
  context: ControlContext & {
    /** The load balancer address pool. Without a pool, any leftover Leases are deleted. */
    readonly pool: AddressPool | undefined;
    /**
     * Whether the leader is connected to the Wherry server on the named node. Returns undefined if the node is not a
     * server (control plane) node. The node's Ready condition is then used instead.
     */
    readonly isServerReachable?: ((nodeName: string) => boolean | undefined) | undefined;
  },
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, pool, isServerReachable = () => undefined } = context;
  const { services, nodes, endpointNodes, synced, queue, enqueue } = watchLoadBalancers(context);
  const leases = new Informer(leaseKind, {
    ...context,
    select: { namespace: addressLeaseNamespace, labelSelector: addressLabel },
  });
  const events = eventRecorder(context, "load-balancer");
  leases.on({ add: enqueue, update: enqueue, delete: enqueue });

  const lastSeenMs = new Map<string, number>();
  const isAlive = (node: Observed<Node>): boolean => {
    const { name } = node.metadata;
    const nowMs = clock.monotonicMs();
    if (isServerReachable(name) ?? isNodeReady(node)) lastSeenMs.set(name, nowMs);
    // A new leader has not heard from every node yet, so each node starts with a full grace period.
    else if (!lastSeenMs.has(name)) lastSeenMs.set(name, nowMs);
    return nowMs - (lastSeenMs.get(name) ?? 0) < nodeGracePeriodMs;
  };

  /**
   * Maps each pool address to the nodes that may announce it. If Services share an address, a node must be eligible for
   * all of them.
   */
  const allowedNodesByAddress = () => {
    const found = new Map<string, ReadonlySet<string> | undefined>();
    for (const service of services.list())
      for (const address of isManagedLoadBalancer(service) ? loadBalancerIpsOf(service) : []) {
        if (!pool?.has(address)) continue;
        const withEndpoints =
          service.spec.externalTrafficPolicy === "Local" ? endpointNodes.nodesOf(service) : undefined;
        const allowedSoFar = found.get(address);
        found.set(
          address,
          withEndpoints && allowedSoFar
            ? new Set([...withEndpoints].filter((node) => allowedSoFar.has(node)))
            : (withEndpoints ?? allowedSoFar),
        );
      }
    return found;
  };

  const reconcile: ControllerOptions["reconcile"] = async () => {
    const existingLeases = leases.list();
    const allowedNodesByPoolAddress = allowedNodesByAddress();
    if (allowedNodesByPoolAddress.size === 0 && existingLeases.length === 0) return undefined;
    const liveNodes = nodes.list().filter(isAlive);
    const assignments = planAddressLeases({
      addresses: allowedNodesByPoolAddress,
      nodes: liveNodes
        .map((node) => ({ name: node.metadata.name, networks: hostReportOf(node)?.networks }))
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
      currentLeases: existingLeases.flatMap((lease) => addressLeaseOf(lease) ?? []),
    });
    for (const assignment of assignments) {
      const lease = existingLeases.find(({ metadata }) => metadata.labels?.[addressLabel] === assignment.address);
      const before = lease && addressLeaseOf(lease);
      if (lease !== undefined && jsonEqual(before, assignment)) continue;
      const copy: Lease = lease === undefined ? {} : mutableCopy(lease);
      setAddressLease(copy, assignment);
      if (before?.holder !== assignment.holder) {
        const leaseTransitions = (lease?.spec.leaseTransitions ?? -1) + 1;
        copy.spec = { ...copy.spec, acquireTime: rfc3339Micro(clock.now()), leaseTransitions };
      }
      await ignoreStaleCacheErrors(
        lease === undefined ? client.create(leaseKind, copy) : client.update(leaseKind, copy),
      );
      if (before?.holder === assignment.holder) continue;
      const servicesWithAddress = services
        .list()
        .filter((service) => isManagedLoadBalancer(service) && loadBalancerIpsOf(service).includes(assignment.address));
      for (const service of servicesWithAddress)
        events.report(
          service,
          "Normal",
          "nodeAssigned",
          `announcing ${assignment.address} from node "${assignment.holder}"`,
        );
    }
    for (const { metadata } of existingLeases)
      if (!allowedNodesByPoolAddress.has(metadata.labels?.[addressLabel] ?? ""))
        await ignoreStaleCacheErrors(client.delete(leaseKind, metadata, { preconditions: { uid: metadata.uid } }));
    return nodes.list().length > 1 ? { requeueAfterMs: livenessPollMs } : undefined;
  };

  const controller = { ...context, name: "address-posts", queue, synced: [...synced, leases.synced], reconcile };
  await Promise.all([leases.run(signal), runController(controller, signal)]);
}

/**
 * Ignores errors caused by a stale cache. No retry is needed, because the watch event that updates the cache triggers
 * another reconcile.
 */
async function ignoreStaleCacheErrors(write: Promise<unknown>): Promise<void> {
  try {
    await write;
  } catch (error) {
    if (!isAlreadyExists(error) && !isConflict(error) && !isNotFound(error)) throw error;
  }
}

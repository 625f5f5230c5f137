/** Maps the IP addresses in the nodes' traffic reports to workloads and Services. Performs no I/O. */
import { isSucceededOrDeleting } from "../../health/diagnosis/pod_view.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { NodeTraffic, TrafficFlow, TrafficPeer } from "../../wherry_api/metrics/traffic_report.ts";

interface ControllerObject {
  readonly metadata: DeepReadonly<ObjectMeta>;
}

export interface TrafficObjects {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  /** The ReplicaSets and Jobs, which link a pod to its top-level workload, such as a Deployment or CronJob. */
  readonly controllers: readonly ControllerObject[];
}

type NamedPeer = Extract<TrafficPeer, { readonly name: string }>;
type ConnectionStats = NodeTraffic["calls"][number];

/**
 * Returns the flows, busiest first. If `isVisible` is false for a peer's namespace, the peer is replaced with `{ kind:
 * "hidden" }`. A flow is omitted unless at least one end is a visible workload or Service.
 */
export function resolveTrafficFlows(
  reports: readonly NodeTraffic[],
  objects: TrafficObjects,
  isVisible: (namespace: string) => boolean,
): TrafficFlow[] {
  const index = new WorkloadIndex(objects);
  const flowsByPeers = new Map<string, TrafficFlow>();
  const redact = (peer: TrafficPeer): TrafficPeer =>
    "name" in peer && !isVisible(peer.namespace) ? { kind: "hidden" } : peer;
  const add = (peers: Pick<TrafficFlow, "from" | "to">, counts: Omit<TrafficFlow, "from" | "to">) => {
    const from = redact(peers.from);
    const to = redact(peers.to);
    if (!("name" in from || "name" in to)) return;
    const key = JSON.stringify([from, to]);
    const existingFlow = flowsByPeers.get(key);
    const totalRequestRate = (existingFlow?.requestsPerSecond ?? 0) + (counts.requestsPerSecond ?? 0);
    flowsByPeers.set(key, {
      from,
      to,
      connections: (existingFlow?.connections ?? 0) + counts.connections,
      bytesPerSecond: (existingFlow?.bytesPerSecond ?? 0) + counts.bytesPerSecond,
      ...(totalRequestRate === 0 ? {} : { requestsPerSecond: totalRequestRate }),
    });
  };
  // A report covers `seconds` seconds. `calls` lists the connections, and `requests` counts the HTTP requests from
  // outside to each Service.
  for (const { seconds, calls, requests } of reports) {
    const rate = (count: number) => (seconds === 0 ? 0 : count / seconds);
    for (const call of calls) {
      const from: TrafficPeer | undefined =
        call.from === "outside" || call.from === "node" ? { kind: call.from } : index.workloadAt(call.from);
      const to = index.targetOf(call);
      if (from !== undefined && to !== undefined)
        add({ from, to }, { connections: call.connections, bytesPerSecond: rate(call.bytes) });
    }
    for (const { namespace, service, requests: count, bytes } of requests) {
      const counts = { connections: 0, bytesPerSecond: rate(bytes), requestsPerSecond: rate(count) };
      add({ from: { kind: "outside" }, to: index.workloadBehind(namespace, service) }, counts);
    }
  }
  return [...flowsByPeers.values()].sort(
    (a, b) => b.bytesPerSecond - a.bytesPerSecond || b.connections - a.connections,
  );
}

/** Whether this is the cluster's DNS Service. Its traffic is omitted, because every pod uses it. */
const isDnsService = ({ metadata }: Observed<Service>) =>
  metadata.namespace === "kube-system" && metadata.name === "kube-dns";

class WorkloadIndex {
  readonly #workloadsByPodIp = new Map<string, NamedPeer>();
  readonly #servicesByIp = new Map<string, Observed<Service>>();
  readonly #objects: TrafficObjects;
  readonly #workloadsByControllerUid: ReadonlyMap<string, NamedPeer>;

  constructor(objects: TrafficObjects) {
    this.#objects = objects;
    this.#workloadsByControllerUid = new Map(
      objects.controllers.flatMap(({ metadata }) => {
        const owner = ownerOf(metadata);
        return owner === undefined ? [] : [[metadata.uid ?? "", owner] as const];
      }),
    );
    for (const pod of objects.pods)
      if (pod.status.podIP && pod.spec.hostNetwork !== true && !isSucceededOrDeleting(pod))
        this.#workloadsByPodIp.set(pod.status.podIP, this.#workloadOf(pod));
    for (const service of objects.services)
      for (const address of [
        service.spec.clusterIP,
        ...(service.status.loadBalancer?.ingress ?? []).map(({ ip }) => ip),
      ])
        if (address && address !== "None") this.#servicesByIp.set(address, service);
  }

  workloadAt(address: string): NamedPeer | undefined {
    return this.#workloadsByPodIp.get(address);
  }

  /**
   * Returns the workload that served the connections. If the endpoint's pod no longer exists, falls back to the
   * workload that the destination Service currently selects.
   */
  targetOf({ to, endpoint }: ConnectionStats): NamedPeer | undefined {
    const service = this.#servicesByIp.get(to);
    if (service !== undefined && isDnsService(service)) return undefined;
    const endpointWorkload = endpoint === undefined ? undefined : this.#workloadsByPodIp.get(endpoint);
    if (endpointWorkload !== undefined || service === undefined) return endpointWorkload;
    return this.#workloadSelectedBy(service);
  }

  workloadBehind(namespace: string, name: string): NamedPeer {
    const service = this.#objects.services.find(
      ({ metadata }) => metadata.namespace === namespace && metadata.name === name,
    );
    return service === undefined ? { kind: "Service", namespace, name } : this.#workloadSelectedBy(service);
  }

  #workloadSelectedBy({ metadata, spec }: Observed<Service>): NamedPeer {
    const selector = Object.entries(spec.selector ?? {});
    const pod = this.#objects.pods.find(
      (candidate) =>
        selector.length > 0 &&
        candidate.metadata.namespace === metadata.namespace &&
        !isSucceededOrDeleting(candidate) &&
        selector.every(([key, value]) => candidate.metadata.labels?.[key] === value),
    );
    if (pod !== undefined) return this.#workloadOf(pod);
    return { kind: "Service", namespace: metadata.namespace ?? "default", name: metadata.name };
  }

  #workloadOf({ metadata }: Observed<Pod>): NamedPeer {
    const podItself = { kind: "Pod", namespace: metadata.namespace ?? "default", name: metadata.name };
    const controller = metadata.ownerReferences?.find(({ controller }) => controller === true);
    return this.#workloadsByControllerUid.get(controller?.uid ?? "") ?? ownerOf(metadata) ?? podItself;
  }
}

function ownerOf({ namespace = "default", ownerReferences }: DeepReadonly<ObjectMeta>): NamedPeer | undefined {
  const owner = ownerReferences?.find(({ controller }) => controller === true);
  return owner === undefined ? undefined : { kind: owner.kind, namespace, name: owner.name };
}

/** Maps the IP addresses in the nodes' traffic counts to workloads and Services. Pure. */
import { isDone } from "../../diagnosis/pod_view.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObjectMeta } from "../../kinds/meta/meta.ts";
import type { NodeTraffic, TrafficFlow, TrafficPeer } from "../../kinds/metrics/traffic_report.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

interface Owned {
  readonly metadata: DeepReadonly<ObjectMeta>;
}

export interface TrafficObjects {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  /** ReplicaSets and Jobs, which own pods and are owned by other workloads in turn. */
  readonly makers: readonly Owned[];
}

type Named = Extract<TrafficPeer, { readonly name: string }>;
type Call = NodeTraffic["calls"][number];

/**
 * Returns the flows, busiest first. Peers in namespaces that are not visible become "hidden", and flows without any
 * visible peer are omitted.
 */
export function namedTraffic(
  reports: readonly NodeTraffic[],
  objects: TrafficObjects,
  isSeen: (namespace: string) => boolean,
): TrafficFlow[] {
  const names = new Names(objects);
  const found = new Map<string, TrafficFlow>();
  const shown = (end: TrafficPeer): TrafficPeer => ("name" in end && !isSeen(end.namespace) ? { kind: "hidden" } : end);
  const add = (whole: Pick<TrafficFlow, "from" | "to">, more: Omit<TrafficFlow, "from" | "to">) => {
    const [from, to] = [shown(whole.from), shown(whole.to)];
    if (!("name" in from || "name" in to)) return;
    const key = JSON.stringify([from, to]);
    const known = found.get(key);
    const requests = (known?.requestsPerSecond ?? 0) + (more.requestsPerSecond ?? 0);
    found.set(key, {
      from,
      to,
      connections: (known?.connections ?? 0) + more.connections,
      bytesPerSecond: (known?.bytesPerSecond ?? 0) + more.bytesPerSecond,
      ...(requests === 0 ? {} : { requestsPerSecond: requests }),
    });
  };
  for (const { seconds, calls, requests } of reports) {
    const rate = (count: number) => (seconds === 0 ? 0 : count / seconds);
    for (const call of calls) {
      const from: TrafficPeer | undefined =
        call.from === "outside" || call.from === "node" ? { kind: call.from } : names.ofPod(call.from);
      const to = names.called(call);
      if (from !== undefined && to !== undefined)
        add({ from, to }, { connections: call.connections, bytesPerSecond: rate(call.bytes) });
    }
    for (const { namespace, service, requests: count, bytes } of requests) {
      const more = { connections: 0, bytesPerSecond: rate(bytes), requestsPerSecond: rate(count) };
      add({ from: { kind: "outside" }, to: names.behind(namespace, service) }, more);
    }
  }
  return [...found.values()].sort((a, b) => b.bytesPerSecond - a.bytesPerSecond || b.connections - a.connections);
}

/** Traffic to the cluster's DNS server is omitted, because every pod uses it. */
const isNameServer = ({ metadata }: Observed<Service>) =>
  metadata.namespace === "kube-system" && metadata.name === "kube-dns";

class Names {
  readonly #pods = new Map<string, Named>();
  readonly #services = new Map<string, Observed<Service>>();
  readonly #objects: TrafficObjects;
  readonly #owners: ReadonlyMap<string, Named>;

  constructor(objects: TrafficObjects) {
    this.#objects = objects;
    this.#owners = new Map(
      objects.makers.flatMap(({ metadata }) => {
        const owner = ownerOf(metadata);
        return owner === undefined ? [] : [[metadata.uid ?? "", owner] as const];
      }),
    );
    for (const pod of objects.pods)
      if (pod.status.podIP && pod.spec.hostNetwork !== true && !isDone(pod))
        this.#pods.set(pod.status.podIP, this.#workloadOf(pod));
    for (const service of objects.services)
      for (const address of [
        service.spec.clusterIP,
        ...(service.status.loadBalancer?.ingress ?? []).map(({ ip }) => ip),
      ])
        if (address && address !== "None") this.#services.set(address, service);
  }

  ofPod(address: string): Named | undefined {
    return this.#pods.get(address);
  }

  /** The workload that served the call. If its pod is gone, the workload that the Service selects now. */
  called({ to, endpoint }: Call): Named | undefined {
    const service = this.#services.get(to);
    if (service !== undefined && isNameServer(service)) return undefined;
    const pod = endpoint === undefined ? undefined : this.#pods.get(endpoint);
    if (pod !== undefined || service === undefined) return pod;
    return this.#selectedBy(service);
  }

  behind(namespace: string, name: string): Named {
    const service = this.#objects.services.find(
      ({ metadata }) => metadata.namespace === namespace && metadata.name === name,
    );
    return service === undefined ? { kind: "Service", namespace, name } : this.#selectedBy(service);
  }

  #selectedBy({ metadata, spec }: Observed<Service>): Named {
    const wanted = Object.entries(spec.selector ?? {});
    const pod = this.#objects.pods.find(
      (one) =>
        wanted.length > 0 &&
        one.metadata.namespace === metadata.namespace &&
        !isDone(one) &&
        wanted.every(([key, value]) => one.metadata.labels?.[key] === value),
    );
    if (pod !== undefined) return this.#workloadOf(pod);
    return { kind: "Service", namespace: metadata.namespace ?? "default", name: metadata.name };
  }

  #workloadOf({ metadata }: Observed<Pod>): Named {
    const own = { kind: "Pod", namespace: metadata.namespace ?? "default", name: metadata.name };
    const maker = metadata.ownerReferences?.find(({ controller }) => controller === true);
    return this.#owners.get(maker?.uid ?? "") ?? ownerOf(metadata) ?? own;
  }
}

function ownerOf({ namespace = "default", ownerReferences }: DeepReadonly<ObjectMeta>): Named | undefined {
  const owner = ownerReferences?.find(({ controller }) => controller === true);
  return owner === undefined ? undefined : { kind: owner.kind, namespace, name: owner.name };
}

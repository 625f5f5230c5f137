/**
 * Finds Service target ports on which no pod is listening. The CLI and the web console each supply their own probe
 * function.
 */

import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { imagePortsOf } from "../wherry_api/deploy/image_ports.ts";
import type { NamedObject, PodPort } from "./observation.ts";
import { isReady, isSucceededOrDeleting } from "./pod_view.ts";
import { expectedPorts, serviceSelects } from "./routing.ts";

/** Results of port probes, so that a live view does not connect to every app at each redraw. */
export type ProbeCache = Map<string, { readonly atMs: number; readonly isClosed: Promise<boolean> }>;

const cacheTtlMs = 60_000;
const concurrentServices = 16;
/**
 * The time budget for all probes, so that a large cluster does not delay the result. When the time is up, the remaining
 * Services are skipped.
 */
const budgetMs = 10_000;

export interface RoutingObjects {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
}

export interface Prober {
  isPortClosed(pod: NamedObject["metadata"], port: number): Promise<boolean>;
  monotonicMs(): number;
  readonly cache: ProbeCache;
}

/**
 * Probes each Service's target ports on one ready pod, and returns the closed ports. If a target port is closed, the
 * pod's other declared ports are probed too, so that the diagnosis can suggest an open one. A port that cannot be
 * probed counts as open.
 */
export async function probeTargetPorts(
  { pods, services, ingresses }: RoutingObjects,
  { isPortClosed, monotonicMs, cache }: Prober,
): Promise<PodPort[]> {
  const startMs = monotonicMs();
  for (const [key, { atMs }] of cache) if (startMs - atMs > cacheTtlMs) cache.delete(key);
  const findClosedPorts = async ({ metadata }: Observed<Pod>, ports: readonly number[]): Promise<PodPort[]> => {
    const { namespace, name } = metadata;
    const probe = async (port: number) => {
      const key = `${namespace}/${name}:${port}`;
      const entry = cache.get(key) ?? {
        atMs: startMs,
        isClosed: isPortClosed(metadata, port).catch(() => false),
      };
      cache.set(key, entry);
      return (await entry.isClosed) ? [{ namespace, pod: name, port }] : [];
    };
    return (await Promise.all(ports.map(probe))).flat();
  };
  const probeService = async (service: Observed<Service>): Promise<PodPort[]> => {
    const isInNamespace = ({ metadata }: NamedObject) => metadata.namespace === service.metadata.namespace;
    const pod = pods.find(
      (one) =>
        isInNamespace(one) &&
        isReady(one) &&
        !isSucceededOrDeleting(one) &&
        serviceSelects(service, one.metadata.labels),
    );
    if (pod === undefined) return [];
    const declaredPorts = [...pod.spec.containers.flatMap(({ ports = [] }) => ports), ...imagePortsOf(pod)];
    const targets = expectedPorts(service, ingresses.filter(isInNamespace))
      .filter(({ protocol = "TCP" }) => protocol === "TCP")
      .map(({ targetPort, port }) => targetPort ?? port)
      .flatMap((to) =>
        typeof to === "number" ? to : (declaredPorts.find(({ name }) => name === to)?.containerPort ?? []),
      );
    const closed = await findClosedPorts(pod, targets);
    if (closed.length === 0) return [];
    const otherDeclaredPorts = declaredPorts
      .map(({ containerPort }) => containerPort)
      .filter((port) => !targets.includes(port));
    return [...closed, ...(await findClosedPorts(pod, otherDeclaredPorts))];
  };
  const closedPorts: PodPort[] = [];
  const queue = services.values();
  const runWorker = async () => {
    for (const service of queue)
      if (monotonicMs() - startMs < budgetMs) closedPorts.push(...(await probeService(service)));
  };
  await Promise.all(Array.from({ length: concurrentServices }, runWorker));
  return closedPorts;
}

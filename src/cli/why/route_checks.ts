/** Reads the parts of an app's reachability that its Services and Ingresses do not show. */
import {
  ingressEventSelector,
  metadataList,
  requestsCertificate,
  tlsSecretSelector,
} from "../../diagnosis/ingress_causes.ts";
import type { Named, PodPort } from "../../diagnosis/observation.ts";
import { isDone, isReady } from "../../diagnosis/pod_view.ts";
import type { RouteChecks } from "../../diagnosis/reachability.ts";
import { expectedPorts, selects } from "../../diagnosis/routing.ts";
import { eventKind } from "../../kinds/core/event.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { type ApiConnection, query, resourcePath } from "../client/api_connection.ts";
import { readList } from "../client/object.ts";
import { isPortClosed } from "./port_probe.ts";

/** Reads only the metadata of Secrets. Omits what the user may not read. */
export async function readCertificateChecks(
  api: ApiConnection,
  ingresses: readonly Observed<Ingress>[],
  namespace: string | undefined,
): Promise<Pick<RouteChecks, "events" | "tlsSecrets">> {
  if (!ingresses.some(requestsCertificate)) return {};
  const path = resourcePath(secretKind, namespace);
  const [events, secrets] = await Promise.all([
    readList(api, eventKind, namespace, { fieldSelector: ingressEventSelector }).catch(() => []),
    api
      .json({ method: "GET", path, accept: metadataList, query: query({ fieldSelector: tlsSecretSelector }) })
      .catch(() => undefined),
  ]);
  // Sound: the items of a list have metadata.
  return { events, tlsSecrets: isRecord(secrets) ? ((secrets.items ?? []) as readonly Named[]) : undefined };
}

/** Results of port probes, so that a live view does not connect to every app at each redraw. */
export type ProbeCache = Map<string, { readonly atMs: number; readonly isClosed: Promise<boolean> }>;

const cachedMs = 60_000;
const concurrentServices = 16;
/** No more probes are started after this time, so that a large cluster does not delay the command. */
const budgetMs = 10_000;

interface Routes {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
}

/**
 * Probes each Service's target ports on one ready pod. If a port is closed, also probes the declared container ports.
 * A port that cannot be probed counts as open.
 */
export async function findClosedPorts(
  cli: Cli,
  { pods, services, ingresses }: Routes,
  cache: ProbeCache = new Map(),
): Promise<PodPort[]> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const startMs = clock.monotonicMs();
  for (const [key, { atMs }] of cache) if (startMs - atMs > cachedMs) cache.delete(key);
  const closedOf = async ({ metadata }: Observed<Pod>, ports: readonly number[]): Promise<PodPort[]> => {
    const { namespace, name } = metadata;
    const probe = async (port: number) => {
      const key = `${namespace}/${name}:${port}`;
      const entry = cache.get(key) ?? {
        atMs: startMs,
        isClosed: isPortClosed({ api, clock }, metadata, port).catch(() => false),
      };
      cache.set(key, entry);
      return (await entry.isClosed) ? [{ namespace, pod: name, port }] : [];
    };
    return (await Promise.all(ports.map(probe))).flat();
  };
  const check = async (service: Observed<Service>): Promise<PodPort[]> => {
    const isNear = ({ metadata }: Named) => metadata.namespace === service.metadata.namespace;
    const pod = pods.find(
      (one) => isNear(one) && isReady(one) && !isDone(one) && selects(service, one.metadata.labels),
    );
    if (pod === undefined) return [];
    const declared = pod.spec.containers.flatMap(({ ports = [] }) => ports);
    const targets = expectedPorts(service, ingresses.filter(isNear))
      .filter(({ protocol = "TCP" }) => protocol === "TCP")
      .map(({ targetPort, port }) => targetPort ?? port)
      .flatMap((to) => (typeof to === "number" ? to : (declared.find(({ name }) => name === to)?.containerPort ?? [])));
    const closed = await closedOf(pod, targets);
    if (closed.length === 0) return [];
    const others = declared.map(({ containerPort }) => containerPort).filter((port) => !targets.includes(port));
    return [...closed, ...(await closedOf(pod, others))];
  };
  const found: PodPort[] = [];
  const queue = services.values();
  const work = async () => {
    for (const service of queue) if (clock.monotonicMs() - startMs < budgetMs) found.push(...(await check(service)));
  };
  await Promise.all(Array.from({ length: concurrentServices }, work));
  return found;
}

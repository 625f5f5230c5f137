/** Finds out whether an app's domains and published ports reach its workloads. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readDomainChecks, readPortChecks } from "../../../client/rest/checks.ts";
import { type AnyObject, readList } from "../../../client/rest/object.ts";
import { isReady } from "../../../health/diagnosis/pod_view.ts";
import { serviceSelects } from "../../../health/diagnosis/routing.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { type Service, serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { imagePortsOf } from "../../../wherry_api/deploy/image_ports.ts";
import { type DomainCheck, type PortCheck, routeApiVersion } from "../../../wherry_api/networking/checks.ts";
import { composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { templateOf } from "../objects/fields.ts";
import { keyOf, type ObjectRef } from "../objects/manifest.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import type { LiveWorkload } from "./workloads.ts";

export interface AppDomain {
  readonly check: DomainCheck;
  readonly route: ObjectRef;
  /** The app's workload behind the route, if there is one. */
  readonly workload: ObjectRef | undefined;
}

/** The declared ports of one current pod. */
export interface PodPorts {
  readonly workload: ObjectRef;
  readonly isReady: boolean;
  readonly checks: readonly PortCheck[];
  /** The published ports of a ready pod. For another pod, those of its probes, which explain its state. */
  readonly expected: readonly unknown[];
}

export interface Site {
  readonly domains: readonly AppDomain[];
  /** How the services without a domain answer, if they were asked. Each one is its own `route`. */
  readonly backends: readonly AppDomain[];
  readonly ports: readonly PodPorts[];
  /** The workloads that need a node that does not respond. */
  readonly onLostNodes: readonly ObjectRef[];
}

export const noSite: Site = { domains: [], backends: [], ports: [], onLostNodes: [] };

export interface SiteOptions {
  /** The Services that count as published. */
  readonly alsoPublished?: readonly string[] | undefined;
  /** Whether a Compose service gets an HTTP request of its own if it has no domain (default: none does). */
  readonly isAsked?: (workload: ObjectRef) => boolean;
  /** If true, the app gets no request. */
  readonly skipsApps?: boolean;
}

/** Checks the routes among `objects`, any other route that leads to one of `workloads`, and the workloads' ports. */
export async function readSite(
  api: RestClient,
  objects: readonly ObjectRef[],
  workloads: readonly LiveWorkload[],
  { alsoPublished = [], isAsked, skipsApps = false }: SiteOptions = {},
): Promise<Site> {
  const sites: Site[] = [];
  const routes = objects.filter(({ kind }) => /^(Ingress|[A-Z]+Route)$/.test(kind));
  for (const namespace of new Set(
    [...routes, ...workloads.map(({ ref }) => ref)].flatMap((one) => one.namespace ?? []),
  )) {
    const [checks, ports, services] = await Promise.all([
      readDomainChecks(api, namespace, { isFresh: true, skipsApps }),
      readPortChecks(api, namespace, { isFresh: true, namesLostPods: true }),
      readList(api, serviceKind, namespace).catch(ignoreForbiddenOrNotFound),
    ]);
    const local = workloads.filter(({ ref }) => ref.namespace === namespace);
    const published = (services ?? []).filter(
      ({ metadata, spec }) =>
        spec.type !== "ClusterIP" || Boolean(spec.externalIPs?.length) || alsoPublished.includes(metadata.name),
    );
    const domains = checks.flatMap((check) => domainOfApp(check, objects, local, services ?? []) ?? []);
    const asked = local.filter(({ ref }) => isAsked?.(ref) && !domains.some(({ workload }) => workload === ref));
    sites.push({
      domains,
      backends: (await Promise.all(asked.map((one) => askBackend(api, one)))).flat(),
      ports: local.flatMap(({ ref, currentPods = [] }) =>
        currentPods.map((pod) => ({
          workload: ref,
          isReady: isReady(pod),
          checks: ports.filter((one) => one.pod === pod.metadata.name && one.result !== "nodeLost"),
          expected: isReady(pod) ? publishedPorts(pod, published) : probedPorts(pod),
        })),
      ),
      onLostNodes: local.flatMap((workload) => (needsLostNode(workload, ports) ? workload.ref : [])),
    });
  }
  return {
    domains: sites.flatMap((one) => one.domains),
    backends: sites.flatMap((one) => one.backends),
    ports: sites.flatMap((one) => one.ports),
    onLostNodes: sites.flatMap((one) => one.onLostNodes),
  };
}

/** Sends one pod of a Compose service the requests for its domains, or else for those of its app. */
export async function readPodChecks(api: RestClient, { metadata }: Observed<Pod>): Promise<DomainCheck[]> {
  const { namespace = "", name: pod, labels = {} } = metadata;
  const service = { namespace, name: labels[composeServiceLabel] ?? "" };
  const checks = await readDomainChecks(api, namespace, { pod });
  return checks.map((check) => (check.isIndirect ? { ...check, service } : check));
}

async function askBackend(api: RestClient, { ref, currentPods }: LiveWorkload): Promise<AppDomain[]> {
  const pod = currentPods?.find(isReady);
  if (pod?.metadata.labels?.[composeProjectLabel] === undefined || ref.apiVersion !== "apps/v1") return [];
  const checks = await readPodChecks(api, pod).catch((error: unknown) =>
    error instanceof StatusError ? [] : Promise.reject(error),
  );
  return checks.flatMap((check) => (check.isIndirect ? { check, route: ref, workload: ref } : []));
}

// Safe cast: the server has validated the labels.
const labelsOf = (workload: AnyObject) =>
  (templateOf(workload)?.metadata?.labels ?? workload.metadata?.labels) as Record<string, string>;

function domainOfApp(
  check: DomainCheck,
  objects: readonly ObjectRef[],
  workloads: readonly LiveWorkload[],
  services: readonly Observed<Service>[],
): AppDomain | undefined {
  const { kind, namespace, name } = check.route;
  const route = { apiVersion: routeApiVersion(kind), kind, namespace, name };
  const service = services.find(
    ({ metadata }) => metadata.name === check.service?.name && metadata.namespace === check.service?.namespace,
  );
  const workload = workloads.find(({ object }) => service && serviceSelects(service, labelsOf(object)))?.ref;
  const isOfApp = workload !== undefined || objects.some((one) => keyOf(one) === keyOf(route));
  return isOfApp ? { check, route, workload } : undefined;
}

/** An old pod counts while there is no new one, because the new one may have to wait for its end. */
function needsLostNode({ currentPods = [], health }: LiveWorkload, ports: readonly PortCheck[]): boolean {
  return (currentPods.length > 0 ? currentPods : (health?.pods ?? [])).some(({ metadata }) =>
    ports.some(({ pod, result }) => result === "nodeLost" && pod === metadata.name),
  );
}

const containerPortsOf = ({ spec }: Observed<Pod>) => spec.containers.flatMap(({ ports }) => ports ?? []);
const portNumber = (pod: Observed<Pod>, port: string | number | undefined) =>
  typeof port === "string"
    ? [...containerPortsOf(pod), ...imagePortsOf(pod)].find(({ name }) => name === port)?.containerPort
    : port;

function publishedPorts(pod: Observed<Pod>, services: readonly Observed<Service>[]): unknown[] {
  const targets = services
    .filter((service) => serviceSelects(service, pod.metadata.labels))
    .flatMap(({ spec }) => spec.ports ?? [])
    .flatMap(({ port, targetPort = port, protocol }) => (protocol === "TCP" ? portNumber(pod, targetPort) : []));
  const hostPorts = containerPortsOf(pod).filter(
    ({ hostPort, hostIP, protocol }) => hostPort && protocol === "TCP" && !hostIP?.startsWith("127."),
  );
  return [...targets, ...hostPorts.map(({ containerPort }) => containerPort)];
}

const probedPorts = (pod: Observed<Pod>): unknown[] =>
  pod.spec.containers
    .flatMap(({ startupProbe, readinessProbe }) => [startupProbe, readinessProbe])
    .map((probe) => portNumber(pod, (probe?.tcpSocket ?? probe?.httpGet)?.port));

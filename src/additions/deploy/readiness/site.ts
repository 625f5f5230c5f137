/** Finds out whether an app's domains and published ports reach its workloads. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readDomainChecks, readPortChecks } from "../../../client/rest/checks.ts";
import { type AnyObject, readList } from "../../../client/rest/object.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { type Service, serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { fieldOf } from "../../../lib/record.ts";
import {
  type DomainCheck,
  type PortCheck,
  portProblemText,
  routeApiVersion,
} from "../../../wherry_api/networking/checks.ts";
import { isReady } from "../../diagnosis/pod_view.ts";
import { serviceSelects } from "../../diagnosis/routing.ts";
import { keyOf, type ObjectRef } from "../manifest.ts";
import { isClosedByLabels } from "../record/exposure.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import type { LiveWorkload } from "./workloads.ts";

export interface AppDomain {
  /** The host and the path. */
  readonly name: string;
  readonly check: DomainCheck;
  readonly route: ObjectRef;
  /** The app's workload behind the route, if there is one. */
  readonly workload: ObjectRef | undefined;
}

/** A workload that accepts no connections where it should. */
export interface ClosedPort {
  readonly workload: ObjectRef;
  readonly message: string;
  /** True if it listens, but only inside its container. */
  readonly isLoopback: boolean;
}

export interface Site {
  readonly domains: readonly AppDomain[];
  readonly closedPorts: readonly ClosedPort[];
  /** The workloads that are known to accept connections. */
  readonly listening?: readonly ObjectRef[] | undefined;
}

export const noSite: Site = { domains: [], closedPorts: [] };

/**
 * Checks the routes among `objects`, any other route that leads to one of `workloads`, and the workloads' ports. The
 * Services named in `alsoPublished` count as published.
 */
export async function readSite(
  api: RestClient,
  objects: readonly ObjectRef[],
  workloads: readonly LiveWorkload[],
  alsoPublished: readonly string[] = [],
): Promise<Site> {
  const sites: Site[] = [];
  const routes = objects.filter(({ kind }) => /^(Ingress|[A-Z]+Route)$/.test(kind));
  for (const namespace of new Set(
    [...routes, ...workloads.map(({ ref }) => ref)].flatMap((one) => one.namespace ?? []),
  )) {
    const [checks, ports, services] = await Promise.all([
      readChecksOfOpenRoutes(api, namespace),
      readPortChecks(api, namespace, { isFresh: true }),
      readList(api, serviceKind, namespace).catch(ignoreForbiddenOrNotFound),
    ]);
    const local = workloads.filter(({ ref }) => ref.namespace === namespace);
    const published = (services ?? []).filter(
      ({ metadata, spec }) =>
        spec.type !== "ClusterIP" || Boolean(spec.externalIPs?.length) || alsoPublished.includes(metadata.name),
    );
    sites.push({
      domains: checks.flatMap((check) => domainOfApp(check, objects, local, services ?? []) ?? []),
      closedPorts: local.flatMap((workload) => closedPortOf(workload, ports, published) ?? []),
      listening: local.flatMap(({ ref, currentPods = [] }) =>
        ports.some(({ pod, result }) => result === "open" && currentPods.some(({ metadata }) => metadata.name === pod))
          ? ref
          : [],
      ),
    });
  }
  return {
    domains: sites.flatMap((one) => one.domains),
    closedPorts: sites.flatMap((one) => one.closedPorts),
    listening: sites.flatMap((one) => one.listening ?? []),
  };
}

/** A route that its labels close must not fail a release, because a rollback would open it without its restriction. */
async function readChecksOfOpenRoutes(api: RestClient, namespace: string): Promise<readonly DomainCheck[]> {
  const checks = await readDomainChecks(api, namespace, { isFresh: true });
  if (!checks.some(({ result }) => result === "notServed")) return checks;
  const ingresses = (await readList(api, ingressKind, namespace).catch(ignoreForbiddenOrNotFound)) ?? [];
  const closed = ingresses.filter(isClosedByLabels).map(({ metadata }) => metadata.name);
  return checks.filter(({ route }) => route.kind !== ingressKind.kind || !closed.includes(route.name));
}

// Safe cast: the server has validated the labels.
const labelsOf = (workload: AnyObject) =>
  (fieldOf(workload, "spec", "template", "metadata", "labels") ?? workload.metadata?.labels) as Record<string, string>;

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
  return isOfApp ? { name: `${check.host}${check.path}`, check, route, workload } : undefined;
}

/**
 * A ready pod must listen on one of its published ports; others may be for a debugger, or optional. For a pod that is
 * not ready, a closed port is the explanation.
 */
function closedPortOf(
  { ref, currentPods = [] }: LiveWorkload,
  ports: readonly PortCheck[],
  publishedServices: readonly Observed<Service>[],
): ClosedPort | undefined {
  for (const pod of currentPods) {
    const expected = isReady(pod) ? publishedPorts(pod, publishedServices) : probedPorts(pod);
    const checks = ports.filter((one) => one.pod === pod.metadata.name && expected.includes(one.port));
    const worst = checks.find(({ result }) => result === "loopback") ?? checks[0];
    const message = checks.some(({ result }) => result === "open") ? undefined : worst && portProblemText(worst, "it");
    if (message !== undefined) return { workload: ref, message, isLoopback: worst?.result === "loopback" };
  }
  return undefined;
}

const containerPortsOf = ({ spec }: Observed<Pod>) => spec.containers.flatMap(({ ports }) => ports ?? []);
const portNumber = (pod: Observed<Pod>, port: string | number | undefined) =>
  typeof port === "string" ? containerPortsOf(pod).find(({ name }) => name === port)?.containerPort : port;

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

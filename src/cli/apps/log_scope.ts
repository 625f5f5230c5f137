/** Decides whose lines `wherry logs` searches: an app, a service, a workload, a pod or a namespace. */

import { objectName } from "../../apps/compose/project/names.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { serviceSelects } from "../../health/diagnosis/routing.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { LogLine, LogQuery } from "../../wherry_api/metrics/logs.ts";
import type { Cli } from "../cli.ts";
import { findServices, listContainers } from "../compose/containers.ts";
import { haveAllExited } from "../compose/lifecycle.ts";
import { UsageError } from "../errors.ts";
import { isPod } from "../objects/pod_owner.ts";
import { parsePodTarget } from "../objects/resource_args.ts";
import { searchLogs } from "../output/log_search.ts";
import { projectOf, type Selection } from "./selection.ts";

export interface LogScope {
  readonly query: Pick<LogQuery, "namespace" | "app" | "services" | "pod" | "container">;
  readonly labelOf: (line: LogLine) => string;
  /** Whether one container writes these lines now, so that they need no prefix. */
  readonly isOneContainer: boolean;
  readonly haveAllExited?: () => Promise<boolean>;
}

export const plainScope = (query: LogScope["query"]): LogScope => ({
  query,
  labelOf: ({ pod, container, service }) => (pod === undefined ? service : `${pod}/${container}`),
  isOneContainer: query.pod !== undefined && query.container !== undefined,
});

/** Requests are kept under a Service's name, and output under a workload's. Returns which Service selects which. */
async function readSelections(cli: Cli, namespace: string) {
  const { api } = await cli.session();
  const [services, ...workloads] = await Promise.all([
    readList(api, serviceKind, namespace),
    readList(api, deploymentKind, namespace),
    readList(api, statefulSetKind, namespace),
    readList(api, daemonSetKind, namespace),
  ]);
  return workloads
    .flat()
    .flatMap(({ metadata, spec }) =>
      services
        .filter((service) => serviceSelects(service, spec.template.metadata?.labels))
        .map((service) => ({ service: service.metadata.name, workload: metadata.name })),
    );
}

/** Includes the workload's own name, which a Compose service's requests have. */
const requestNamesOf = async (cli: Cli, namespace: string, name: string) => [
  name,
  ...(await readSelections(cli, namespace)).flatMap(({ service, workload }) => (workload === name ? service : [])),
];

export async function appScope(cli: Cli, selection: Selection, isRequests: boolean): Promise<LogScope> {
  const { id, record, service, services } = selection;
  if (id.type === "manifests") {
    // Requests are known by their Service.
    const routed = (record?.objects ?? []).filter(({ kind }) => isRequests && kind === "Service");
    const chosen = service ? [service] : [...services, ...routed];
    const namespaces = new Set(chosen.map(({ namespace = id.namespace }) => namespace));
    const [namespace = id.namespace, other] = namespaces;
    if (other !== undefined)
      throw new Error(`${id.name} is in several namespaces. Search one, as in: wherry logs -n ${other} --since 1h`);
    if (service && isRequests)
      return plainScope({ namespace, services: await requestNamesOf(cli, namespace, service.name) });
    // Without any name, the search would cover the whole namespace.
    return plainScope({ namespace, services: chosen.length > 0 ? chosen.map(({ name }) => name) : [id.name] });
  }
  const target = projectOf(selection);
  const [{ composeNameOf }, all] = await Promise.all([findServices(cli, target, []), listContainers(cli, target)]);
  const names = new Set((service ? [service] : services).map(({ name }) => name));
  const indexes = new Map(all.map(({ pod, name, index }) => [`${pod.metadata.name}/${name}`, index]));
  return {
    query: { namespace: id.namespace, app: objectName(id.name), services: service && [service.name] },
    // A container that is gone has no replica number, and the end of its pod's name tells it from the others.
    labelOf: ({ service: name, pod }) =>
      composeNameOf(name) + (pod === undefined ? "" : `-${indexes.get(`${pod}/${name}`) ?? pod.split("-").at(-1)}`),
    isOneContainer: service !== undefined && all.filter(({ name }) => name === service.name).length <= 1,
    haveAllExited: async () => {
      const containers = (await listContainers(cli, target)).filter(({ name }) => names.has(name));
      return haveAllExited(cli, target, names, containers);
    },
  };
}

/** Reads `target` as kubectl does, and throws if there is no such object. Without one, it is the whole namespace. */
export async function objectScope(
  cli: Cli,
  target: string | undefined,
  isRequests: boolean,
): Promise<LogScope["query"]> {
  const { api, namespace } = await cli.session();
  if (target === undefined) return { namespace };
  const { kind, name } = parsePodTarget(cli.kinds, target, "logs");
  await api.json({ method: "GET", path: resourcePath(kind, namespace, name) });
  if (isPod(kind)) return { namespace, pod: name };
  if (/^(Deployment|StatefulSet|DaemonSet|Job|CronJob)$/.test(kind.kind))
    return { namespace, services: isRequests ? await requestNamesOf(cli, namespace, name) : [name] };
  if (kind.kind !== "Service")
    throw new UsageError(
      `cannot search ${target}: name an app, a pod, a Service, or a workload such as deployment/web`,
    );
  const selected = isRequests ? [] : (await readSelections(cli, namespace)).filter(({ service }) => service === name);
  return { namespace, services: selected.length === 0 ? [name] : selected.map(({ workload }) => workload) };
}

/** Finds lines for a name that is no object or app now: of a workload, a pod, a namespace or a removed app. */
export async function scopeOfName(
  cli: Cli,
  target: string,
  stream: LogQuery["stream"],
  appNamespace?: string,
): Promise<LogScope["query"] | undefined> {
  const name = target.slice(target.indexOf("/") + 1);
  const { api, ...session } = await cli.session();
  const namespace = appNamespace ?? session.namespace;
  const queries = [
    { namespace, services: [name] },
    { namespace, pod: name },
    ...(name === target && cli.flags.namespace === undefined ? [{ namespace: name }] : []),
    { namespace, app: name },
  ];
  for (const query of queries) {
    const page = await searchLogs(api, { ...query, stream, limit: 1 }).catch(() => undefined);
    if (page?.lines.length) return query;
  }
  return undefined;
}

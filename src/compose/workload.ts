import { isRecord } from "../lib/record.ts";
import { containerOf, fieldIfSet } from "./container.ts";
import { type ComposedObject, type Context, dependsOnAnnotation, filesAnnotation } from "./context.ts";
import type { ProjectFiles } from "./project.ts";
import type { ServiceSpec } from "./service_spec.ts";
import { seconds } from "./units.ts";
import { podVolumes } from "./volumes.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The labels that select a service's pods. */
export function selectorOf(context: Context, service: string): Readonly<Record<string, string>> {
  return { ...context.labels, "app.kubernetes.io/name": context.names.get(service) ?? service };
}

/** A Deployment; a Job for a service that runs to completion; a DaemonSet for one that runs on every node. */
export async function workloadOf(
  context: Context,
  files: ProjectFiles,
  service: string,
  spec: ServiceSpec,
): Promise<ComposedObject> {
  const volumes = await podVolumes(context, service, spec);
  const container = await containerOf(context, files, service, spec, volumes.mounts);
  const labels = selectorOf(context, service);
  const needs = Object.entries(spec.depends_on ?? {})
    .filter(([other]) => context.names.has(other))
    .map(([other, { condition }]) => [context.names.get(other), condition]);
  const metadata = {
    name: context.names.get(service) ?? service,
    labels,
    ...(needs.length > 0 ? { annotations: { [dependsOnAnnotation]: JSON.stringify(Object.fromEntries(needs)) } } : {}),
  };
  const isJob = runsToCompletion(context, service, spec);
  const annotations = {
    ...textsOf(spec.labels),
    ...textsOf(spec.annotations),
    ...(volumes.digests.length > 0 ? { [filesAnnotation]: volumes.digests.join("-") } : {}),
  };
  const node = volumes.node === undefined ? {} : { "kubernetes.io/hostname": volumes.node };
  const nodeSelector = { ...node, ...placement(context, service, spec) };
  const template = {
    metadata: { labels, ...(Object.keys(annotations).length > 0 ? { annotations } : {}) },
    spec: {
      ...(isJob ? { restartPolicy: spec.restart?.startsWith("on-failure") ? "OnFailure" : "Never" } : {}),
      // Else a service "db" gives every container DB_PORT=tcp://..., which programs take for their own setting.
      enableServiceLinks: false,
      // Its place is in /run/secrets, where the file's secrets are; and no program of a compose file expects it.
      automountServiceAccountToken: false,
      ...podSettings(context, service, spec),
      ...(Object.keys(nodeSelector).length > 0 ? { nodeSelector } : {}),
      containers: [container],
      ...fieldIfSet("volumes", volumes.volumes),
    },
  };
  if (isJob) {
    const tries = Number(
      /^on-failure:(\d+)$/.exec(spec.restart ?? "")?.[1] ?? (spec.restart?.startsWith("on-failure") ? 6 : 0),
    );
    return { apiVersion: "batch/v1", kind: "Job", metadata, spec: { backoffLimit: tries, template } };
  }
  const selector = { matchLabels: labels };
  if (spec.deploy?.mode === "global")
    return { apiVersion: "apps/v1", kind: "DaemonSet", metadata, spec: { selector, template } };
  // Two at once would write to one volume, or want one port of the machine.
  const isSingle = volumes.isSingle || spec.ports?.some(({ mode }) => mode === "host") || spec.network_mode === "host";
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata,
    spec: {
      replicas: spec.deploy?.replicas ?? spec.scale ?? 1,
      selector,
      ...(isSingle ? { strategy: { type: "Recreate" } } : {}),
      template,
    },
  };
}

/** Docker's labels may have any name; those that an annotation cannot have are nobody's here. */
function textsOf(labels: Readonly<Record<string, string | null>> | undefined): Record<string, string> {
  const known = /^(?:[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?\/)?[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?$/;
  return Object.fromEntries(
    Object.entries(labels ?? {}).flatMap(([key, value]) => (known.test(key) ? [[key, value ?? ""]] : [])),
  );
}

/** True if another service waits for it to complete, or if it specifies that it is never restarted. */
export function runsToCompletion({ specs }: Context, service: string, { restart, deploy }: ServiceSpec): boolean {
  if (deploy?.mode?.endsWith("-job") === true || deploy?.restart_policy?.condition === "none") return true;
  if (restart === "no" || restart === "false") return true;
  return [...specs.values()].some(
    ({ depends_on: needs }) => needs?.[service]?.condition === "service_completed_successfully",
  );
}

function placement({ note }: Context, service: string, { deploy }: ServiceSpec): Record<string, string> {
  const selector: Record<string, string> = {};
  for (const constraint of deploy?.placement?.constraints ?? []) {
    const [, key = "", value = ""] = /^node\.(hostname|labels\.[^\s=]+)\s*==\s*(.+)$/.exec(constraint) ?? [];
    if (key === "hostname") selector["kubernetes.io/hostname"] = value;
    else if (key !== "") selector[key.slice("labels.".length)] = value;
    // Every server runs pods here, and may be of the control plane.
    else if (!/^node\.role\s*==/.test(constraint))
      note(
        `services.${service}.deploy.placement: "${constraint}" is not supported and is ignored: set affinity in the Deployment`,
      );
  }
  return selector;
}

function podSettings({ note }: Context, service: string, spec: ServiceSpec): Fields {
  const { network_mode: mode, extra_hosts: hosts = {}, dns, dns_search: search } = spec;
  if (mode !== undefined && !["host", "bridge", "default"].includes(mode))
    note(
      `services.${service}.network_mode: ${mode} is not supported and is ignored: ${mode.startsWith("service:") ? "put both containers into one Deployment" : "every pod uses the cluster network"}`,
    );
  const aliases = Object.entries(hosts).flatMap(([name, ip]) => {
    if (ip !== null && /^[\d.]+$|:/.test(ip)) return [{ ip, hostnames: [name] }];
    note(
      `services.${service}.extra_hosts: ${name} is ignored because ${ip} is not an IP address: specify the host's IP address`,
    );
    return [];
  });
  const sysctls = Object.entries(spec.sysctls ?? {}).map(([name, value]) => ({ name, value: value ?? "" }));
  const groups = (spec.group_add ?? []).filter((group) => /^\d+$/.test(group)).map(Number);
  const security = { ...fieldIfSet("sysctls", sysctls), ...fieldIfSet("supplementalGroups", groups) };
  const hostname =
    spec.hostname === undefined ? undefined : spec.hostname.split(".")[0]?.toLowerCase().replaceAll("_", "-");
  return {
    ...fieldIfSet("hostname", hostname),
    ...fieldIfSet("hostAliases", aliases),
    ...(dns === undefined && search === undefined
      ? {}
      : { dnsConfig: { ...fieldIfSet("nameservers", dns), ...fieldIfSet("searches", search) } }),
    ...(mode === "host" ? { hostNetwork: true, dnsPolicy: "ClusterFirstWithHostNet" } : {}),
    ...(spec.pid === "host" ? { hostPID: true } : {}),
    ...(spec.ipc === "host" ? { hostIPC: true } : {}),
    ...(spec.init === true ? { shareProcessNamespace: true } : {}),
    ...fieldIfSet(
      "terminationGracePeriodSeconds",
      seconds(spec.stop_grace_period, `services.${service}.stop_grace_period`),
    ),
    ...(Object.keys(security).length > 0 ? { securityContext: security } : {}),
  };
}

/**
 * The text in which a service may refer to another service's port. The image is excluded, because its tag would look
 * like a port.
 */
export function searchableTextOf(object: ComposedObject): string {
  const pod = isRecord(object.spec) && isRecord(object.spec.template) ? object.spec.template.spec : undefined;
  return isRecord(pod) ? JSON.stringify(pod.containers, (key, value) => (key === "image" ? undefined : value)) : "";
}

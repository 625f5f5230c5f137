/** What a fork must not contain. Admission rejects these objects, so a restore or a deploy has to rewrite them. */

import { fieldOf, isRecord, listAt } from "../../lib/record.ts";
import { isOlderRelease, wherryVersionFromKubeletVersion } from "../../lib/version.ts";
import type { ForkRecord } from "./fork.ts";
import { egressDestinations } from "./fork_egress.ts";

/** The priority of a fork's pods. It is the lowest possible, so any other pod preempts them. */
export const forkPriority = -(2 ** 31);

/** Whether the Node runs Wherry, in a version that isolates forks. */
export function canRunForks(node: unknown): boolean {
  const version = wherryVersionFromKubeletVersion(String(fieldOf(node, "status", "nodeInfo", "kubeletVersion")));
  return version !== undefined && !isOlderRelease(version, "0.3.0");
}

/** The keys of a pod volume whose data belongs to the pod or to its namespace. */
export const privateVolumeKeys: ReadonlySet<string> = new Set([
  ...["name", "configMap", "secret", "downwardAPI", "projected", "image", "gitRepo"],
  ...["emptyDir", "ephemeral", "persistentVolumeClaim"],
]);

/** Whether a capability reaches beyond the container. NET_ADMIN does not, because the pod's link is filtered. */
export const isHostCapability = (name: unknown): boolean =>
  /^(CAP_)?(ALL|SYS_(ADMIN|MODULE|RAWIO|BOOT|TIME)|DAC_READ_SEARCH|BPF|MAC_(ADMIN|OVERRIDE))$/i.test(String(name));

/** Whether an Ingress annotation adds a domain, or makes the proxy send requests to another server. */
export const isOutboundAnnotation = (key: string): boolean =>
  /\/(server-alias|from-to-www-redirect|auth-url|mirror-target)$/.test(key);

/** Matches "GROUP/KIND" of everything but an Ingress that claims a domain, a port or a certificate. */
const routingKinds =
  /^gateway\.networking\.k8s\.io\/(Gateway|ListenerSet|\w+Route)$|^traefik\.[\w.]+\/IngressRoute|^cert-manager\.io\/Certificate$/;

export const podTemplatePaths: Readonly<Record<string, readonly string[]>> = {
  "/Pod": [],
  "/ReplicationController": ["spec", "template"],
  "apps/Deployment": ["spec", "template"],
  "apps/ReplicaSet": ["spec", "template"],
  "apps/StatefulSet": ["spec", "template"],
  "apps/DaemonSet": ["spec", "template"],
  "batch/Job": ["spec", "template"],
  "batch/CronJob": ["spec", "jobTemplate", "spec", "template"],
};

type Fork = Pick<ForkRecord, "hosts" | "allowEgress">;

/** Returns what the object has that a fork cannot have, such as "the host path /srv/data". */
export function forbiddenInFork(object: unknown, fork: Fork): string | undefined {
  const group = String(fieldOf(object, "apiVersion")).replace(/\/?[^/]*$/, "");
  const kind = `${group}/${fieldOf(object, "kind")}`;
  const spec = fieldOf(object, "spec");
  if (kind === "batch/CronJob" && fieldOf(spec, "suspend") !== true) return "a schedule that is not suspended";
  const templatePath = podTemplatePaths[kind];
  if (templatePath !== undefined) return hostAccessOf(fieldOf(object, ...templatePath, "spec"))[0];
  if (kind === "/Service") return forbiddenInService(object, fork);
  if (kind === "networking.k8s.io/Ingress") return forbiddenInIngress(object, fork);
  if (kind === "/Endpoints" || kind === "discovery.k8s.io/EndpointSlice") return foreignEndpointOf(object);
  if (group.startsWith("traefik.") && fieldOf(spec, "forwardAuth")) return "a forwardAuth middleware";
  return routingKinds.test(kind) ? `an object of the kind ${fieldOf(object, "kind")}` : undefined;
}

function hostAccessOf(spec: unknown): string[] {
  const volumes = listAt(spec, "volumes").flatMap((volume) =>
    Object.entries(isRecord(volume) ? volume : {})
      .filter(([key, source]) => source && !privateVolumeKeys.has(key))
      .map(([key, source]) => (key === "hostPath" ? `the host path ${fieldOf(source, "path")}` : `${key} volumes`)),
  );
  const containers = ["containers", "initContainers", "ephemeralContainers"].flatMap((key) => listAt(spec, key));
  return [
    ...["hostNetwork", "hostPID", "hostIPC"].filter((key) => fieldOf(spec, key) === true),
    ...volumes,
    ...containers.flatMap((container) => [
      ...(fieldOf(container, "securityContext", "privileged") === true ? ["a privileged container"] : []),
      ...listAt(container, "securityContext", "capabilities", "add")
        .filter(isHostCapability)
        .map((name) => `the capability ${name}`),
      ...listAt(container, "ports").flatMap((port) =>
        fieldOf(port, "hostPort") ? `the host port ${fieldOf(port, "hostPort")}` : [],
      ),
      ...probedHostsOf(container).map((host) => `a probe or a hook that connects to ${host}`),
    ]),
  ];
}

/** The node makes these connections, so the fork's firewall does not see them. */
export function probedHostsOf(container: unknown): unknown[] {
  return [
    ...["livenessProbe", "readinessProbe", "startupProbe"].map((key) => fieldOf(container, key)),
    ...["postStart", "preStop"].map((key) => fieldOf(container, "lifecycle", key)),
  ].flatMap((action) => fieldOf(action, "httpGet", "host") || fieldOf(action, "tcpSocket", "host") || []);
}

function forbiddenInService(service: unknown, { allowEgress }: Fork): string | undefined {
  const type = fieldOf(service, "spec", "type");
  if (type === "NodePort" || type === "LoadBalancer") return `a Service of the type ${type}`;
  if (listAt(service, "spec", "externalIPs").length > 0) return "external IPs";
  if (type !== "ExternalName") return undefined;
  // The ingress proxy would connect to this name from the node.
  const target = String(fieldOf(service, "spec", "externalName")).replace(/\.$/, "");
  const isOwn = target.endsWith(`.${fieldOf(service, "metadata", "namespace")}.svc.cluster.local`);
  const isAllowed = isOwn || egressDestinations(allowEgress).some(({ host }) => host === target);
  return isAllowed ? undefined : `an alias for ${target}, which --allow-egress does not name`;
}

function forbiddenInIngress(ingress: unknown, { hosts = [] }: Fork): string | undefined {
  const rules = listAt(ingress, "spec", "rules").map((rule) => fieldOf(rule, "host"));
  if (fieldOf(ingress, "spec", "defaultBackend") || !rules.every(Boolean)) return "a route without a domain";
  const certified = listAt(ingress, "spec", "tls").flatMap((entry) => listAt(entry, "hosts"));
  const foreign = [...rules, ...certified].find((host) => !hosts.includes(String(host)));
  if (foreign !== undefined) return `the domain ${foreign}, which was not given with --host`;
  const annotation = Object.keys(fieldOf(ingress, "metadata", "annotations") ?? {}).find(isOutboundAnnotation);
  return annotation && `the annotation ${annotation}`;
}

function foreignEndpointOf(object: unknown): string | undefined {
  const endpoints = [
    ...listAt(object, "endpoints"),
    ...listAt(object, "subsets").flatMap((each) => [
      ...listAt(each, "addresses"),
      ...listAt(each, "notReadyAddresses"),
    ]),
  ];
  const isOwnPod = (endpoint: unknown) =>
    fieldOf(endpoint, "targetRef", "kind") === "Pod" &&
    fieldOf(endpoint, "targetRef", "namespace") === fieldOf(object, "metadata", "namespace");
  return endpoints.every(isOwnPod) ? undefined : "an endpoint that is not one of its pods";
}

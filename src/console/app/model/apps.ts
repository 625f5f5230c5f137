/** Groups each workload with its pods, Services and Ingresses into an app. Pure. */
import { isDone, isPodFailing, isReady } from "../../../diagnosis/pod_view.ts";
import type { DaemonSet } from "../../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../../kinds/apps/replica_set.ts";
import type { StatefulSet } from "../../../kinds/apps/stateful_set.ts";
import type { CronJob } from "../../../kinds/batch/cron_job.ts";
import type { Job } from "../../../kinds/batch/job.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { ObjectMeta } from "../../../kinds/meta/meta.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";

export interface ClusterObjects {
  readonly deployments: readonly Observed<Deployment>[];
  readonly statefulSets: readonly Observed<StatefulSet>[];
  readonly daemonSets: readonly Observed<DaemonSet>[];
  readonly replicaSets: readonly Observed<ReplicaSet>[];
  readonly jobs: readonly Observed<Job>[];
  readonly cronJobs: readonly Observed<CronJob>[];
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
}

export type AppHealth = "good" | "starting" | "bad" | "idle";

export interface App {
  /** "deployment", as commands call it. */
  readonly word: string;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly metadata: DeepReadonly<ObjectMeta>;
  readonly createdAt: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly template: DeepReadonly<PodSpec>;
  /** undefined: as many as there are nodes, or as a Job has to do. */
  readonly replicas: number | undefined;
  readonly pods: readonly Observed<Pod>[];
  /** Its ReplicaSets and Jobs, by name. */
  readonly parts: readonly string[];
  readonly ready: number;
  readonly wanted: number;
  readonly health: AppHealth;
  /** "nginx:1.27", without the registry. */
  readonly images: readonly string[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
  readonly addresses: readonly Address[];
}

export interface Address {
  readonly text: string;
  /** Where a browser can go. */
  readonly url?: string;
}

interface Maker {
  readonly word: string;
  readonly kind: string;
  readonly metadata: DeepReadonly<ObjectMeta>;
  readonly template: {
    readonly metadata?: DeepReadonly<ObjectMeta> | undefined;
    readonly spec?: DeepReadonly<PodSpec> | undefined;
  };
  readonly replicas: number | undefined;
}

/** The apps in the order of namespace and name; those whose owner is one belong to it. */
export function appsOf(objects: ClusterObjects, nowMs: number): App[] {
  const owners = new Map<string, string>();
  const names = new Map<string, string>();
  for (const { metadata } of [...objects.replicaSets, ...objects.jobs]) {
    const owner = controllerOf(metadata);
    if (metadata.uid === undefined) continue;
    names.set(metadata.uid, metadata.name ?? "");
    if (owner !== undefined) owners.set(metadata.uid, owner);
  }
  const topOf = (uid: string) => {
    let top = uid;
    for (let above = owners.get(top); above !== undefined; above = owners.get(top)) top = above;
    return top;
  };
  const pods = new Map<string, Observed<Pod>[]>();
  for (const pod of objects.pods) {
    const top = topOf(controllerOf(pod.metadata) ?? pod.metadata.uid);
    const own = pods.get(top);
    if (own) own.push(pod);
    else pods.set(top, [pod]);
  }
  const parts = Map.groupBy([...owners.keys()], topOf);
  return makersOf(objects)
    .map((maker) => {
      const uid = maker.metadata.uid ?? "";
      const partNames = (parts.get(uid) ?? []).flatMap((part) => names.get(part) ?? []);
      return appOf(maker, pods.get(uid) ?? [], partNames, objects, nowMs);
    })
    .sort((a, b) => inOrder(a.namespace, b.namespace) || inOrder(a.name, b.name));
}

function controllerOf({ ownerReferences }: DeepReadonly<ObjectMeta>): string | undefined {
  return ownerReferences?.find(({ controller }) => controller === true)?.uid;
}

function makersOf(objects: ClusterObjects): Maker[] {
  const free = <T extends { readonly metadata: DeepReadonly<ObjectMeta> }>(all: readonly T[]) =>
    all.filter(({ metadata }) => controllerOf(metadata) === undefined);
  const number = (value: number | bigint | undefined) => (value === undefined ? undefined : Number(value));
  return [
    ...free(objects.deployments).map(({ metadata, spec }) => ({
      word: "deployment",
      kind: "Deployment",
      metadata,
      template: spec.template,
      replicas: number(spec.replicas),
    })),
    ...free(objects.statefulSets).map(({ metadata, spec }) => ({
      word: "statefulset",
      kind: "StatefulSet",
      metadata,
      template: spec.template,
      replicas: number(spec.replicas),
    })),
    ...free(objects.daemonSets).map(({ metadata, spec }) => ({
      word: "daemonset",
      kind: "DaemonSet",
      metadata,
      template: spec.template,
      replicas: undefined,
    })),
    ...free(objects.cronJobs).map(({ metadata, spec }) => ({
      word: "cronjob",
      kind: "CronJob",
      metadata,
      template: spec.jobTemplate.spec?.template ?? {},
      replicas: 0,
    })),
    ...free(objects.jobs).map(({ metadata, spec }) => ({
      word: "job",
      kind: "Job",
      metadata,
      template: spec.template,
      replicas: undefined,
    })),
    ...free(objects.pods).map(({ metadata, spec }) => ({
      word: "pod",
      kind: "Pod",
      metadata,
      template: { metadata, spec },
      replicas: undefined,
    })),
  ];
}

function appOf(
  { word, kind, metadata, template, replicas }: Maker,
  pods: readonly Observed<Pod>[],
  parts: readonly string[],
  objects: ClusterObjects,
  nowMs: number,
): App {
  const namespace = metadata.namespace ?? "default";
  const labels = (template.metadata?.labels ?? {}) as Readonly<Record<string, string>>;
  const services = objects.services.filter(
    (service) => service.metadata.namespace === namespace && selects(service.spec.selector, labels),
  );
  const called = new Set(services.map((service) => service.metadata.name));
  const ingresses = objects.ingresses.filter(
    (ingress) => ingress.metadata.namespace === namespace && backendsOf(ingress).some((name) => called.has(name)),
  );
  const living = pods.filter((pod) => !isDone(pod));
  const ready = living.filter(isReady).length;
  const wanted = replicas ?? living.length;
  return {
    word,
    kind,
    namespace,
    name: metadata.name ?? "",
    uid: metadata.uid ?? "",
    metadata,
    createdAt: metadata.creationTimestamp ?? "",
    labels,
    template: template.spec ?? { containers: [] },
    replicas,
    pods,
    parts,
    ready,
    wanted,
    health: healthOf(living, ready, wanted, nowMs),
    images: (template.spec?.containers ?? []).map(({ image = "" }) => shortImage(image)),
    services,
    ingresses,
    addresses: [...ingresses.flatMap(ingressAddresses), ...services.flatMap(serviceAddresses)],
  };
}

/** How long a new pod may be unready before it counts as failing. */
const startupGraceMs = 60_000;

function healthOf(living: readonly Observed<Pod>[], ready: number, wanted: number, nowMs: number): AppHealth {
  if (living.length === 0 && wanted === 0) return "idle";
  const isYoung = (pod: Observed<Pod>) => nowMs - Date.parse(pod.metadata.creationTimestamp) < startupGraceMs;
  const troubled = living.filter((pod) => isPodFailing(pod, nowMs));
  const waitsInVain = troubled.some((pod) =>
    pod.status.containerStatuses?.some(({ state }) => /BackOff|Err|Invalid/.test(state?.waiting?.reason ?? "")),
  );
  if (waitsInVain || troubled.some((pod) => !isYoung(pod))) return "bad";
  if (ready >= wanted && troubled.length === 0) return "good";
  return living.length === 0 ? "bad" : "starting";
}

function selects(
  selector: Readonly<Record<string, string>> | undefined,
  labels: Readonly<Record<string, string>>,
): boolean {
  const wanted = Object.entries(selector ?? {});
  return wanted.length > 0 && wanted.every(([key, value]) => labels[key] === value);
}

function backendsOf({ spec }: Observed<Ingress>): string[] {
  const backends = [
    spec.defaultBackend,
    ...(spec.rules ?? []).flatMap((rule) => rule.http?.paths.map(({ backend }) => backend) ?? []),
  ];
  return backends.flatMap((backend) => backend?.service?.name ?? []);
}

function ingressAddresses({ spec }: Observed<Ingress>): Address[] {
  const secure = new Set((spec.tls ?? []).flatMap(({ hosts = [] }) => hosts));
  return (spec.rules ?? []).flatMap(({ host, http }) => {
    if (!host) return [];
    const path = http?.paths[0]?.path ?? "/";
    const url = `${secure.has(host) ? "https" : "http"}://${host}${path === "/" ? "" : path}`;
    return [host.startsWith("*") ? { text: url } : { text: url, url }];
  });
}

function serviceAddresses({ spec, status, metadata }: Observed<Service>): Address[] {
  const ports = spec.ports ?? [];
  const outside = status.loadBalancer?.ingress ?? [];
  if (spec.type === "LoadBalancer" && outside.length > 0)
    return ports.map(({ port, protocol }) => {
      const text = `${outside[0]?.ip || outside[0]?.hostname}:${port}`;
      return protocol === "UDP" ? { text: `${text}/UDP` } : { text, url: `http://${text}` };
    });
  if (spec.type === "NodePort") return ports.map(({ nodePort }) => ({ text: `node port ${nodePort}` }));
  return ports.map(({ port }) => ({ text: `${metadata.name}.${metadata.namespace}:${port}` }));
}

/** "registry.example.com/team/shop:1.2" is "shop:1.2" to people. */
export function shortImage(image: string): string {
  const name = image.slice(image.lastIndexOf("/") + 1);
  return name.includes("@sha256:") ? `${name.slice(0, name.indexOf("@"))}@${name.slice(-8)}` : name;
}

/** Names are ASCII: the first page need not wait for a language's rules. */
const inOrder = (a: string, b: string) => Number(a > b) - Number(a < b);

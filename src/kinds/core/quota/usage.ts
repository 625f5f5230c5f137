import { addResourceLists, type Quantities, zeroQuantity } from "../../machinery/quantities.ts";
import { formatQuantity, parseQuantity, type Quantity, quantityOf } from "../../machinery/quantity.ts";
import { matchesLabels } from "../../meta/label_selector.ts";
import type { ObjectMeta } from "../../meta/meta.ts";
import type { ResourceName } from "../../meta/status_error.ts";
import type { ResourceClaimSpec } from "../../resource/device_request.ts";
import { maxDraListItems } from "../../resource/device_validation.ts";
import type { DeepReadonly } from "../../schema.ts";
import { qosClass } from "../pod/admission.ts";
import { podResourcesWithOverhead } from "../pod/resources.ts";
import type { PodSpec } from "../pod/spec.ts";
import type { Pod } from "../pod.ts";
import type { ServiceSpec } from "../service/spec.ts";
import type {
  ResourceQuotaSpec,
  ResourceQuotaStatus,
  ScopedResourceSelectorRequirement,
} from "./resource_quota_spec.ts";

/**
 * Computes the quota usage of objects. Admission and the quota controller both use this module, because their results
 * must agree exactly.
 */

/** An API object whose quota usage is counted. It must already have been checked against its schema. */
export type CountedObject = { readonly [field: string]: unknown };

const oneUnit = quantityOf(1);
/** Resources that a quota can also count by their plain name, without "count/". */
const resourcesWithPlainCountName = ["configmaps", "resourcequotas", "replicationcontrollers", "secrets"];
const storageClassInfix = ".storageclass.storage.k8s.io/";
const devicesSuffix = ".deviceclass.resource.k8s.io/devices";

export function objectCountName({ group, plural }: ResourceName): string {
  return `count/${group === "" ? plural : `${plural}.${group}`}`;
}

/** The usage of one object, by quota resource name. */
export function usageOf(resource: ResourceName, object: CountedObject): Quantities {
  const usage = new Map([[objectCountName(resource), oneUnit]]);
  if (resource.group === "resource.k8s.io" && resource.plural === "resourceclaims")
    return addResourceLists(usage, deviceUsage((object.spec ?? {}) as DeepReadonly<ResourceClaimSpec>));
  if (resource.group !== "") return usage;
  if (resourcesWithPlainCountName.includes(resource.plural)) usage.set(resource.plural, oneUnit);
  // Safe casts: a CountedObject has been checked against its schema.
  if (resource.plural === "pods") return addResourceLists(usage, podUsage(object as DeepReadonly<Pod>));
  if (resource.plural === "services")
    return addResourceLists(usage, serviceUsage((object.spec ?? {}) as DeepReadonly<ServiceSpec>));
  if (resource.plural === "persistentvolumeclaims") return addResourceLists(usage, pvcUsage(object as PvcFields));
  return usage;
}

/** Returns a pod's quota usage, excluding "count/pods". The result is empty for a terminated pod. */
function podUsage({ spec = { containers: [] }, status }: DeepReadonly<Pod>): Quantities {
  if (status?.phase === "Succeeded" || status?.phase === "Failed") return new Map();
  const usage = new Map([["pods", oneUnit]]);
  for (const [name, quantity] of podResourcesWithOverhead(spec, "requests")) {
    const isStandardResource =
      name === "cpu" || name === "memory" || name === "ephemeral-storage" || name.startsWith("hugepages-");
    if (isStandardResource) usage.set(name, quantity);
    if (isStandardResource || name.includes("/")) usage.set(`requests.${name}`, quantity);
  }
  for (const [name, quantity] of podResourcesWithOverhead(spec, "limits"))
    if (name === "cpu" || name === "memory" || name === "ephemeral-storage") usage.set(`limits.${name}`, quantity);
  return usage;
}

function serviceUsage({ type, ports = [], allocateLoadBalancerNodePorts }: DeepReadonly<ServiceSpec>): Quantities {
  const usage = new Map([["services", oneUnit]]);
  const isLoadBalancer = type === "LoadBalancer";
  const nodePorts =
    isLoadBalancer && allocateLoadBalancerNodePorts === false ? ports.filter(({ nodePort }) => nodePort) : ports;
  if (isLoadBalancer) usage.set("services.loadbalancers", oneUnit);
  if (isLoadBalancer || type === "NodePort") usage.set("services.nodeports", quantityOf(nodePorts.length));
  return usage;
}

interface PvcFields {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, string>> };
  readonly spec?: {
    readonly storageClassName?: string;
    readonly volumeAttributesClassName?: string;
    readonly resources?: { readonly requests?: Readonly<Record<string, string>> };
  };
  readonly status?: {
    readonly allocatedResources?: Readonly<Record<string, string>>;
    readonly currentVolumeAttributesClassName?: string;
    readonly modifyVolumeStatus?: { readonly targetVolumeAttributesClassName?: string };
  };
}

function pvcUsage({ metadata, spec, status }: PvcFields): Quantities {
  const usage = new Map([["persistentvolumeclaims", oneUnit]]);
  const requested = spec?.resources?.requests?.storage;
  const allocated = status?.allocatedResources?.storage;
  if (requested !== undefined) {
    // During an expansion, count the larger of the requested size and the allocated size.
    const sizes = [requested, ...(allocated === undefined ? [] : [allocated])].map((text) =>
      roundUpToInteger(parseQuantity(text)),
    );
    usage.set(
      "requests.storage",
      sizes.reduce((largest, candidate) => (candidate.nanos > largest.nanos ? candidate : largest)),
    );
  }
  const storageClass =
    metadata?.annotations?.["volume.beta.kubernetes.io/storage-class"] ?? spec?.storageClassName ?? "";
  if (storageClass !== "")
    for (const [name, quantity] of [...usage]) usage.set(storageClass + storageClassInfix + name, quantity);
  return usage;
}

/** Returns, for each device class, the maximum number of devices that could be allocated to a ResourceClaim. */
function deviceUsage({ devices }: DeepReadonly<ResourceClaimSpec>): Quantities {
  let usage: Quantities = new Map();
  for (const { exactly, firstAvailable = [] } of devices?.requests ?? []) {
    const maxCountByClass = new Map<string, number>();
    for (const { deviceClassName, allocationMode, count = 1 } of exactly ? [exactly] : firstAvailable) {
      const name = deviceClassName + devicesSuffix;
      maxCountByClass.set(
        name,
        Math.max(maxCountByClass.get(name) ?? 0, allocationMode === "All" ? maxDraListItems : Number(count)),
      );
    }
    usage = addResourceLists(usage, new Map([...maxCountByClass].map(([name, number]) => [name, quantityOf(number)])));
  }
  return usage;
}

function roundUpToInteger({ nanos, format }: Quantity): Quantity {
  const unit = 1_000_000_000n;
  return { nanos: ((nanos + unit - 1n) / unit) * unit, format };
}

/** Maps quota resource names, such as "requests.cpu", to the API resources whose objects must be counted. */
export function countedResources(names: readonly string[]): ResourceName[] {
  const found = new Map<string, ResourceName>();
  const add = (plural: string, group = "") => found.set(`${plural}.${group}`, { group, plural });
  for (const name of names) {
    if (name.startsWith("count/")) {
      const [plural = "", ...group] = name.slice("count/".length).split(".");
      add(plural, group.join("."));
    } else if (resourcesWithPlainCountName.includes(name)) add(name);
    else if (name === "services" || name.startsWith("services.")) add("services");
    else if (name === "persistentvolumeclaims" || name === "requests.storage" || name.includes(storageClassInfix))
      add("persistentvolumeclaims");
    else if (name.endsWith(devicesSuffix)) add("resourceclaims", "resource.k8s.io");
    else add("pods");
  }
  return [...found.values()];
}

/** Whether the object matches all of the quota's scopes. */
export function isInScope(
  quota: DeepReadonly<ResourceQuotaSpec>,
  resource: ResourceName,
  object: CountedObject,
): boolean {
  const requirements = [
    ...(quota.scopes ?? []).map((scopeName) => ({ scopeName, operator: "Exists" })),
    ...(quota.scopeSelector?.matchExpressions ?? []),
  ];
  if (requirements.length === 0) return true;
  if (resource.group !== "") return false;
  if (resource.plural === "persistentvolumeclaims")
    return requirements.every((requirement) => pvcMatches(requirement, object as PvcFields));
  if (resource.plural !== "pods") return false;
  const { spec = { containers: [] } } = object as DeepReadonly<Pod>;
  return requirements.every((requirement) => podMatches(requirement, spec));
}

type Requirement = DeepReadonly<ScopedResourceSelectorRequirement>;

function podMatches(requirement: Requirement, spec: DeepReadonly<PodSpec>): boolean {
  switch (requirement.scopeName) {
    case "Terminating":
      return spec.activeDeadlineSeconds !== undefined;
    case "NotTerminating":
      return spec.activeDeadlineSeconds === undefined;
    case "BestEffort":
      return qosClass(spec) === "BestEffort";
    case "NotBestEffort":
      return qosClass(spec) !== "BestEffort";
    case "PriorityClass":
      return nameMatches(requirement, spec.priorityClassName);
    case "CrossNamespacePodAffinity":
      return hasCrossNamespaceAffinity(spec);
    default:
      return false;
  }
}

function pvcMatches(requirement: Requirement, { spec, status }: PvcFields): boolean {
  if (requirement.scopeName !== "VolumeAttributesClass") return false;
  const names = [
    spec?.volumeAttributesClassName,
    status?.currentVolumeAttributesClassName,
    status?.modifyVolumeStatus?.targetVolumeAttributesClassName,
  ].filter((name) => name !== undefined && name !== "");
  return names.length === 0
    ? nameMatches(requirement, undefined)
    : names.some((name) => nameMatches(requirement, name));
}

const operators = { In: "in", NotIn: "notin", Exists: "exists", DoesNotExist: "!" } as const;

function nameMatches({ operator, values = [] }: Requirement, name: string | undefined): boolean {
  const labelOperator = Object.entries(operators).find(([key]) => key === operator)?.[1];
  return (
    labelOperator !== undefined &&
    matchesLabels([{ key: "name", operator: labelOperator, values }], name ? { name } : {})
  );
}

function hasCrossNamespaceAffinity({ affinity }: DeepReadonly<PodSpec>): boolean {
  return [affinity?.podAffinity, affinity?.podAntiAffinity].some((candidate) =>
    [
      ...(candidate?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
      ...(candidate?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map(
        ({ podAffinityTerm }) => podAffinityTerm,
      ),
    ].some(({ namespaces = [], namespaceSelector }) => namespaces.length > 0 || namespaceSelector !== undefined),
  );
}

const computeResources = ["cpu", "limits.cpu", "limits.memory", "memory", "requests.cpu", "requests.memory"];

/**
 * If a quota restricts CPU or memory, every container must specify the corresponding request or limit. Returns an error
 * message if any is missing. `names` lists the quota's resources.
 */
export function missingResourcesMessage(names: readonly string[], spec: DeepReadonly<PodSpec>): string | undefined {
  const missing = computeResources.flatMap((name) => {
    if (!names.includes(name)) return [];
    const part = name.startsWith("limits.") ? "limits" : "requests";
    const resource = name.slice(name.indexOf(".") + 1);
    if (spec.resources?.[part]?.[resource] !== undefined) return [];
    const unspecified = [...spec.containers, ...(spec.initContainers ?? [])]
      .filter(({ resources }) => resources?.[part]?.[resource] === undefined)
      .map((container) => container.name);
    return unspecified.length === 0 ? [] : [`${name} for: ${unspecified.sort().join(",")}`];
  });
  return missing.length === 0 ? undefined : `must specify ${missing.join("; ")}`;
}

/**
 * Returns the time at which a terminating pod stops counting against quota. Without such a deadline, a pod on a lost
 * node would block its replacement forever. The time is `deletionTimestamp` (the end of the grace period), plus a
 * second grace period, plus one minute for clock skew between servers.
 */
export function quotaReleaseTimeMs({ metadata }: { readonly metadata?: DeepReadonly<ObjectMeta> | undefined }): number {
  const { deletionTimestamp, deletionGracePeriodSeconds = 0 } = metadata ?? {};
  if (deletionTimestamp === undefined) return Number.POSITIVE_INFINITY;
  return Date.parse(deletionTimestamp) + Number(deletionGracePeriodSeconds) * 1000 + 60_000;
}

/** Computes a quota's status. `objects` must include all objects of the resources that `countedResources` returns. */
export function computeQuotaStatus(
  spec: DeepReadonly<ResourceQuotaSpec>,
  objects: Iterable<readonly [ResourceName, CountedObject & { readonly metadata?: DeepReadonly<ObjectMeta> }]>,
  nowMs: number,
): ResourceQuotaStatus {
  const { hard = {} } = spec;
  let total: Quantities = new Map();
  for (const [resource, object] of objects) {
    if (!isInScope(spec, resource, object)) continue;
    const usage = usageOf(resource, object);
    const isReleased = resource.group === "" && resource.plural === "pods" && quotaReleaseTimeMs(object) <= nowMs;
    total = addResourceLists(total, isReleased ? new Map([...usage].filter(([name]) => name === "count/pods")) : usage);
  }
  const used = Object.keys(hard).map((name) => [name, formatQuantity(total.get(name) ?? zeroQuantity)] as const);
  return { hard: { ...hard }, used: Object.fromEntries(used) };
}

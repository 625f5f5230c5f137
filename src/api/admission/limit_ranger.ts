import { type LimitRange, limitRangeKind } from "../../kinds/core/limit_range.ts";
import { podResources } from "../../kinds/core/pod/resources.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { Pod } from "../../kinds/core/pod.ts";
import type { LimitRangeItem } from "../../kinds/core/quota/limit_range_spec.ts";
import { checkMessage, checkObject } from "../../kinds/machinery/check.ts";
import { parseQuantities, type Quantities } from "../../kinds/machinery/quantities.ts";
import { compareQuantities, formatQuantity, type Quantity } from "../../kinds/machinery/quantity.ts";
import { isRecord } from "../../lib/record.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

const limitRangerAnnotation = "kubernetes.io/limit-ranger";

/** Applies the namespace's LimitRanges: sets default container resources, and enforces the limits on pods and PVCs. */
export class LimitRanger implements AdmissionPlugin {
  readonly name = "LimitRanger";
  readonly #limitRanges: WatchedObjects;

  constructor(limitRanges: WatchedObjects) {
    this.#limitRanges = limitRanges;
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    if (!isPodCreateOrResize(request)) return;
    return this.#forEachLimitRange(request, (limitRange) => {
      const { object } = request;
      if (object === undefined) return;
      const pod = structuredClone(checkMessage(Pod, object).object);
      const defaultsApplied = setDefaults(pod.spec, limitRange);
      if (defaultsApplied.length === 0) return;
      object.spec = pod.spec;
      object.metadata.annotations = {
        ...object.metadata.annotations,
        [limitRangerAnnotation]: `LimitRanger plugin set: ${defaultsApplied.join("; ")}`,
      };
    });
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    if (!isPodCreateOrResize(request) && !isPvcWrite(request)) return;
    return this.#forEachLimitRange(request, ({ spec }) => {
      const problems = (spec?.limits ?? []).flatMap((item) => problemsOf(item, request));
      if (problems.length === 0) return;
      throw admissionForbidden(request, problems.length === 1 ? problems.join() : `[${problems.join(", ")}]`);
    });
  }

  #forEachLimitRange(
    { namespace }: AdmissionRequest,
    callback: (limitRange: LimitRange) => void,
  ): void | Promise<void> {
    const loading = this.#limitRanges.ensureLoaded();
    const visitAll = () => {
      const limitRanges = this.#limitRanges.byName(namespace);
      if (limitRanges.size === 0) return;
      for (const [, object] of [...limitRanges].sort(([a], [b]) => (a < b ? -1 : 1)))
        callback(checkObject(limitRangeKind, object).object);
    };
    return loading ? loading.then(visitAll) : visitAll();
  }
}

/** Whether the request creates or resizes a pod. */
function isPodCreateOrResize({ kind, operation, subresource }: AdmissionRequest): boolean {
  if (kind.group !== "" || kind.plural !== "pods") return false;
  return subresource === undefined ? operation === "CREATE" : subresource === "resize";
}

function isPvcWrite({ kind, operation, subresource, old }: AdmissionRequest): boolean {
  if (kind.group !== "" || kind.plural !== "persistentvolumeclaims" || subresource !== undefined) return false;
  return operation === "CREATE" || (operation === "UPDATE" && old?.metadata.deletionTimestamp === undefined);
}

/** Sets default resources, and describes them for the annotation: "cpu, memory request for container web". */
function setDefaults(spec: PodSpec | undefined, { spec: limitRangeSpec }: LimitRange): string[] {
  const item = limitRangeSpec?.limits.find(({ type }) => type === "Container");
  if (spec === undefined || item === undefined) return [];
  const descriptions: string[] = [];
  const applyDefaults = (containers: PodSpec["containers"], containerType: string) => {
    for (const container of containers) {
      const { resources = {} } = container;
      for (const [field, label, defaults] of [
        ["requests", "request", item.defaultRequest],
        ["limits", "limit", item.default],
      ] as const) {
        const missingDefaults = Object.entries(defaults ?? {}).filter(
          ([name]) => resources[field]?.[name] === undefined,
        );
        if (missingDefaults.length === 0) continue;
        resources[field] = { ...resources[field], ...Object.fromEntries(missingDefaults) };
        const names = missingDefaults.map(([name]) => name).sort();
        descriptions.push(`${names.join(", ")} ${label} for ${containerType} ${container.name}`);
      }
      container.resources = resources;
    }
  };
  applyDefaults(spec.containers, "container");
  applyDefaults(spec.initContainers ?? [], "init container");
  return descriptions;
}

interface RequestsAndLimits {
  readonly requests: Quantities;
  readonly limits: Quantities;
}

function problemsOf(item: LimitRangeItem, request: AdmissionRequest): string[] {
  if (isPvcWrite(request)) return item.type === "PersistentVolumeClaim" ? pvcProblems(item, request) : [];
  const { spec } = checkMessage(Pod, request.object).object;
  if (spec === undefined) return [];
  if (item.type === "Pod")
    return minMaxAndRatioProblems(item, {
      requests: podResources(spec, "requests"),
      limits: podResources(spec, "limits"),
    });
  if (item.type !== "Container") return [];
  return [...spec.containers, ...(spec.initContainers ?? [])].flatMap(({ resources }) =>
    minMaxAndRatioProblems(item, {
      requests: parseQuantities(resources?.requests),
      limits: parseQuantities(resources?.limits),
    }),
  );
}

function pvcProblems(item: LimitRangeItem, { object }: AdmissionRequest): string[] {
  const resources = isRecord(object?.spec) ? object.spec.resources : undefined;
  const requests = isRecord(resources) && isRecord(resources.requests) ? resources.requests : {};
  const storage = typeof requests.storage === "string" ? { storage: requests.storage } : undefined;
  const amounts = { requests: parseQuantities(storage), limits: new Map<string, Quantity>() };
  return [...minProblems(item, amounts), ...maxProblems(item, amounts, "requests", ["requests"])];
}

function minMaxAndRatioProblems(item: LimitRangeItem, amounts: RequestsAndLimits): string[] {
  return [
    ...minProblems(item, amounts),
    ...maxProblems(item, amounts, "limits", ["limits", "requests"]),
    ...ratioProblems(item, amounts),
  ];
}

/**
 * Returns a message for each resource that is below the LimitRange's minimum. The messages are the same as in
 * Kubernetes.
 */
function minProblems({ type, min }: LimitRangeItem, amounts: RequestsAndLimits): string[] {
  return [...parseQuantities(min)].flatMap(([name, minimum]) => {
    const text = `minimum ${name} usage per ${type} is ${formatQuantity(minimum)}`;
    if (!amounts.requests.has(name)) return [`${text}.  No request is specified`];
    return describeViolations(name, minimum, amounts, ["requests", "limits"], -1)
      .map((violation) => `${text}, but ${violation}`)
      .slice(0, 1);
  });
}

function maxProblems(
  { type, max }: LimitRangeItem,
  amounts: RequestsAndLimits,
  requiredField: keyof RequestsAndLimits,
  checkedFields: readonly (keyof RequestsAndLimits)[],
): string[] {
  return [...parseQuantities(max)].flatMap(([name, bound]) => {
    const text = `maximum ${name} usage per ${type} is ${formatQuantity(bound)}`;
    if (!amounts[requiredField].has(name)) return [`${text}.  No ${requiredField.slice(0, -1)} is specified`];
    return describeViolations(name, bound, amounts, checkedFields, 1)
      .map((violation) => `${text}, but ${violation}`)
      .slice(0, 1);
  });
}

/**
 * Describes each request or limit that violates `bound`, such as "request is 5Gi". Pass -1 as `violatingSign` if
 * `bound` is a minimum, and 1 if it is a maximum.
 */
function describeViolations(
  name: string,
  bound: Quantity,
  amounts: RequestsAndLimits,
  fields: readonly (keyof RequestsAndLimits)[],
  violatingSign: -1 | 1,
): string[] {
  return fields.flatMap((field) => {
    const amount = amounts[field].get(name);
    if (amount === undefined || compareQuantities(amount, bound) !== violatingSign) return [];
    return [`${field.slice(0, -1)} is ${formatQuantity(amount)}`];
  });
}

function ratioProblems(
  { type, maxLimitRequestRatio }: LimitRangeItem,
  { requests, limits }: RequestsAndLimits,
): string[] {
  return [...parseQuantities(maxLimitRequestRatio)].flatMap(([name, bound]) => {
    const text = `${name} max limit to request ratio per ${type} is ${formatQuantity(bound)}`;
    const request = requests.get(name);
    const limit = limits.get(name);
    if (!request?.nanos) return [`${text}, but no request is specified or request is 0`];
    if (!limit?.nanos) return [`${text}, but no limit is specified or limit is 0`];
    if (limit.nanos * 1_000_000_000n <= bound.nanos * request.nanos) return [];
    return [`${text}, but provided ratio is ${(Number(limit.nanos) / Number(request.nanos)).toFixed(6)}`];
  });
}

import { compareQuantities, formatQuantity, parseQuantity } from "../../machinery/quantity.ts";
import { podResources } from "./resources.ts";
import type { PodSpec } from "./spec.ts";

/**
 * Fills in missing pod-level requests and limits from the containers' values. This runs after admission, so that
 * injected containers and LimitRange defaults are included.
 */
export function defaultPodLevelResources(spec: PodSpec): void {
  const { resources } = spec;
  const requests = { ...resources?.requests };
  const limits = { ...resources?.limits };
  if (resources === undefined || Object.keys({ ...requests, ...limits }).length === 0) return;
  const containers = [...spec.containers, ...(spec.initContainers ?? [])];
  const withoutPodResources = { ...spec, resources: undefined };
  const [containerRequests, containerLimits] = [
    podResources(withoutPodResources, "requests"),
    podResources(withoutPodResources, "limits"),
  ];

  for (const name of ["cpu", "memory"]) {
    const sum = containerRequests.get(name);
    const request = requests[name] ?? (sum === undefined ? limits[name] : formatQuantity(sum));
    if (request === undefined) continue;
    requests[name] = request;
    const total = containerLimits.get(name);
    // If any container has no limit, the pod gets no default limit.
    if (total === undefined || containers.some((container) => container.resources?.limits?.[name] === undefined))
      continue;
    limits[name] ??= compareQuantities(parseQuantity(request), total) > 0 ? request : formatQuantity(total);
  }
  if (Object.keys(requests).length > 0) resources.requests = requests;
  if (Object.keys(limits).length > 0) resources.limits = limits;
}

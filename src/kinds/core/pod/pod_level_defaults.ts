import { compareQuantities, formatQuantity, parseQuantity } from "../../machinery/quantity.ts";
import { podResources } from "./resources.ts";
import type { PodSpec } from "./spec.ts";

/**
 * Fills in missing pod-level requests and limits from the containers' values. This runs after admission, so that
 * injected containers and LimitRange defaults are included.
 */
export function applyPodLevelResourceDefaults(spec: PodSpec): void {
  const { resources } = spec;
  const requests = { ...resources?.requests };
  const limits = { ...resources?.limits };
  if (resources === undefined || Object.keys({ ...requests, ...limits }).length === 0) return;
  const containers = [...spec.containers, ...(spec.initContainers ?? [])];
  const withoutPodResources = { ...spec, resources: undefined };
  const containerRequests = podResources(withoutPodResources, "requests");
  const containerLimits = podResources(withoutPodResources, "limits");

  for (const name of ["cpu", "memory"]) {
    const totalRequest = containerRequests.get(name);
    const request = requests[name] ?? (totalRequest === undefined ? limits[name] : formatQuantity(totalRequest));
    if (request === undefined) continue;
    requests[name] = request;
    const totalLimit = containerLimits.get(name);
    // If any container has no limit, the pod gets no default limit.
    if (totalLimit === undefined || containers.some((container) => container.resources?.limits?.[name] === undefined))
      continue;
    limits[name] ??= compareQuantities(parseQuantity(request), totalLimit) > 0 ? request : formatQuantity(totalLimit);
  }
  if (Object.keys(requests).length > 0) resources.requests = requests;
  if (Object.keys(limits).length > 0) resources.limits = limits;
}

import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import type { PolicyPod } from "./policy_plan.ts";

/**
 * Extracts the fields of a pod that policies depend on. Returns undefined for a pod that uses the host network, has no
 * IP yet, or has terminated. Pass `address` for a local pod whose IP has not reached the API yet.
 */
export function policyPod(pod: Observed<Pod>, nodeName: string, address = pod.status.podIP): PolicyPod | undefined {
  const { metadata, spec, status } = pod;
  const isTerminated = status.phase === "Succeeded" || status.phase === "Failed";
  if (spec.hostNetwork || isTerminated || !address) return undefined;
  const ports = [...spec.containers, ...(spec.initContainers ?? [])].flatMap((container) => container.ports ?? []);
  return {
    namespace: metadata.namespace ?? "",
    labels: metadata.labels ?? {},
    address,
    ports: ports.flatMap(({ name, protocol = "TCP", containerPort: port }) =>
      name ? [{ name, protocol: protocol.toLowerCase(), port }] : [],
    ),
    isLocal: spec.nodeName === nodeName,
  };
}

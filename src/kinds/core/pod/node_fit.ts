/**
 * Checks whether a pod fits a node. The scheduler runs these checks before binding a pod. The kubelet runs them for
 * pods that bypass the scheduler.
 */
import type { Observed } from "../../kind.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { Node, Taint } from "../node.ts";
import type { NodeSelectorRequirement, NodeSelectorTerm, Toleration } from "./node_selector.ts";
import type { PodSpec } from "./spec.ts";

type NodeWithMetadata = Pick<Observed<Node>, "metadata">;

export function tolerates(tolerations: DeepReadonly<Toleration[]>, taint: DeepReadonly<Taint>): boolean {
  return tolerations.some(({ key = "", operator = "Equal", value = "", effect = "" }) => {
    if (effect !== "" && effect !== taint.effect) return false;
    if (key === "") return operator === "Exists";
    if (key !== taint.key) return false;
    return operator === "Exists" || value === (taint.value ?? "");
  });
}

/** Whether the node matches the pod's nodeSelector and its required node affinity. */
export function matchesNodeSelection(spec: DeepReadonly<PodSpec>, node: NodeWithMetadata): boolean {
  const labels = node.metadata.labels ?? {};
  for (const [key, value] of Object.entries(spec.nodeSelector ?? {})) if (labels[key] !== value) return false;
  const required = spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return required === undefined || required.nodeSelectorTerms.some((term) => matchesNodeTerm(term, node));
}

/** Whether the node satisfies all requirements of the term. An empty term matches no node. */
export function matchesNodeTerm(term: DeepReadonly<NodeSelectorTerm>, { metadata }: NodeWithMetadata): boolean {
  const { matchExpressions = [], matchFields = [] } = term;
  if (matchExpressions.length + matchFields.length === 0) return false;
  const labels = metadata.labels ?? {};
  const fields: Readonly<Record<string, string>> = { "metadata.name": metadata.name };
  return (
    matchExpressions.every((requirement) => matchesRequirement(requirement, labels[requirement.key])) &&
    matchFields.every((requirement) => matchesRequirement(requirement, fields[requirement.key]))
  );
}

function matchesRequirement(
  { operator, values = [] }: DeepReadonly<NodeSelectorRequirement>,
  value: string | undefined,
): boolean {
  switch (operator) {
    case "In":
      return value !== undefined && values.includes(value);
    case "NotIn":
      return value === undefined || !values.includes(value);
    case "Exists":
      return value !== undefined;
    case "DoesNotExist":
      return value === undefined;
    case "Gt":
    case "Lt": {
      const [bound = ""] = values;
      if (value === undefined || !/^-?\d+$/.test(value) || !/^-?\d+$/.test(bound)) return false;
      return operator === "Gt" ? Number(value) > Number(bound) : Number(value) < Number(bound);
    }
    default:
      return false;
  }
}

interface HostPort {
  readonly ip: string;
  readonly port: number;
  readonly protocol: string;
}

function hostPorts(spec: DeepReadonly<PodSpec>): HostPort[] {
  const sidecars = (spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always");
  return [...spec.containers, ...sidecars].flatMap(({ ports = [] }) =>
    ports.flatMap(({ hostPort, containerPort, hostIP, protocol = "TCP" }) => {
      const port = hostPort || (spec.hostNetwork ? containerPort : 0);
      return port ? [{ ip: hostIP || "0.0.0.0", port, protocol }] : [];
    }),
  );
}

/** Whether one of the pod's host ports conflicts with a host port of the other pods. */
export function hasHostPortConflict(spec: DeepReadonly<PodSpec>, others: readonly DeepReadonly<PodSpec>[]): boolean {
  const requestedPorts = hostPorts(spec);
  if (requestedPorts.length === 0) return false;
  const usedPorts = others.flatMap(hostPorts);
  return requestedPorts.some((candidate) =>
    usedPorts.some(
      (other) =>
        candidate.port === other.port &&
        candidate.protocol === other.protocol &&
        (candidate.ip === other.ip || candidate.ip === "0.0.0.0" || other.ip === "0.0.0.0"),
    ),
  );
}

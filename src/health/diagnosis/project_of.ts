/** Finds the project of a workload: its Compose project, Helm release or part-of label, or else its namespace. */
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { ClusterApp } from "./apps.ts";

export interface ProjectName {
  readonly name: string;
  /** Where the name comes from. */
  readonly origin: "compose" | "helm" | "label" | "namespace";
}

export function projectOf(workload: Pick<ClusterApp, "metadata" | "labels" | "namespace">): ProjectName {
  const { metadata, namespace } = workload;
  const labels = { ...workload.labels, ...metadata.labels };
  const isFromHelm = labels["app.kubernetes.io/managed-by"] === "Helm";
  const candidates = [
    ["compose", labels[composeProjectLabel]],
    ["helm", metadata.annotations?.["meta.helm.sh/release-name"]],
    ["helm", isFromHelm ? labels["app.kubernetes.io/instance"] : undefined],
    ["label", labels["app.kubernetes.io/part-of"]],
  ] as const;
  const [origin, name] = candidates.find(([, value]) => value) ?? [];
  return origin && name ? { origin, name } : { origin: "namespace", name: namespace };
}

/** The project's name, after its namespace if that differs. */
export const qualifiedProjectOf = (workload: Parameters<typeof projectOf>[0]): string =>
  [...new Set([workload.namespace, projectOf(workload).name])].join("/");

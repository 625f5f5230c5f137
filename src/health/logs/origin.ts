/** Names the app and the service that a container's lines belong to. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { composeProjectLabel, scheduledForLabel } from "../../wherry_api/deploy/compose_label.ts";
import { composeServiceLabel } from "../../wherry_api/storage/image_volumes.ts";

type PodMetadata = Pick<Observed<Pod>["metadata"], "name" | "labels" | "ownerReferences">;

/** Reads it from the names that the controllers generate, because a node cannot read every owner. */
export function workloadNameOf({ name, labels, ownerReferences }: PodMetadata): string {
  const owner = ownerReferences?.find(({ controller }) => controller);
  if (owner?.kind === "Job") return owner.name.replace(/-\d{8,}$/, "");
  const hash = `-${labels?.["pod-template-hash"]}`;
  if (owner?.kind === "ReplicaSet" && owner.name.endsWith(hash)) return owner.name.slice(0, -hash.length);
  return owner === undefined || owner.kind === "Node" ? name : owner.name;
}

/**
 * The pod of a scheduled command lacks its project's label. It is taken from the service's pod among `neighbours`,
 * which are in the same namespace, or else from the namespace.
 */
export function appAndServiceOf(
  pod: PodMetadata,
  container: string,
  neighbours: () => readonly PodMetadata[],
  namespaceLabels: PodMetadata["labels"],
): { readonly app: string; readonly service: string } {
  const project = pod.labels?.[composeProjectLabel];
  const scheduledFor = pod.labels?.[scheduledForLabel];
  if (scheduledFor === undefined) return { app: project ?? "", service: project ? container : workloadNameOf(pod) };
  const labels = neighbours().find((one) => one.labels?.[composeServiceLabel] === scheduledFor)?.labels;
  const app = labels?.[composeProjectLabel] ?? namespaceLabels?.[composeProjectLabel] ?? "";
  return { app, service: workloadNameOf(pod) };
}

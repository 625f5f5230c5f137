/** Lists the revisions (current and earlier pod templates) of a workload. The functions here are pure. */
import type { ControllerRevision } from "../../../kinds/apps/controller_revision.ts";
import type { ReplicaSet } from "../../../kinds/apps/replica_set.ts";
import type { Observed } from "../../../kinds/kind.ts";

export interface Revision {
  /** The name of its ReplicaSet or ControllerRevision. */
  readonly name: string;
  readonly number: number;
  readonly createdAt: string;
  readonly images: readonly string[];
  /** The change-cause annotation. */
  readonly cause: string | undefined;
  /** The pod template to roll back to. */
  readonly template: unknown;
}

const changeCauseAnnotation = "kubernetes.io/change-cause";

/** The revisions of the Deployment with this uid, newest first. */
export function deploymentRevisionsOf(replicaSets: readonly Observed<ReplicaSet>[], uid: string): Revision[] {
  return replicaSets
    .filter(({ metadata }) => metadata.ownerReferences?.some((owner) => owner.uid === uid))
    .map(({ metadata, spec }) => {
      const { "pod-template-hash": _, ...labels } = spec.template?.metadata?.labels ?? {};
      return {
        name: metadata.name,
        number: Number(metadata.annotations?.["deployment.kubernetes.io/revision"] ?? 0),
        createdAt: metadata.creationTimestamp,
        cause: metadata.annotations?.[changeCauseAnnotation],
        images: (spec.template?.spec?.containers ?? []).map(({ image = "" }) => image),
        template: { ...spec.template, metadata: { ...spec.template?.metadata, labels } },
      };
    })
    .sort((a, b) => b.number - a.number);
}

interface ControllerRevisionData {
  readonly spec?: {
    readonly template?: {
      readonly $patch?: string;
      readonly spec?: { readonly containers?: readonly { readonly image?: string }[] };
    };
  };
}

/** The revisions of the StatefulSet or DaemonSet with this uid, newest first. */
export function controllerRevisionsOf(
  controllerRevisions: readonly Observed<ControllerRevision>[],
  uid: string,
): Revision[] {
  return controllerRevisions
    .filter(({ metadata }) => metadata.ownerReferences?.some((owner) => owner.uid === uid))
    .map(({ metadata, data, revision }) => {
      // Safe cast: the StatefulSet and DaemonSet controllers both write this format.
      const { $patch: _, ...template } = (data as ControllerRevisionData | null)?.spec?.template ?? {};
      return {
        name: metadata.name,
        number: Number(revision),
        createdAt: metadata.creationTimestamp,
        cause: metadata.annotations?.[changeCauseAnnotation],
        images: (template.spec?.containers ?? []).map(({ image = "" }) => image),
        template,
      };
    })
    .sort((a, b) => b.number - a.number);
}

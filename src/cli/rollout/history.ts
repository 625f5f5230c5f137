import { lastAppliedAnnotation } from "../../apps/model/patch/last_applied.ts";
import { readList } from "../../client/rest/object.ts";
import { controllerRevisionKind } from "../../kinds/apps/controller_revision.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../kinds/apps/replica_set.ts";
import type { PodTemplateSpec } from "../../kinds/core/pod/spec.ts";
import type { Observed } from "../../kinds/kind.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Session } from "../cli.ts";
import { changeCauseAnnotation, revisionAnnotation, revisionsOf, type Workload } from "./workload.ts";

/** A revision of a workload's pod template. The workload can be rolled back to it. */
export interface RolloutRevision {
  readonly number: number;
  readonly createdAt: string;
  /**
   * True if a rollback reused this revision and gave it a new number. `createdAt` is then the original creation time,
   * not the time of the rollback. Set only for Deployments.
   */
  readonly isReused?: boolean;
  readonly changeCause: string | undefined;
  /** The template that the pods were created from. */
  readonly template: DeepReadonly<PodTemplateSpec>;
  /** The template as it appears in the workload's spec, without the pod-template-hash label. */
  readonly workloadTemplate: DeepReadonly<PodTemplateSpec>;
  /** The patch that rolls the workload back to this revision. */
  readonly rollbackPatch: { readonly contentType: string; readonly body: unknown };
}

/** Lists a workload's revisions, oldest first. */
export async function rolloutHistory(session: Session, workload: Workload): Promise<RolloutRevision[]> {
  if (workload.type === "Deployment") {
    const { object } = workload;
    return (await revisionsOf(session, object)).map(({ number, replicaSet }) =>
      replicaSetRevision(object, number, replicaSet),
    );
  }
  const { metadata, spec } = workload.object;
  const labelSelector = selectorString(spec.selector);
  const all = await readList(session.api, controllerRevisionKind, metadata.namespace, { labelSelector });
  return all
    .filter((revision) => revision.metadata.ownerReferences?.some(({ uid }) => uid === metadata.uid) === true)
    .map(({ metadata: { annotations, creationTimestamp }, revision, data }) => {
      // Safe cast: the controllers store a patch of the template here, and the API has checked that it is an object.
      const patch = data as DeepReadonly<{ spec?: { template?: PodTemplateSpec & { $patch?: string } } }>;
      const { $patch: _replace, ...template } = patch.spec?.template ?? {};
      return {
        number: Number(revision),
        createdAt: creationTimestamp,
        changeCause: annotations?.[changeCauseAnnotation],
        template,
        workloadTemplate: template,
        rollbackPatch: { contentType: "application/strategic-merge-patch+json", body: data },
      };
    })
    .sort((a, b) => a.number - b.number);
}

/** Annotations that belong to the Deployment itself, not to one of its revisions. */
const deploymentOnlyAnnotations = [
  lastAppliedAnnotation,
  revisionAnnotation,
  "deployment.kubernetes.io/revision-history",
  "deployment.kubernetes.io/desired-replicas",
  "deployment.kubernetes.io/max-replicas",
  "deprecated.deployment.rollback.to",
];

function replicaSetRevision(
  deployment: Observed<Deployment>,
  number: number,
  { metadata, spec: { template = {} } }: Observed<ReplicaSet>,
): RolloutRevision {
  const { "pod-template-hash": _, ...labels } = template.metadata?.labels ?? {};
  const workloadTemplate = { ...template, metadata: { ...template.metadata, labels } };
  const fromDeployment = Object.entries(deployment.metadata.annotations ?? {}).filter(([key]) =>
    deploymentOnlyAnnotations.includes(key),
  );
  const fromReplicaSet = Object.entries(metadata.annotations ?? {}).filter(
    ([key]) => !deploymentOnlyAnnotations.includes(key),
  );
  return {
    number,
    createdAt: metadata.creationTimestamp,
    isReused: metadata.annotations?.["deployment.kubernetes.io/revision-history"] !== undefined,
    changeCause: metadata.annotations?.[changeCauseAnnotation],
    template,
    workloadTemplate,
    rollbackPatch: {
      contentType: "application/json-patch+json",
      body: [
        { op: "replace", path: "/spec/template", value: workloadTemplate },
        {
          op: "replace",
          path: "/metadata/annotations",
          value: Object.fromEntries([...fromDeployment, ...fromReplicaSet]),
        },
      ],
    },
  };
}

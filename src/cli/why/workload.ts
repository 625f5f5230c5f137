import type { AnyObject } from "../../client/rest/object.ts";
import type { Revision, WorkloadView } from "../../health/diagnosis/observation.ts";
import { rolloutOf } from "../../health/diagnosis/rollout.ts";
import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { PodTemplateSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { AnyKind, Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isRecord } from "../../lib/record.ts";
import { isStoppedByDeploy } from "../../wherry_api/deploy/compose_label.ts";
import type { Cli } from "../cli.ts";
import { rolloutHistory } from "../rollout/history.ts";
import type { Workload } from "../rollout/workload.ts";

interface Owner {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}
interface OwnedMetadata {
  readonly ownerReferences?: readonly (Owner & { readonly controller?: boolean | undefined })[] | undefined;
}

/** Indexes objects by UID, to follow ownership chains such as pod -> ReplicaSet -> Deployment or Job -> CronJob. */
export function buildOwnerIndex(objects: readonly AnyObject[]) {
  const byUid = new Map(objects.map((ownerObject) => [ownerObject.metadata?.uid ?? "", ownerObject]));
  const ancestors = (metadata: OwnedMetadata): Owner[] => {
    const owner = metadata.ownerReferences?.find(({ controller }) => controller === true);
    if (owner === undefined) return [];
    // Safe cast: the server has validated the object's metadata.
    const ownerMetadata = byUid.get(owner.uid)?.metadata as OwnedMetadata | undefined;
    return [owner, ...(ownerMetadata === undefined ? [] : ancestors(ownerMetadata))];
  };
  /** The names of the objects that an object owns, directly or indirectly. */
  const descendantNames = (uid: string): string[] =>
    objects
      .filter(({ metadata }) => ancestors((metadata ?? {}) as OwnedMetadata).some((owner) => owner.uid === uid))
      .flatMap(({ metadata }) => metadata?.name ?? []);
  return { ancestors, descendantNames };
}

export async function workloadView(
  cli: Cli,
  kind: AnyKind,
  object: AnyObject,
  owners: ReturnType<typeof buildOwnerIndex>,
  pods: readonly Observed<Pod>[],
): Promise<WorkloadView | undefined> {
  const spec = isRecord(object.spec) ? object.spec : {};
  const specWithTemplate = isRecord(spec.jobTemplate) && isRecord(spec.jobTemplate.spec) ? spec.jobTemplate.spec : spec;
  // Safe cast: the server has validated the workload's pod template.
  const template = specWithTemplate.template as DeepReadonly<PodTemplateSpec> | undefined;
  if (template?.spec === undefined) return undefined;
  const session = await cli.session();
  const uid = object.metadata?.uid ?? "";
  const type = kind.kind;
  const rolloutWorkload =
    type === "Deployment" || type === "StatefulSet" || type === "DaemonSet"
      ? // Safe cast: the server has validated objects of these kinds.
        ({ type, object: object as unknown as Observed<Deployment & StatefulSet & DaemonSet> } as Workload)
      : undefined;
  const history = rolloutWorkload === undefined ? [] : await rolloutHistory(session, rolloutWorkload).catch(() => []);
  const revisions: Revision[] = [];
  for (const { number, createdAt, isReused, template: revisionTemplate } of history) {
    if (revisionTemplate.spec === undefined) continue;
    const createdMs = timeMs(createdAt) ?? 0;
    const previousMs = revisions.at(-1)?.atMs ?? 0;
    // A rollback reuses an old revision, so the revision's creation time is not the time of the rollback. If the
    // rollback is the latest change, its time can be read from `managedFields`. Otherwise the time is unknown.
    const isRollback = isReused === true || createdMs < previousMs;
    const rolledBackMs = isRollback && number === history.at(-1)?.number ? templateWrittenMs(object) : undefined;
    const atMs = Math.max(createdMs, previousMs, rolledBackMs ?? 0);
    revisions.push({
      number,
      atMs,
      isTimeLowerBound: isRollback && rolledBackMs === undefined,
      template: revisionTemplate.spec,
    });
  }
  const desiredNodeCount = isRecord(object.status) ? object.status.desiredNumberScheduled : undefined;
  const replicas = type === "CronJob" ? 0 : (spec.replicas ?? desiredNodeCount);
  const ownedPods = pods.filter(({ metadata }) => owners.ancestors(metadata).some((owner) => owner.uid === uid));
  return {
    rollout: rolloutOf(type, object, ownedPods, cli.env.clock.now()),
    kind: type,
    typeName: kind.singular,
    name: object.metadata?.name ?? "",
    namespace: session.namespace,
    uid,
    createdAt: object.metadata?.creationTimestamp,
    replicas: typeof replicas === "number" ? replicas : undefined,
    isStoppedByDeploy: isStoppedByDeploy(object.metadata?.annotations),
    template: template.spec,
    labels: template.metadata?.labels ?? {},
    dependentNames: owners.descendantNames(uid),
    revisions,
  };
}

/** Returns when the pod template was last written, according to the object's `managedFields`. */
function templateWrittenMs({ metadata }: AnyObject): number | undefined {
  const entries: readonly unknown[] = Array.isArray(metadata?.managedFields) ? metadata.managedFields : [];
  const times = entries.filter(isRecord).flatMap(({ fieldsV1, time }) => {
    const spec = isRecord(fieldsV1) ? fieldsV1["f:spec"] : undefined;
    return isRecord(spec) && "f:template" in spec && typeof time === "string" ? (timeMs(time) ?? []) : [];
  });
  return times.length === 0 ? undefined : Math.max(...times);
}

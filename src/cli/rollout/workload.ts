import { readList, readObject } from "../../client/rest/object.ts";
import { type DaemonSet, daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { type Deployment, deploymentKind } from "../../kinds/apps/deployment.ts";
import { type ReplicaSet, replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { type StatefulSet, statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import type { Observed } from "../../kinds/kind.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import type { Cli, Session } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { parseObjectRef } from "../objects/resource_args.ts";

export const revisionAnnotation = "deployment.kubernetes.io/revision";
export const changeCauseAnnotation = "kubernetes.io/change-cause";

/** The kinds that have rollouts. */
export type Workload =
  | { readonly type: "Deployment"; readonly object: Observed<Deployment> }
  | { readonly type: "DaemonSet"; readonly object: Observed<DaemonSet> }
  | { readonly type: "StatefulSet"; readonly object: Observed<StatefulSet> };

const kinds = { Deployment: deploymentKind, DaemonSet: daemonSetKind, StatefulSet: statefulSetKind };
export const kindOf = ({ type }: Workload) => kinds[type];

/** Reads the workload named in a rollout command's arguments. */
export async function readWorkloadFromArgs(cli: Cli, args: readonly string[], verb: string): Promise<Workload> {
  const { kind, name } = parseObjectRef(cli.kinds, args, `rollout ${verb}`);
  const { api, namespace } = await cli.session();
  switch (kind) {
    case deploymentKind:
      return { type: "Deployment", object: await readObject(api, deploymentKind, namespace, name) };
    case daemonSetKind:
      return { type: "DaemonSet", object: await readObject(api, daemonSetKind, namespace, name) };
    case statefulSetKind:
      return { type: "StatefulSet", object: await readObject(api, statefulSetKind, namespace, name) };
    default:
      throw new UsageError(
        `wherry rollout ${verb} supports only Deployments, DaemonSets and StatefulSets: a ${kind.kind} has no rollout`,
      );
  }
}

export interface Revision {
  readonly number: number;
  readonly replicaSet: Observed<ReplicaSet>;
}

/** The ReplicaSets of a Deployment with their revision numbers, oldest first. */
export async function revisionsOf({ api }: Session, deployment: Observed<Deployment>): Promise<Revision[]> {
  const all = await readList(api, replicaSetKind, deployment.metadata.namespace, {
    labelSelector: selectorString(deployment.spec.selector),
  });
  return all
    .filter(({ metadata }) => metadata.ownerReferences?.some(({ uid }) => uid === deployment.metadata.uid) === true)
    .map((replicaSet) => ({ number: Number(replicaSet.metadata.annotations?.[revisionAnnotation] ?? 0), replicaSet }))
    .filter(({ number }) => number > 0)
    .sort((a, b) => a.number - b.number);
}

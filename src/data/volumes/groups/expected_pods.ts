/**
 * Finds the pods that are about to move to a node because their replicated volumes are moving there. A volume's
 * "holder" is the node that serves it, and its "standby" is the node with the copy. A "group" is a set of volumes that
 * move together. Does no I/O.
 */

import { type Workload, type WorkloadObjects, workloadsOf } from "../../../cluster/inventory/workloads.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { claimKeyOfVolume } from "./volume_pods.ts";

type Volume = Observed<PersistentVolume>;

export interface ClusterObjects extends WorkloadObjects {
  readonly nodes: readonly Observed<Node>[];
  readonly volumes: readonly Volume[];
}

export interface ExpectedPod extends Workload {
  /** The claims that move with the pod. */
  readonly movingClaims: readonly string[];
}

/** The stages of a volume's move to the target node. Volumes in a lower stage arrive earlier. */
const stages = { arrived: 0, moving: 1, notStarted: 2 };

function stageOf({ holder, standby, state, requested }: ReplicaRecord, nodeName: string): number {
  if (holder === nodeName) return stages.arrived;
  // "Switching" is the state during a planned move, and "Fencing" is the state during a failover.
  const isMoving = (state === "Switching" || state === "Fencing") && (requested?.node ?? standby) === nodeName;
  return isMoving ? stages.moving : stages.notStarted;
}

/** Whether the standby will take over automatically, because the holder is cordoned or unreachable. */
function willStandbyTakeOver(
  { holder, state, armed, failoverBlocked }: ReplicaRecord,
  nodes: ClusterObjects["nodes"],
): boolean {
  const node = nodes.find(({ metadata }) => metadata.name === holder);
  const ready = node?.status.conditions?.find(({ type }) => type === "Ready");
  if (node !== undefined && ready?.status !== "Unknown") return node.spec.unschedulable === true;
  // "Protected" means that the standby's copy is current, and `armed` that automatic failover is enabled.
  return state === "Protected" && armed && failoverBlocked === undefined;
}

/**
 * Returns the pods that will move to the node ahead of the group `groupVolumes`, in order of arrival.
 *
 * To decide whether the group fits on the node, the caller must first set aside capacity for these pods. Otherwise two
 * concurrent moves could count on the same free capacity. The order depends only on the replication state in the
 * PersistentVolumes, so the checks for all groups agree on which group comes first.
 */
export function expectedPods(
  objects: ClusterObjects,
  groupVolumes: readonly Volume[],
  nodeName: string,
): ExpectedPod[] {
  const { nodes, volumes } = objects;
  const sortByArrival = (list: readonly Volume[]) =>
    list
      .flatMap((volume) => {
        const record = replicaRecordOf(volume);
        if (record === undefined) return [];
        const stage = stageOf(record, nodeName);
        return { volume, record, stage, arrivalSortKey: `${stage} ${record.group?.[0] ?? volume.metadata.name}` };
      })
      .sort((a, b) => (a.arrivalSortKey < b.arrivalSortKey ? -1 : 1));
  const [firstGroupVolume] = sortByArrival(groupVolumes);
  const earlierVolumes = sortByArrival(volumes).filter(({ volume, record, stage, arrivalSortKey }) => {
    if (groupVolumes.some(({ metadata }) => metadata.name === volume.metadata.name)) return false;
    if (firstGroupVolume !== undefined && arrivalSortKey >= firstGroupVolume.arrivalSortKey) return false;
    if (stage !== stages.notStarted) return true;
    return (
      record.holder === firstGroupVolume?.record.holder &&
      record.standby === nodeName &&
      willStandbyTakeOver(record, nodes)
    );
  });
  if (earlierVolumes.length === 0) return [];
  const claimKeys = earlierVolumes.flatMap(({ volume }) => claimKeyOfVolume(volume) ?? []);
  // `workloadsOf` includes pods that were deleted and not yet replaced. It derives them from their controllers' pod
  // templates.
  return workloadsOf(objects)
    .flatMap((workload) => {
      const indexOf = (claim: string) => claimKeys.indexOf(`${workload.namespace}/${claim}`);
      const movingClaims = workload.claims.filter((claim) => indexOf(claim) >= 0);
      if (movingClaims.length === 0 || workload.isIdle || workload.pod?.spec.nodeName === nodeName) return [];
      return { ...workload, movingClaims, order: Math.min(...movingClaims.map(indexOf)) };
    })
    .sort((a, b) => a.order - b.order);
}

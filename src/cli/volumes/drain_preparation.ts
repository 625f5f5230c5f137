/**
 * The first step of `wherry drain`: prepares the pods' replicated volumes to move to another server before the
 * eviction. A volume's live data is on its holder node, and its copy is on a standby node. The volumes of one workload
 * move together, as a group.
 */

import { takeInventory } from "../../cluster/inventory/inventory.ts";
import type { VolumeCluster } from "../../data/volumes/cluster.ts";
import { readInventoryInput } from "../../data/volumes/groups/read_inventory.ts";
import { queryStandbyProblem } from "../../data/volumes/replication/copy_status.ts";
import {
  displayNameOf,
  type GroupMember,
  type ReplicaGroup,
  replicaGroupOf,
} from "../../data/volumes/replication/groups.ts";
import { checkStartOn } from "../../data/volumes/replication/read_group.ts";
import { prepareStandby } from "../../data/volumes/replication/switchover.ts";
import { waitForReplicationRound } from "../../data/volumes/replication/wait_for_round.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { isReady } from "../../health/diagnosis/pod_view.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isForbidden, isNotFound } from "../../kinds/meta/status_error.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../kinds/storage/volume_hold.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { Cli } from "../cli.ts";
import { connectVolumeCluster } from "./volume_cluster.ts";

/** How long to wait for an out-of-date standby copy to catch up. */
const catchUpTimeoutMs = 60_000;
/**
 * How long to wait for the state "Protected" after the standby has caught up. That state confirms that the copy is
 * complete.
 */
const protectedTimeoutMs = 3000;
const dayMs = 86_400_000;

export interface VolumeMovePreparation {
  /** The reasons why volume groups cannot be moved. */
  readonly errors: readonly string[];
  /** The volumes that can stay on the node, because their workload already has a pod on every other server. */
  readonly stayingVolumes: readonly string[];
}

interface PreparationOptions {
  readonly remainingMs: () => number;
  /** Only look for a server where the pods can run, and copy nothing. */
  readonly isDryRun: boolean;
  readonly onProgress: (line: string) => void;
}

/**
 * Ensures that each volume group used by `pods` has an up-to-date copy on a server where the pods can run. A volume
 * without a standby stays on the node, like a local volume.
 */
export async function prepareVolumeMoves(
  cli: Cli,
  node: string,
  pods: readonly Observed<Pod>[],
  { remainingMs, isDryRun }: Omit<PreparationOptions, "onProgress">,
): Promise<VolumeMovePreparation> {
  const cluster = await connectVolumeCluster(cli);
  const errors: string[] = [];
  const stayingVolumes: string[] = [];
  try {
    const { items: volumes } = await cluster.client.listAll(persistentVolumeKind);
    const volumesOnNode = volumes
      .filter((volume) => replicaRecordOf(volume)?.holder === node)
      .map(({ metadata }) => metadata.name);
    if (volumesOnNode.length === 0) return { errors, stayingVolumes };
    const input = await readInventoryInput(cluster.client);
    const inventory = takeInventory(input);
    const servers = (await cluster.client.list(nodeKind)).items
      .filter((other) => isAvailableServer(other) && other.metadata.name !== node)
      .map(({ metadata }) => metadata.name);
    const evictedPodUids = new Set(pods.map(({ metadata }) => metadata.uid));
    for (const name of volumesOnNode) {
      const group = replicaGroupOf(inventory, name);
      const firstMemberOnNode = group.members.find(({ record }) => record.holder === node);
      // Handle each group only once, at its first volume on this node.
      if (firstMemberOnNode?.name !== name || firstMemberOnNode.record.standby === undefined) continue;
      if (!group.workloads.some(({ pod }) => evictedPodUids.has(pod?.metadata.uid ?? ""))) continue;
      const onProgress = (line: string) => void cli.print(line);
      const problem = await prepareGroup(cluster, group, firstMemberOnNode, servers, {
        remainingMs,
        isDryRun,
        onProgress,
      });
      const claims = group.members.map(
        (member) => `${firstMemberOnNode.volume.spec.claimRef?.namespace}/${displayNameOf(member)}`,
      );
      if (problem === undefined) continue;
      if (hasSiblingPodsOnAllServers(group, input.pods ?? [], servers)) {
        stayingVolumes.push(...group.members.map((member) => member.name));
        for (const claim of claims)
          await cli.warn(
            `Warning: ${claim} stays on ${node}, because every other server already runs a replica. Its pod waits until you uncordon`,
          );
      } else
        errors.push(`cannot move ${claims.join(" and ")} (use --allow-downtime to evict the pods anyway): ${problem}`);
    }
  } catch (error) {
    // Ignore these errors, because a user does not need access to volumes to drain a node.
    if (!isForbidden(error) && !isNotFound(error)) throw error;
  }
  return { errors, stayingVolumes };
}

/**
 * Whether every pod that uses the group has a sibling (a pod of the same controller) on each of `servers`, and all
 * siblings are ready.
 */
function hasSiblingPodsOnAllServers(
  { workloads }: ReplicaGroup,
  pods: readonly Observed<Pod>[],
  servers: readonly string[],
): boolean {
  const ownerOf = ({ metadata }: Observed<Pod>) => metadata.ownerReferences?.find(({ controller }) => controller)?.uid;
  const hasSiblingsEverywhere = (pod: Observed<Pod>) => {
    const siblings = pods.filter((other) => other !== pod && ownerOf(pod) && ownerOf(other) === ownerOf(pod));
    const areAllReady = siblings.every((other) => other.metadata.deletionTimestamp === undefined && isReady(other));
    return areAllReady && servers.every((server) => siblings.some(({ spec }) => spec.nodeName === server));
  };
  return servers.length > 0 && workloads.every(({ pod }) => pod === undefined || hasSiblingsEverywhere(pod));
}

const isAvailableServer = (node: Observed<Node>): boolean =>
  node.metadata.labels?.[controlPlaneLabel] !== undefined && isNodeReady(node);

/** Prepares an up-to-date copy of a group on one of `availableServers`. Returns the reason if that fails. */
async function prepareGroup(
  cluster: VolumeCluster,
  group: ReplicaGroup,
  member: GroupMember,
  availableServers: readonly string[],
  { remainingMs, isDryRun, onProgress }: PreparationOptions,
): Promise<string | undefined> {
  const { name, record } = member;
  // A "hold" locks a volume during an operation such as a restore.
  const [hold] = group.members.flatMap(({ volume }) => holdOf(volume) ?? []);
  if (hold !== undefined) return describeHold(hold);
  // "Switching" means that the volume is already moving to its standby.
  if (record.state === "Switching") return undefined;
  // Prefer the current standby.
  const servers = availableServers.toSorted((a, b) => Number(b === record.standby) - Number(a === record.standby));
  const names = group.members.map((one) => one.name);
  const problems = new Set<string>();
  let target: string | undefined;
  // One server at a time, because the check makes the server fetch the images.
  for (const server of servers) {
    const problem =
      (await queryStandbyProblem(cluster, server, names)) ??
      (await checkStartOn(cluster, member, server, { onProgress, imageTimeoutMs: remainingMs() })).problem;
    if (problem === undefined) {
      target = server;
      break;
    }
    problems.add(problem);
  }
  if (target === undefined) return [...problems].join("; ") || "no other server is ready";
  if (isDryRun) return undefined;
  if (target !== record.standby || record.state === "Copying")
    return prepareStandby(cluster, name, target, { onProgress, timeoutMs: Math.min(remainingMs(), dayMs) }).then(
      () => undefined,
      describeError,
    );
  return (
    (await waitForReplicationRound(cluster, names, Math.min(remainingMs(), catchUpTimeoutMs))) ??
    whyNotProtected(cluster, names)
  );
}

/**
 * Waits for the volumes to reach the Protected state, in which the standby has a complete copy. Returns the reason if
 * they do not. Even a successful transfer can leave the copy incomplete, for example by omitting the files in a nested
 * btrfs subvolume.
 */
async function whyNotProtected(
  { client, clock }: VolumeCluster,
  names: readonly string[],
): Promise<string | undefined> {
  for (const deadlineMs = clock.monotonicMs() + protectedTimeoutMs; ; await sleep(clock, 100)) {
    const volumes = await Promise.all(names.map((name) => client.get(persistentVolumeKind, { name })));
    const unprotectedRecord = volumes.map(replicaRecordOf).find((record) => record?.state !== "Protected");
    if (unprotectedRecord === undefined) return undefined;
    if (clock.monotonicMs() > deadlineMs)
      return `it is ${unprotectedRecord.state}${unprotectedRecord.reason ? `: ${unprotectedRecord.reason}` : ""}`;
  }
}

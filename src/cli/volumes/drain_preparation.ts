/** The first step of `wherry drain`: a pod is evicted only once its replicated volumes are ready to follow it. */
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { takeInventory } from "../../inventory/inventory.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../kinds/core/node_labels.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isForbidden, isNotFound } from "../../kinds/meta/status_error.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../kinds/storage/volume_hold.ts";
import { whyNotPlaceable } from "../../volumes/groups/placement.ts";
import { readInventoryInput } from "../../volumes/groups/read_inventory.ts";
import type { VolumeCluster } from "../../volumes/operations/cluster.ts";
import { checkStandby } from "../../volumes/replication/copy_status.ts";
import {
  type Member,
  type ReplicaGroup,
  replicaGroupOf,
  titleOf,
  whyPinned,
} from "../../volumes/replication/groups.ts";
import { prepareStandby } from "../../volumes/replication/switchover.ts";
import { waitForRound } from "../../volumes/replication/wait_for_round.ts";
import type { Cli } from "../cli.ts";
import { volumeCluster } from "./volume_cluster.ts";

/** How long a standby that lags gets to catch up, and the holder to record that it has. */
const catchUpMs = 60_000;
const recordMs = 3000;
const dayMs = 86_400_000;

/**
 * Gives each group that the pods use a current copy on a server where they can run. Resolves to the reasons why a group
 * cannot leave. A volume without a standby stays, as a local volume does.
 */
export async function prepareVolumesToLeave(
  cli: Cli,
  node: string,
  pods: readonly Observed<Pod>[],
  leftMs: () => number,
): Promise<string[]> {
  const cluster = await volumeCluster(cli);
  const reasons: string[] = [];
  try {
    const { items: volumes } = await cluster.client.listAll(persistentVolumeKind);
    const held = volumes
      .filter((volume) => replicaRecordOf(volume)?.holder === node)
      .map(({ metadata }) => metadata.name);
    if (held.length === 0) return [];
    const inventory = takeInventory(await readInventoryInput(cluster.client));
    const leaving = new Set(pods.map(({ metadata }) => metadata.uid));
    for (const name of held) {
      const group = replicaGroupOf(inventory, name);
      const first = group.members.find(({ record }) => record.holder === node);
      if (first?.name !== name || first.record.standby === undefined) continue;
      if (!group.workloads.some(({ pod }) => leaving.has(pod?.metadata.uid ?? ""))) continue;
      const onProgress = (line: string) => void cli.print(line);
      const problem = await prepareGroup(cluster, group, first, { leftMs, onProgress });
      const claims = group.members.map((member) => `${first.volume.spec.claimRef?.namespace}/${titleOf(member)}`);
      if (problem !== undefined)
        reasons.push(`cannot move ${claims.join(" and ")} (use --allow-downtime to evict the pods anyway): ${problem}`);
    }
  } catch (error) {
    // Draining needs no rights on volumes.
    if (!isForbidden(error) && !isNotFound(error)) throw error;
  }
  return reasons;
}

const isAvailableServer = ({ metadata, status }: Observed<Node>): boolean =>
  metadata.labels?.[controlPlaneLabel] !== undefined &&
  (status.conditions ?? []).some(({ type, status }) => type === "Ready" && status === "True");

async function prepareGroup(
  cluster: VolumeCluster,
  group: ReplicaGroup,
  { name, record }: Member,
  { leftMs, onProgress }: { readonly leftMs: () => number; readonly onProgress: (line: string) => void },
): Promise<string | undefined> {
  const [hold] = group.members.flatMap(({ volume }) => holdOf(volume) ?? []);
  if (hold !== undefined) return describeHold(hold);
  if (record.state === "Switching") return undefined;
  const servers = (await cluster.client.list(nodeKind)).items
    .filter((node) => isAvailableServer(node) && node.metadata.name !== record.holder)
    .map(({ metadata }) => metadata.name)
    .sort((a, b) => Number(b === record.standby) - Number(a === record.standby));
  const unfit = await whyNotPlaceable(cluster, group, servers);
  const names = group.members.map((member) => member.name);
  const obstacles = await Promise.all(
    servers.map(
      async (server) => whyPinned(group, server) ?? unfit.get(server) ?? checkStandby(cluster, server, names),
    ),
  );
  const target = servers.find((_, index) => obstacles[index] === undefined);
  if (target === undefined) return [...new Set(obstacles)].join("; ") || "no other server is ready";
  if (target !== record.standby || record.state === "Copying")
    return prepareStandby(cluster, name, target, { onProgress, timeoutMs: Math.min(leftMs(), dayMs) }).then(
      () => undefined,
      describeError,
    );
  return (await waitForRound(cluster, names, Math.min(leftMs(), catchUpMs))) ?? whyNotProtected(cluster, names);
}

/** A round also succeeds if it lacks files, as those of a nested subvolume. Only the record says so. */
async function whyNotProtected(
  { client, clock }: VolumeCluster,
  names: readonly string[],
): Promise<string | undefined> {
  for (const deadlineMs = clock.monotonicMs() + recordMs; ; await sleep(clock, 100)) {
    const volumes = await Promise.all(names.map((name) => client.get(persistentVolumeKind, { name })));
    const lagging = volumes.map(replicaRecordOf).find((record) => record?.state !== "Protected");
    if (lagging === undefined) return undefined;
    if (clock.monotonicMs() > deadlineMs) return `it is ${lagging.state}${lagging.reason ? `: ${lagging.reason}` : ""}`;
  }
}

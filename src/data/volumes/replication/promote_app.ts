/** Implements `wherry volume promote --app`, which promotes each of an app's groups whose holder is lost. */
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readCopyStatus } from "./copy_status.ts";
import { type GroupMember, toGroupMember } from "./groups.ts";
import { type PreparedPromotion, type PromotionChoice, preparePromotion, promote } from "./promote.ts";
import type { WaitOptions } from "./switchover.ts";

export interface AppPromotionOptions extends Omit<PromotionChoice, "snapshot">, WaitOptions {
  /** Is called once, after every group has been checked. Nothing changes unless it returns true. */
  confirm(promotions: readonly PreparedPromotion[]): Promise<boolean>;
}

/**
 * Returns the promotions that were made, or none if they were not confirmed. Throws before it changes anything if one
 * of the groups cannot be promoted, or if no holder is lost.
 */
export async function promoteApp(
  cluster: VolumeCluster,
  namespace: string,
  project: string,
  options: AppPromotionOptions,
): Promise<PreparedPromotion[]> {
  const members = await replicatedVolumesOf(cluster, namespace, project);
  if (members.length === 0)
    throw new Error(`the app ${JSON.stringify(project)} has no replicated volume in the namespace ${namespace}`);
  const statuses = await Promise.all(
    members.map(({ name, record }) => readCopyStatus(cluster, record.holder, name).catch(() => undefined)),
  );
  const ready = (await cluster.client.list(nodeKind, {})).items
    .filter(isNodeReady)
    .map(({ metadata }) => metadata.name);
  const promotions: PreparedPromotion[] = [];
  for (const [index, { name, volume, record }] of members.entries()) {
    const status = statuses[index];
    // A busy holder can miss the query.
    const isServed = status ? status.hasData && !status.isMountedWithoutDocker : ready.includes(record.holder);
    if (isServed || promotions.some((one) => one.members.some((member) => member.name === name))) continue;
    promotions.push(await preparePromotion(cluster, volume, options));
  }
  if (promotions.length === 0)
    throw new Error(
      `no volume of ${project} needs a promotion, because the nodes that hold them are ready. If one was just lost, try again in a minute`,
    );
  if (!(await options.confirm(promotions))) return [];
  const reported = new Set<string>();
  const onProgress = (message: string) => {
    if (!reported.has(message)) options.onProgress?.(message);
    reported.add(message);
  };
  // In parallel, so that the groups wait for one fencing period together.
  const results = await Promise.allSettled(
    promotions.map((promotion) => promote(cluster, promotion, { ...options, onProgress })),
  );
  for (const result of results) if (result.status === "rejected") throw result.reason;
  return promotions;
}

/** The volumes of the claims that the app owns or mounts. */
export async function replicatedVolumesOf({ client }: VolumeCluster, namespace: string, project: string) {
  const labelSelector = `${composeProjectLabel}=${project}`;
  const mounted = (await client.list(deploymentKind, { namespace, labelSelector })).items
    .flatMap(({ spec }) => spec.template?.spec?.volumes ?? [])
    .map(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName);
  const members: GroupMember[] = [];
  for (const { metadata, spec } of (await client.list(persistentVolumeClaimKind, { namespace })).items) {
    const isOfApp = metadata.labels?.[composeProjectLabel] === project || mounted.includes(metadata.name);
    if (!isOfApp || !spec.volumeName) continue;
    const member = toGroupMember(await client.get(persistentVolumeKind, { name: spec.volumeName }));
    if (member !== undefined) members.push(member);
  }
  return members;
}

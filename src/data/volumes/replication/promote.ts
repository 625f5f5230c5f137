/**
 * Implements `wherry volume promote`, which makes another node the holder of a replicated volume (the node that serves
 * it), possibly losing recent writes. `preparePromotion` gathers the information for the user's decision, and `promote`
 * then makes the request.
 *
 * A "record" is a volume's replication state, which is stored in an annotation of its PersistentVolume.
 */

import type { Item } from "../../../cluster/inventory/item.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { changeRecord } from "./change_record.ts";
import { readCopyStatusByNode, type StatusReader } from "./copy_status.ts";
import { displayNameOf, type GroupMember } from "./groups.ts";
import { type Obstacle, unreplicatedData } from "./obstacles.ts";
import { choosePromotionSources, type PromotionSource } from "./promotion.ts";
import { checkStartOn, readReplicaGroup } from "./read_group.ts";
import { type ClientAndClock, unstoppableText, type WaitOptions, waitForNextEpoch } from "./switchover.ts";

export interface PromotionChoice {
  readonly to?: string | undefined;
  readonly snapshot?: string | undefined;
  /** Proceed even if the workload's volumes would be from different instants, or some would stay on the old node. */
  readonly allowMixed?: boolean | undefined;
  readonly onProgress?: ((message: string) => void) | undefined;
}

export interface PreparedPromotion {
  readonly volume: string;
  readonly record: ReplicaRecord;
  readonly node: string;
  /**
   * The volumes to promote, starting with the one that the user specified. `source` is the data on `node` from which a
   * volume will continue.
   */
  readonly members: readonly (GroupMember & { readonly source: PromotionSource })[];
  /** Describes the risk that the user accepted with `allowMixed`. Undefined if there is none. */
  readonly inconsistencyWarning: string | undefined;
  /** The workload's data that is not replicated, and stays on another node. */
  readonly dataLeftBehind: readonly Item[];
  readonly isHolderReachable: boolean;
  /** The highest epoch found on any node or record. The epoch increases with each change of the holder. */
  readonly highestEpoch: number;
}

/**
 * Works out what a promotion would do, without changing anything. Throws if the promotion is impossible, or if `wherry
 * volume move` would achieve the same without losing data.
 */
export async function preparePromotion(
  reader: ClientAndClock & StatusReader,
  volume: Observed<PersistentVolume>,
  choice: PromotionChoice,
): Promise<PreparedPromotion> {
  const { name } = volume.metadata;
  const group = await readReplicaGroup(reader.client, volume);
  const requestedMember = group.members.find((member) => member.name === name);
  if (requestedMember === undefined)
    throw new Error(`volume ${name} is not a replicated volume, so it has no copy to promote`);
  const { record } = requestedMember;
  const copiesHint = `see "wherry volume copies ${name}"`;
  if (choice.to === undefined && record.state === "Conflict")
    throw new Error(`the copies of volume ${name} disagree: ${record.reason}; ${copiesHint}, and choose one with --to`);
  const node = choice.to ?? record.standby;
  if (node === undefined) throw new Error(`volume ${name} has no standby; ${copiesHint}, and name a node with --to`);
  const nodes = (await reader.client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
  if (!nodes.includes(node)) throw new Error(`there is no node ${JSON.stringify(node)}; ${copiesHint}`);

  const membersOnHolder = [
    requestedMember,
    ...group.members.filter((member) => member !== requestedMember && member.record.holder === record.holder),
  ];
  const statusesByVolume = await Promise.all(
    membersOnHolder.map((member) => readCopyStatusByNode(reader, nodes, member.name)),
  );
  const targetStatuses = statusesByVolume.flatMap((byNode) => byNode.get(node) ?? []);
  if (targetStatuses.length < membersOnHolder.length)
    throw new Error(`node ${node} does not respond, so it cannot take over; start it first`);
  const { sources, areFromSameInstant } = choosePromotionSources(targetStatuses, choice.snapshot);
  // A user can select only a "kept" snapshot, which preserves data that an earlier failover or rollback replaced.
  if (choice.snapshot !== undefined && sources[0]?.kind !== "kept")
    throw new Error(`node ${node} has no kept data named ${JSON.stringify(choice.snapshot)}; ${copiesHint}`);
  const holderHasAllData = membersOnHolder.every(
    ({ record }, index) => record.state !== "Conflict" && statusesByVolume[index]?.get(record.holder)?.hasData,
  );
  // Without Docker, only fencing can stop the containers, and a switchover would wait for them forever.
  const isHolderUnstoppable = statusesByVolume.some((byNode) => byNode.get(record.holder)?.isMountedWithoutDocker);
  if (isHolderUnstoppable && node !== record.holder && !membersOnHolder.every((member) => member.record.armed))
    throw new Error(`cannot promote ${displayNameOf(requestedMember)}: ${unstoppableText(record.holder)} again`);
  if (choice.snapshot === undefined && holderHasAllData && !(isHolderUnstoppable && node !== record.holder))
    throw new Error(
      node === record.holder
        ? `node ${node} already holds volume ${name}`
        : `node ${record.holder} is running and has the latest data; to move the volume without loss, run "wherry volume move pv/${name} --to ${node}"`,
    );
  const damage = targetStatuses[0]?.damage;
  if (sources[0] === undefined && damage !== undefined)
    throw new Error(
      `the copy of volume ${name} on node ${node} is damaged: ${JSON.stringify(damage.file)} cannot be read. Start node ${record.holder} or restore a backup. You can copy the readable files from ${damage.path} on node ${node}`,
    );
  if (sources[0] === undefined) throw new Error(`node ${node} has no complete copy of volume ${name}; ${copiesHint}`);

  const otherVolumeNames = group.members.filter((member) => member !== requestedMember).map(displayNameOf);
  const mixedInstants =
    areFromSameInstant && membersOnHolder.length === group.members.length
      ? undefined
      : `the same workload also uses ${otherVolumeNames.join(", ")}, and node ${node} does not have all of these volumes from one instant`;
  const cannotPromote = (why: string) => new Error(`cannot promote ${displayNameOf(requestedMember)}: ${why}`);
  const checkOptions = { ignoreCordon: true, mayLeaveData: true, onProgress: choice.onProgress };
  const { obstacle, problem } =
    node === record.holder
      ? { obstacle: undefined, problem: undefined }
      : await checkStartOn(reader, requestedMember, node, checkOptions);
  if (problem !== undefined) throw cannotPromote(`${problem}${stepsAfterLoss(obstacle, node)}`);
  const dataLeftBehind = obstacle?.dataLeftBehind ?? [];
  const inconsistencyWarning = mixedInstants ?? obstacle?.cause;
  if (inconsistencyWarning !== undefined && choice.allowMixed !== true)
    throw cannotPromote(
      mixedInstants === undefined && dataLeftBehind.every(({ kind }) => kind === "image-volume")
        ? `${inconsistencyWarning}. To start with that volume empty, add --allow-mixed. Its files are kept on node ${record.holder}`
        : `${inconsistencyWarning}. A database whose files are from different instants can be corrupt. Start node ${record.holder} or restore a backup if you can. To go on anyway, add --allow-mixed`,
    );
  const epochs = statusesByVolume.flatMap((byNode) => [...byNode.values()].map(({ epoch = 0 }) => epoch));
  return {
    volume: name,
    record,
    node,
    members: membersOnHolder.flatMap((member, index) =>
      sources[index] === undefined ? [] : { ...member, source: sources[index] },
    ),
    inconsistencyWarning,
    dataLeftBehind,
    isHolderReachable: statusesByVolume.some((byNode) => byNode.has(record.holder)),
    highestEpoch: Math.max(...membersOnHolder.map((member) => member.record.epoch), ...epochs),
  };
}

function stepsAfterLoss(obstacle: Obstacle | undefined, node: string): string {
  if (obstacle?.tiedService === undefined) return "";
  return `. Or tie it to ${node}: put the project's files there, and run "wherry compose up -d --allow data:${obstacle.tiedService}:node" on ${node}, which cannot start the service yet. Then run this command again`;
}

/**
 * Promoting one volume also promotes the other volumes that the same pods use, but a script may still request them one
 * by one. For this long after a promotion, such a request succeeds without doing anything.
 */
const repeatedRequestWindowMs = 10 * 60_000;

/**
 * Returns the volume's new holder if the volume was recently promoted together with its group (the volumes that the
 * same pods use). Returns undefined otherwise, or if the new holder is not running.
 */
export async function findAlreadyPromotedNode(
  reader: StatusReader,
  volume: Observed<PersistentVolume>,
  { to, snapshot }: PromotionChoice,
): Promise<string | undefined> {
  const { holder = "", group, promotion, state } = replicaRecordOf(volume) ?? {};
  if (group === undefined || promotion === undefined || promotion.kind === "switchover") return undefined;
  const isRecent = reader.clock.now() - Date.parse(promotion.at) < repeatedRequestWindowMs;
  const isSameChoice = (to ?? holder) === holder && (snapshot ?? promotion.snapshot) === promotion.snapshot;
  if (!isRecent || !isSameChoice || state === "Conflict" || state === "Promoting") return undefined;
  return (await readCopyStatusByNode(reader, [holder], volume.metadata.name)).get(holder)?.hasData ? holder : undefined;
}

/**
 * Does the last step of a `promote --allow-mixed` that was interrupted after the holder had changed. Returns the image
 * volumes that it has released.
 */
export async function finishPromotion(
  reader: ClientAndClock & StatusReader,
  volume: Observed<PersistentVolume>,
  { to, snapshot, allowMixed }: PromotionChoice,
): Promise<readonly Item[]> {
  const { holder = "", promotion, state } = replicaRecordOf(volume) ?? {};
  if (!allowMixed || promotion === undefined || promotion.kind === "switchover" || state === "Conflict") return [];
  if ((to ?? holder) !== holder || (snapshot ?? promotion.snapshot) !== promotion.snapshot) return [];
  const leftBehind = unreplicatedData(await readReplicaGroup(reader.client, volume), holder)?.dataLeftBehind ?? [];
  const items = leftBehind.filter(({ kind, node }) => kind === "image-volume" && node === promotion.from);
  if (items.length === 0) return [];
  if (!(await readCopyStatusByNode(reader, [holder], volume.metadata.name)).get(holder)?.hasData) return [];
  await releaseImageVolumes(reader, items);
  return items;
}

/**
 * Requests the promotion and waits until the node serves the volumes. Throws if the holder has changed since
 * `preparePromotion`.
 */
export async function promote(
  reader: ClientAndClock,
  promotion: PreparedPromotion,
  options: WaitOptions = {},
): Promise<void> {
  const { node, members, inconsistencyWarning, highestEpoch: afterEpoch } = promotion;
  // The first request promotes the whole group, and the later rounds wait for its
  // other volumes.
  for (const [index, { name, source, record: preparedRecord }] of members.entries()) {
    const snapshot = source.kind === "kept" ? source.snapshot : undefined;
    const request = {
      node,
      action: "promote",
      afterEpoch,
      snapshot,
      allowMixed: inconsistencyWarning ? true : undefined,
    } as const;
    const updatedRecord = await changeRecord(reader.client, name, reader.clock.now(), (record) => {
      if (record.epoch === preparedRecord.epoch && record.holder === preparedRecord.holder)
        return { ...record, requested: request };
      return index > 0 && record.epoch > preparedRecord.epoch ? record : undefined;
    });
    if (updatedRecord === undefined)
      throw new Error(`the holder of volume ${name} has changed meanwhile; check "wherry volume list"`);
    const failureReason = (record: ReplicaRecord) =>
      record.requested?.node === node ? undefined : (record.reason ?? "the promotion was cancelled");
    await waitForNextEpoch(reader, name, preparedRecord.epoch, failureReason, options);
  }
  await releaseImageVolumes(reader, promotion.dataLeftBehind);
}

/**
 * Lets the workloads start without the image volumes that a promotion has left behind, so that they get empty ones. The
 * volumes are retained first, so their files stay on their node until a person deletes them.
 */
async function releaseImageVolumes({ client }: ClientAndClock, items: readonly Item[]): Promise<void> {
  for (const { kind, volume, claim } of items) {
    if (kind !== "image-volume" || volume === undefined || claim === undefined) continue;
    const patch = { metadata: { uid: volume.metadata.uid }, spec: { persistentVolumeReclaimPolicy: "Retain" } };
    await client.patch(persistentVolumeKind, volume.metadata, "application/merge-patch+json", patch);
    await client.delete(persistentVolumeClaimKind, claim.metadata, { preconditions: { uid: claim.metadata.uid } });
  }
}

/**
 * Determines which items (volumes, host paths, dumps and images) a backup should contain, and which nodes can save
 * them. The "archive" is the backup's file of API objects.
 */

import type { ItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import { mountAnnotationProblems } from "../../../cluster/inventory/host_path_items.ts";
import {
  forksOf,
  type InventoryInput,
  type LocalImageOnNode,
  takeInventory,
} from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { readOnlyItems } from "../../../cluster/inventory/read_only_items.ts";
import { workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { normalizedTag } from "../../../node/images/exchange.ts";
import { isMarkedAsCopy } from "../../../wherry_api/storage/namespace_copy.ts";
import type { Encryption } from "../../backup/encryption.ts";
import type { BuiltInSettings } from "../../backup/schedule.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { ensurePassword, findPassword } from "../repository/password.ts";
import { encryptPassword, type Repository, repositoryName } from "../repository/repository.ts";
import { groupsOfExtraBackup } from "../wal/extra_backup.ts";
import { hasRepository, lastIntegrityCheck } from "./destination_history.ts";
import { readImagesInUse, type UsedImage } from "./images_in_use.ts";
import type { LocalImage } from "./operations.ts";
import { type BackupSettings, reasonToLeaveOut } from "./plan.ts";
import { type CheckedNode, checkNode, checkSharedDirectory, type PreflightOptions } from "./preflight.ts";
import { withSizeLimit } from "./read_only_mounts.ts";
import { readItemStatuses } from "./record_status.ts";
import type { VolumeBackupReport } from "./report.ts";
import { selectBuiltInItems } from "./selection.ts";
import { type BackupPlan, type BackupProgress, VolumeBackup } from "./volume_backup.ts";

export interface VolumeBackupOptions extends PreflightOptions {
  /** The location and credentials that nodes use to open the restic repository in the backup destination. */
  readonly target: Omit<Repository, "password">;
  readonly encryption: Encryption;
  readonly settings: BackupSettings;
  readonly onProgress?: (progress: BackupProgress) => void;
  /** For a fork: the IDs of the only items to save. Such a backup is not recorded as any item's last one. */
  readonly only?: ReadonlySet<string> | undefined;
  /** For an extra backup: the namespaces whose databases have asked for it. */
  readonly extraFor?: readonly string[] | undefined;
  /** Set if the destination is the directory of the built-in backups. */
  readonly builtIn?: BuiltInSettings | undefined;
}

export interface PreparedBackup {
  /**
   * If true, `save` writes two files beside the archive: a key file (the encrypted restic password) and a manifest (the
   * list of saved and missing items). The caller must record this flag in the archive.
   */
  readonly hasVolumeData: boolean;
  /**
   * Saves the volume data. Call it with the archive's name after the archive is stored. Node and item failures are
   * reported, not thrown.
   */
  save(archiveName: string, archiveSha256?: string): Promise<VolumeBackupReport>;
}

/** A copy that lives longer is in real use, so its last backup is kept like any other. */
const newCopyMs = 7 * 86_400_000;

/**
 * Prepares the volume backup. Call this before creating the archive, so that the archive contains the restic
 * repository's password.
 */
export async function prepareVolumeBackup(options: VolumeBackupOptions): Promise<PreparedBackup> {
  const { client, random, destination, settings, only, extraFor, builtIn } = options;
  const inventoryInput = await readInventoryInput(client);
  const statuses = await readItemStatuses(client);
  const itemsToSave = (items: readonly Item[]) =>
    items.filter((item) => reasonToLeaveOut(item, settings) === undefined);
  const images = only ? [] : await readImagesInUse(client, inventoryInput);
  const readOnly = only
    ? []
    : await withSizeLimit(options, readOnlyItems(inventoryInput, takeInventory(inventoryInput)));
  const itemsOf = (input: InventoryInput) =>
    [...takeInventory(input), ...readOnly].filter(({ id }) => only?.has(id) ?? true);
  const wanted = itemsToSave(itemsOf(inventoryInput));
  // A dump's locks would block the next migration.
  const data = wanted.filter(({ kind }) => kind !== "dump");
  const extraGroups =
    extraFor && (await groupsOfExtraBackup(client, { namespaces: extraFor, to: options.target.to, statuses }, data));
  const isPlanned = ({ id, kind, group }: Item) =>
    extraGroups === undefined || (kind !== "dump" && (extraGroups.has(group) || !data.some((one) => one.id === id)));
  const nodes = await checkNodes(options, wanted.filter(isPlanned), images);
  const allItems = itemsOf({ ...inventoryInput, localImages: localImagesOf(nodes, images, statuses) });
  const items = builtIn ? await selectBuiltInItems({ ...options, ...builtIn, statuses }, allItems) : allItems;
  const nodeProblems = new Map(nodes.flatMap(({ name, nodeProblem }) => (nodeProblem ? [[name, nodeProblem]] : [])));
  const canSaveAnyItem = itemsToSave(items).some(({ node = "" }) => !nodeProblems.has(node));
  const { to } = options.target;
  const password = canSaveAnyItem ? await ensurePassword(client, to, random) : await findPassword(client, to);
  // If the destination already has a restic repository, write a manifest even if nothing can be saved now. The manifest
  // then records which items are missing.
  const hasVolumeData =
    password !== undefined && (canSaveAnyItem || (await hasRepository(destination, repositoryName(password))));
  const hasCapableNode = nodes.length === 0 || nodes.some(({ nodeProblem }) => nodeProblem?.needsSetup !== true);
  const perImageProblems = nodes.flatMap(({ name, response }) =>
    (response?.imageProblems ?? []).map((imageProblem) => ({ ...imageProblem, name })),
  );
  const areAllImagesKnown =
    nodes.every(({ response, imageProblem }) => response && !imageProblem) && perImageProblems.length === 0;
  const currentItemIds = new Set(
    items.flatMap((item) => (item.image && reasonToLeaveOut(item, settings) ? [] : item.id)),
  );
  const { checkProblem } = await lastIntegrityCheck(client, to);
  const forks = forksOf(inventoryInput);
  const workloadsOutsideForks = workloadsOf(only ? {} : inventoryInput).filter(
    ({ namespace }) => !forks.has(namespace),
  );
  // The services of a lost node that have moved have their images elsewhere.
  const hasServices = (node: string) =>
    inventoryInput.pods?.some(({ metadata, spec }) => spec.nodeName === node && !metadata.deletionTimestamp);
  const plan: BackupPlan = {
    statuses,
    nodeProblems,
    hasCapableNode,
    items: items.filter(isPlanned),
    // The slow key derivation comes before the archive, so that the nodes start as soon as that is visible.
    key: hasVolumeData ? { password, file: await encryptPassword(password, options.encryption) } : undefined,
    clusterUid: inventoryInput.namespaces?.find(({ metadata }) => metadata.name === "kube-system")?.metadata.uid ?? "",
    newCopies: (inventoryInput.namespaces ?? [])
      .filter(isMarkedAsCopy)
      .filter(({ metadata }) => options.clock.now() - Date.parse(metadata.creationTimestamp) < newCopyMs)
      .map(({ metadata }) => metadata.name),
    deletedItemIds: Object.keys(statuses).filter(
      (id) => !only && !currentItemIds.has(id) && (areAllImagesKnown || !id.startsWith("image/")),
    ),
    problems: [...new Set(workloadsOutsideForks.flatMap(mountAnnotationProblems))],
    warnings: [
      ...(checkProblem === undefined
        ? []
        : [`this backup shares its data with earlier ones, which cannot be read back: ${checkProblem}`]),
      ...new Set(
        perImageProblems.flatMap(({ name, image, problem, isInvalidName }) =>
          isInvalidName
            ? [`image ${image.slice(0, 80)} is not saved, because Docker rejects its name`]
            : [`image ${image} on node ${name}: NOT SAVED: ${problem}`],
        ),
      ),
      ...nodes.flatMap(({ name, imageProblem, response }) =>
        imageProblem && images.length > 0 && (response !== undefined || hasServices(name))
          ? [`images on node ${name}: NOT SAVED: ${imageProblem}`]
          : [],
      ),
    ],
  };
  return { hasVolumeData, save: (backup, sha256) => new VolumeBackup(options, plan, backup).run(sha256) };
}

async function checkNodes(options: VolumeBackupOptions, items: readonly Item[], images: readonly UsedImage[]) {
  const allNodes = images.length === 0 ? [] : (await options.client.listAll(nodeKind)).items;
  const nodesWithItems = new Set(items.flatMap(({ node }) => node ?? []));
  const names = new Set([...allNodes.map(({ metadata }) => metadata.name), ...nodesWithItems]);
  for (const name of names) if (options.builtIn && name !== options.builtIn.node) names.delete(name);
  const nodes = await Promise.all([...names].map((name) => checkNode(options, name, images)));
  const savingNodeNames = nodes
    .filter(
      ({ name, response, nodeProblem }) => !nodeProblem && (nodesWithItems.has(name) || response?.localImages.length),
    )
    .map(({ name }) => name);
  const directoryProblems = await checkSharedDirectory(options, savingNodeNames, options.target.to);
  return nodes.map(
    (node): CheckedNode => ({ ...node, nodeProblem: node.nodeProblem ?? directoryProblems.get(node.name) }),
  );
}

function localImagesOf(nodes: readonly CheckedNode[], inUse: readonly UsedImage[], statuses: ItemStatuses) {
  // If several nodes have an image, the first one saves it: one without problems, and with its tag.
  const rank = (node: CheckedNode, { details }: LocalImage) => (node.nodeProblem ? 2 : 0) + (details?.tag ? 1 : 0);
  const localImages: LocalImageOnNode[] = nodes
    .flatMap((node) =>
      (node.response?.localImages ?? []).map((image) => ({ ...image, node: node.name, rank: rank(node, image) })),
    )
    .sort((a, b) => a.rank - b.rank);
  const unreachableNode = nodes.find(
    ({ response, nodeProblem }) => response === undefined && nodeProblem?.needsSetup === false,
  );
  if (unreachableNode === undefined) return localImages;
  // The unreachable node cannot report its images. If a previously saved image is still in use but no other node has
  // it, assume that it is on the unreachable node. The image is then reported as failed instead of silently omitted.
  const tagsNotFound = new Set(inUse.flatMap(({ name, exact }) => normalizedTag(exact?.image ?? name) ?? []));
  for (const { image } of localImages) tagsNotFound.delete(normalizedTag(image) ?? "");
  const previouslySavedImages = Object.keys(statuses).flatMap((id) => /^image\/([^#]+)$/.exec(id)?.[1] ?? []);
  const unavailableImages = previouslySavedImages.filter((image) => tagsNotFound.has(normalizedTag(image) ?? ""));
  return [...localImages, ...unavailableImages.map((image) => ({ node: unreachableNode.name, image, imageId: "" }))];
}

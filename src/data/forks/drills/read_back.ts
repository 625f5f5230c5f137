/** Reads back what a restore needs and a fork does not use, and names what the backup lacks. */

import { createHash } from "node:crypto";
import { releasesKey } from "../../../apps/model/record/keys.ts";
import { appliedReleases, parseReleases } from "../../../apps/model/releases/release.ts";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { describeError } from "../../../env/log.ts";
import { fieldOf } from "../../../lib/record.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { Destination } from "../../backup/destination.ts";
import { isExtraBackup, parseBackupName } from "../../backup/names.ts";
import type { BackedUpNamespace, BackedUpObject } from "../../backup/objects.ts";
import { describeImageOperation } from "../../volumes/groups/images.ts";
import type { Snapshot } from "../../volumes/repository/restic.ts";
import { parseSnapshotLabels } from "../../volumes/repository/tags.ts";
import { BackupContents, type SavedImage } from "../../volumes/restore/contents.ts";
import { readyNodes } from "../../volumes/restore/group_node.ts";
import { imagesOfWorkloads } from "../../volumes/restore/images/saved_images.ts";
import { downloadDump } from "../../volumes/restore/operations.ts";
import { inventoryInputOf } from "../../volumes/restore/saved_inventory.ts";
import { objectsOfApp, savedNamespace } from "../original.ts";
import { type ForkSource, openForkSource, requireDestination } from "../source.ts";
import { asSavedIn, entryIn, itemsOf } from "../volumes.ts";
import type { DrillContext } from "./context.ts";
import type { DrillTarget } from "./targets.ts";

export interface MissingPart {
  readonly text: string;
  /** The workloads that may fail in the fork for lack of it, by their names in the inventory. */
  readonly workloads?: readonly string[];
}

const readTimeoutMs = 10 * 60_000;

/** Throws if a part is damaged. The fork's own restore reads the volumes. */
export async function findMissingParts(
  context: DrillContext,
  { namespace, app }: DrillTarget,
  backup: string,
  live: BackedUpNamespace,
): Promise<MissingPart[]> {
  const schedule = await requireDestination(context);
  const source = await openForkSource(context, schedule, backup, { skipsCache: true });
  const manifest = source.manifests.get(backup);
  if (manifest instanceof BackupError) throw manifest;
  const { checksums = {} } = manifest ?? {};
  await context.withDestination(schedule, (destination) => checkFiles(destination, checksums), readTimeoutMs);
  const saved = source.archive ? savedNamespace(source.archive, namespace, context.random) : live;
  const objects = objectsOfApp(saved.objects, app);
  const texts = [
    ...(source.archive ? [] : doubtsWithoutKey(source, backup in checksums, objects)),
    ...(await readBackDumps(context, source, objects)),
    ...(await readBackImages(context, source, objects)),
  ];
  return [...missingMounts(source, itemsOf(objects, saved.volumes)), ...texts.map((text) => ({ text }))];
}

async function checkFiles(destination: Destination, checksums: Readonly<Record<string, string>>): Promise<void> {
  for (const [file, expected] of Object.entries(checksums)) {
    const hash = createHash("sha256");
    for await (const piece of destination.read(file)) hash.update(piece);
    if (hash.digest("hex") !== expected)
      throw new BackupError(
        `${destination.name}/${file} is damaged: it does not match its checksum. Take a new backup`,
      );
  }
}

/** The current objects stand in for the archive's, which holds only if it is intact and has the same release. */
function doubtsWithoutKey({ backup }: ForkSource, hasChecksum: boolean, objects: readonly BackedUpObject[]): string[] {
  const noKey = "the cluster has no key for the archive";
  if (!hasChecksum) return [`${noKey}, and no checksum of it (take a new backup with volumes)`];
  const isRedeployed = objects
    .flatMap(({ object }) => appliedReleases(parseReleases(fieldOf(object, "data", releasesKey))))
    .some(({ at }) => Date.parse(at) > Date.parse(backup.manifest.created));
  return isRedeployed ? [`${noKey}, and the app was deployed since (take a new backup)`] : [];
}

/** A mount that the owner has left out is not missing: the app then has to start without it. */
function missingMounts(source: ForkSource, items: readonly Item[]): MissingPart[] {
  const saved = items.filter((item) => entryIn(source, source.name, asSavedIn(source, item))?.snapshot);
  return items.flatMap((item) => {
    const { isReadOnly, coverage, path = "", workloads } = item;
    const gap = entryIn(source, source.name, item)?.gap;
    if (!isReadOnly || coverage.action === "excluded" || gap?.cause === "system") return [];
    if (saved.some((outer) => outer.path !== undefined && isWithin(path, outer.path))) return [];
    const reason = gap?.reason ?? ("reason" in coverage ? coverage.reason : undefined);
    const text = `the backup lacks the read-only mount ${path}${reason ? `, because ${reason}` : ""}`;
    return { text, workloads: workloads.map(({ name }) => name) };
  });
}

async function readBackDumps(context: DrillContext, source: ForkSource, objects: readonly BackedUpObject[]) {
  const missing: string[] = [];
  // An extra backup has no dumps, so a restore takes those of the backup before it.
  const isFull = (name: string) => parseBackupName(name)?.owner !== undefined && !isExtraBackup(name);
  const backup = isExtraBackup(source.name) ? [...source.manifests.keys()].sort().findLast(isFull) : source.name;
  for (const item of takeInventory(inventoryInputOf(objects))) {
    if (item.kind !== "dump" || item.coverage.action === "excluded") continue;
    const { snapshot: saved, gap } = entryIn(source, backup ?? "", item) ?? {};
    if (saved === undefined) {
      missing.push(`the backup lacks the ${item.title}${gap ? `, because ${gap.reason}` : ""}`);
      continue;
    }
    const snapshot = source.snapshots.find(({ id }) => id.startsWith(saved.id));
    await readBack(context, source, item, snapshot);
  }
  return missing;
}

async function readBackImages(context: DrillContext, source: ForkSource, objects: readonly BackedUpObject[]) {
  const { saved, missing, namedByTag } = imagesOfWorkloads(
    new BackupContents(source, source.snapshots, undefined),
    objects,
  );
  const texts = missing.map(
    ({ image, isLeftOut }) =>
      `the backup lacks the image ${image}${isLeftOut ? ", because --no-public-images is set" : ""}`,
  );
  for (const one of saved) {
    await readBack(context, source, { title: `image ${one.image}`, node: one.node }, one.snapshot);
    if (namedByTag.has(one) && (await hasTagMoved(context, one)))
      texts.push(`${one.image} is now another image than the backup has (take a new backup)`);
  }
  return texts;
}

/** The fork runs the node's copy of each image, and only a tag can give it other content than was read back. */
async function hasTagMoved({ nodeRpc, signal }: DrillContext, { image, node, snapshot }: SavedImage) {
  const label = parseSnapshotLabels([snapshot])[0]?.label;
  const limits = { signal, timeoutMs: readTimeoutMs };
  const { identity } =
    (await nodeRpc.call(node, describeImageOperation, { image }, limits).catch(() => undefined)) ?? {};
  if (label?.kind !== "image" || identity === undefined) return false;
  return label.content && identity.content ? label.content !== identity.content : label.imageId !== identity.id;
}

async function readBack(
  context: DrillContext,
  { repository }: ForkSource,
  { title, node }: Pick<Item, "title" | "node">,
  snapshot: Snapshot | undefined,
) {
  if (!snapshot || !repository) throw new BackupError(`the ${title} is gone from the backup's repository`);
  context.print(`Reading back the ${title}`);
  const ready = await readyNodes(context);
  const reader = ready.find((name) => name === node) ?? ready[0];
  try {
    // restic checks each block against its hash.
    for await (const _ of await context.nodeRpc.stream(reader, downloadDump, { repository, snapshot }, context.signal));
  } catch (cause) {
    throw new BackupError(`the ${title} cannot be read back: ${describeError(cause)}`, { cause });
  }
}

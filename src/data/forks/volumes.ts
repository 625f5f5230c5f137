/** Decides what each of the original's volumes and host paths becomes in the fork. Pure. */

import { claimNameFor, defaultClaimSize } from "../../apps/load/fork/storage.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import { anyObject } from "../../client/rest/object.ts";
import { groupsOf, takeInventory } from "../../cluster/inventory/inventory.ts";
import type { Item } from "../../cluster/inventory/item.ts";
import { maxReadOnlyBytes } from "../../cluster/inventory/read_only_items.ts";
import { onlyCli } from "../../wherry_api/deploy/wording.ts";
import type { ForkMount } from "../../wherry_api/storage/fork.ts";
import { isBelow, isWithin } from "../../wherry_api/storage/host_paths.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { BackedUpObject } from "../backup/objects.ts";
import type { ManifestItem } from "../volumes/backup/manifest.ts";
import { snapshotsOfBackup } from "../volumes/repository/tags.ts";
import { BackupContents, type ChosenSnapshot } from "../volumes/restore/contents.ts";
import { isHostPath, isRestorableItem } from "../volumes/restore/members.ts";
import { withMappedPodSpecs } from "../volumes/restore/pod_specs.ts";
import { inventoryInputOf } from "../volumes/restore/saved_inventory.ts";
import { withLog } from "../volumes/wal/replay/choose.ts";
import { NotInBackup, withAdvice } from "./context.ts";
import type { ForkSource } from "./source.ts";

/** A host path is this entry of its claim, so that a file and a directory are mounted alike, and keep their modes. */
export const entryInClaim = "data";

export interface PlannedVolume {
  readonly item: Item;
  readonly claim: string;
  /** Undefined if the volume starts empty. "node" copies the path as it is now, and "kept" a snapshot at that path. */
  readonly data: ChosenSnapshot | "node" | "kept" | undefined;
  readonly bytes: number;
  readonly problem?: string | undefined;
}

export function itemsOf(objects: readonly BackedUpObject[], volumes: readonly BackedUpObject[]): Item[] {
  const inventoryOf = (all: readonly BackedUpObject[]) => takeInventory(inventoryInputOf(all)).filter(isRestorableItem);
  const written = inventoryOf([...volumes, ...objects]);
  const asWritable = objects.map(({ plural, object }) => ({
    plural,
    object: withMappedPodSpecs(object, (spec) =>
      JSON.parse(JSON.stringify(spec, (key, value) => (key === "readOnly" ? undefined : value))),
    ),
  }));
  const read = inventoryOf(asWritable).filter(({ path }) => !written.some((item) => item.path === path));
  const items = [...written, ...read.map((item) => ({ ...item, isReadOnly: true }))];
  // A DaemonSet has the same path on several nodes, but the fork has one claim for it.
  return items.filter((item) => !isHostPath(item) || items.find(({ path }) => path === item.path) === item);
}

const projectOf = ({ workloads }: Item) => workloads[0]?.composeService?.project;

const isFile = ({ workloads, path }: Item) =>
  workloads.some(({ spec }) =>
    spec.volumes?.some(({ hostPath }) => hostPath?.path === path && hostPath?.type?.startsWith("File")),
  );

/** What the apps' records say about the bind mounts of a path. */
function bindMountsAt(objects: readonly BackedUpObject[], { path, workloads }: Item) {
  const projects = [...new Set(workloads.flatMap(({ composeService }) => composeService?.project ?? []))];
  return objects
    .flatMap(({ plural, object }) => (plural === "configmaps" && parseRecord(anyObject(object))) || [])
    .flatMap(({ id, services }) => {
      const project = projects.find((one) => one === id.name) ?? projects[0];
      return services
        .flatMap(({ mounts }) => mounts)
        .filter(({ backing }) => backing.type === "hostPath" && backing.path === path)
        .map(({ identity, digest }) => ({
          project,
          source: identity?.type === "path" ? identity.source : undefined,
          digest,
        }));
    });
}

export const entryIn = ({ manifests }: ForkSource, backup: string, { id }: Item): ManifestItem | undefined => {
  const manifest = manifests.get(backup);
  return manifest instanceof BackupError ? undefined : manifest?.items.find((entry) => entry.id === id);
};

/** A read-only mount of a path that another app writes is in the backup as that app's item. */
export function asSavedIn({ name, snapshots }: ForkSource, item: Item): Item {
  const ids = (item.isReadOnly ? snapshotsOfBackup(snapshots, name) : []).flatMap(({ label }) =>
    label.kind === "path" && label.path === item.path && label.node === item.node ? label.item : [],
  );
  return ids.includes(item.id) ? item : { ...item, id: ids[0] ?? item.id };
}

export interface VolumeInput {
  readonly objects: readonly BackedUpObject[];
  readonly items: readonly Item[];
  /** Those of `items` whose path is a snapshot of kept data. */
  readonly kept: readonly Item[];
  /** The measured sizes, by item ID. Only a path that was measured is copied from its node. */
  readonly sizes: ReadonlyMap<string, number>;
  /** Undefined for a fork without data. */
  readonly source: ForkSource | undefined;
}

/** Throws if the backup should have an item's data and lacks it, because a database would start empty and look fine. */
export function planVolumes(input: VolumeInput): { volumes: PlannedVolume[]; mounts: ForkMount[] } {
  const { objects, items } = input;
  const all = chooseData(input);
  // A path inside a saved one is the same directory in the fork too.
  const outerOf = (volume: PlannedVolume) =>
    all
      .filter(
        ({ item, data }) => isHostPath(item) && !item.isReadOnly && (data !== undefined || volume.data === undefined),
      )
      .filter(({ item }) => item.node === volume.item.node && isBelow(volume.item.path ?? "", item.path ?? ""))
      .sort((a, b) => (a.item.path?.length ?? 0) - (b.item.path?.length ?? 0))[0];
  const isOwnClaim = (volume: PlannedVolume) =>
    !isHostPath(volume.item) || (outerOf(volume) === undefined && (volume.data !== undefined || !isFile(volume.item)));
  const mounts = all.flatMap((volume): ForkMount[] => {
    const { item } = volume;
    const holder = isHostPath(item) && (isOwnClaim(volume) ? volume : outerOf(volume));
    if (!holder || (holder.data === undefined && isFile(item))) return [];
    const { path = "" } = item;
    const gibibytes = Math.ceil((2 * holder.bytes) / 2 ** 30);
    const common = {
      path,
      claim: holder.claim,
      subPath: entryInClaim + path.slice(holder.item.path?.length),
      size: gibibytes > 10 ? `${gibibytes}Gi` : defaultClaimSize,
      isWritable: items.some((other) => !other.isReadOnly && isHostPath(other) && isWithin(path, other.path ?? "")),
    };
    const variants = new Map(bindMountsAt(objects, item).map((one) => [`${one.project} ${one.source}`, one]));
    return variants.size === 0 ? [common] : [...variants.values()].map((one) => ({ ...common, ...one }));
  });
  return { volumes: all.filter(isOwnClaim), mounts };
}

const hadOtherVolume = ({ name, bases = [] }: ForkSource, { id, workloads }: Item) =>
  bases.some(
    ({ backup, entry, wal }) =>
      backup <= name &&
      entry.id !== id &&
      workloads.some((one) => `${one.namespace}/${one.name.replace("deployment/", "")}` === wal.database),
  );

function chooseData({ objects, items, kept, sizes, source }: VolumeInput): PlannedVolume[] {
  const written = items.filter((item) => !item.isReadOnly && !kept.includes(item));
  const contents = source && new BackupContents(source, source.snapshots, inventoryInputOf(objects).namespaces);
  const choices = groupsOf(written).flatMap((group) => contents?.chooseForGroup(group.items) ?? []);
  const expected = written.filter(({ coverage }) => coverage.action === "save");
  // Objects that are newer than the backup can have volumes that it never saw.
  const isNewer = (item: Item) => source !== undefined && !source.archive && !entryIn(source, source.name, item);
  const upgraded = expected.filter(isNewer).find((item) => source && hadOtherVolume(source, item));
  if (upgraded !== undefined)
    throw new NotInBackup(
      `${source?.path} has the database on an earlier volume than the ${upgraded.title}, as before a major upgrade, and the server has no key for the app's objects of that time. With your key, "wherry restore" with --new-name and --at makes such a copy`,
    );
  if (expected.length > 0 && expected.every(isNewer)) throw new NotInBackup(`${source?.path} has none of its data`);
  return items.map((item): PlannedVolume => {
    const claim = item.claim?.metadata.name ?? claimNameFor(projectOf(item), item.path ?? "");
    const size = sizes.get(item.id) ?? 0;
    if (kept.includes(item)) return { item, claim, data: "kept", bytes: size };
    const empty = (problem?: string) => ({ item, claim, data: undefined, bytes: 0, problem });
    const isConfiguration = item.isReadOnly
      ? source !== undefined || size <= maxReadOnlyBytes
      : source === undefined && isFile(item) && bindMountsAt(objects, item).some(({ digest }) => digest);
    if (isConfiguration && item.coverage.action === "excluded") return empty(item.coverage.reason);
    if (isConfiguration && sizes.has(item.id)) return { item, claim, data: "node", bytes: size };
    if (isConfiguration) {
      const saved = source ? asSavedIn(source, item) : item;
      const data = contents?.chooseForGroup([saved]).chosen.get(saved.id);
      if (data !== undefined) return { item, claim, data, bytes: data.savedBytes ?? 0 };
      return empty(source ? "the backup does not have it" : "it is not on its node now");
    }
    if (source === undefined) return empty();
    const plain = choices.map(({ chosen }) => chosen.get(item.id)).find(Boolean);
    const data = plain && contents && source.recovery ? withLog(contents, item, plain, source.recovery) : plain;
    if (data !== undefined)
      return {
        item,
        claim,
        data,
        bytes: entryIn(source, data.backup, item)?.snapshot?.bytes ?? data.savedBytes ?? size,
      };
    const missing = choices.map((choice) => choice.missing.get(item.id)).find(Boolean);
    if (isNewer(item) && expected.includes(item)) return empty("it is newer than the backup");
    if (missing?.isIntentional) return empty(missing.reason);
    throw withAdvice(new BackupError(`${source.path} has no data for the ${item.title}, because ${missing?.reason}`), {
      fork: onlyCli(". Use another backup with --at"),
    });
  });
}

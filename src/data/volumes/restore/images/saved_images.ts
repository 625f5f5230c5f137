/** Compares the images that a backup has with those that its workloads need. This module does no I/O. */
import { fieldOf } from "../../../../lib/record.ts";
import { normalizedName } from "../../../../node/images/reference.ts";
import { builtImagePrefix } from "../../../../wherry_api/deploy/built_images.ts";
import { imageNamesOf } from "../../../../wherry_api/deploy/exact_images.ts";
import { imagesUsedBy } from "../../backup/images_in_use.ts";
import { parseSnapshotLabels } from "../../repository/tags.ts";
import type { BackupContents, SavedImage } from "../contents.ts";

export interface MissingImage {
  readonly image: string;
  /** True if the owner has chosen to pull it instead. */
  readonly isLeftOut: boolean;
  /** A sentence that names the image, and says what follows. */
  readonly text: string;
}

/** `contents` is undefined for a backup without volume data. */
export function imagesOfWorkloads(
  contents: BackupContents | undefined,
  objects: readonly { readonly object: unknown }[],
) {
  const workloads = objects
    .map(({ object }) => object)
    .filter((one) => imageNamesOf(one).length > 0 && fieldOf(one, "metadata", "ownerReferences") === undefined);
  const all = contents?.images(() => true) ?? [];
  const saved = new Set<SavedImage>();
  const namedByTag = new Set<SavedImage>();
  const missing = [] as MissingImage[];
  for (const { name, exact } of imagesUsedBy(workloads)) {
    const found = all.find(({ names }) => names.some((one) => normalizedName(one) === normalizedName(name)));
    const image = exact?.image ?? name;
    const remedy = exact?.digest
      ? `it is pulled as ${exact.digest}`
      : exact || name.startsWith(builtImagePrefix)
        ? "build or push it, and deploy the app again"
        : `it is pulled${name.includes("@") ? "" : " by its tag, which may now be another version"}`;
    const text = `the backup lacks the image ${image}. Unless a node has it, ${remedy}`;
    if (found !== undefined && !exact && !name.startsWith(builtImagePrefix)) namedByTag.add(found);
    if (found !== undefined) saved.add(found);
    else missing.push({ image, text, isLeftOut: contents?.leavesOutImage(image) === true });
  }
  return { saved: [...saved], namedByTag, missing };
}

/** Whether the image came from a registry, so that a node can pull it if its snapshot does not load. */
export const isFromRegistry = (snapshot: SavedImage["snapshot"]): boolean =>
  parseSnapshotLabels([snapshot]).some(({ label }) => label.kind === "image" && label.digest !== undefined);

/** Marks the images that no pod or workload needs. ReplicaSets do not count, because they outlive their releases. */
export function markRollbackImages<Image extends SavedImage>(
  images: readonly Image[],
  objects: readonly { readonly plural: string; readonly object: unknown }[],
): (Image & { isForRollback: boolean })[] {
  const workloads = objects
    .filter(({ plural, object }) => plural !== "replicasets" && imageNamesOf(object).length > 0)
    .map(({ object }) => object);
  const needed = new Set(imagesUsedBy(workloads).map(({ name }) => normalizedName(name)));
  return images.map((one) => ({ ...one, isForRollback: !one.names.some((name) => needed.has(normalizedName(name))) }));
}

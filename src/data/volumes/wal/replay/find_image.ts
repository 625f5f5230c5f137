/** Provides the image that a base needs. */
import type { ContainerRuntime } from "../../../../node/container/runtime.ts";
import type { ResticRepository } from "../../repository/restic.ts";
import { parseSnapshotLabels } from "../../repository/tags.ts";
import { type ImageLoader, loadSavedImage } from "../../restore/images/load_image.ts";
import type { WalBase } from "../operations.ts";

/** Tries the node, the backups and the registry, and returns a name under which the node has it. */
export async function findImage(
  loader: ImageLoader & { readonly runtime: Pick<ContainerRuntime, "pullImage"> },
  repository: ResticRepository,
  { image, imageDigest }: WalBase,
  signal: AbortSignal,
): Promise<string> {
  if ((await loader.runtime.imageStatus(image)) !== undefined) return image;
  for (const snapshot of parseSnapshotLabels(await repository.snapshots()).reverse()) {
    const { label } = snapshot;
    if (label.kind !== "image" || (label.exact ?? label.image) !== image) continue;
    await loadSavedImage(loader, { snapshot, image: label.image }, () => repository.dump(snapshot), signal);
    return image;
  }
  if (imageDigest === undefined) throw new Error("neither the node nor a backup has the database's image");
  await loader.runtime.pullImage(imageDigest, signal);
  return imageDigest;
}

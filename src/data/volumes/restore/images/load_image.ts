/** Loads an image from a backup into this node's Docker. */
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import type { ContainerRuntime } from "../../../../node/container/runtime.ts";
import type { ImageOrigins } from "../../../../node/images/origins.ts";
import type { Snapshot } from "../../repository/restic.ts";
import { parseSnapshotLabels } from "../../repository/tags.ts";

export interface ImageLoader {
  readonly runtime: Pick<ContainerRuntime, "imageStatus" | "loadImage" | "loadMissingLayers" | "tagImage">;
  readonly imageOrigins: Pick<ImageOrigins, "recordPull" | "recordCopy" | "settle">;
}

/** Returns false if the node had the image. It never moves a tag, because the node's image may be newer. */
export async function loadSavedImage(
  { runtime, imageOrigins }: ImageLoader,
  { snapshot, image }: { readonly snapshot: Snapshot; readonly image: string },
  read: () => AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<boolean> {
  const label = parseSnapshotLabels([snapshot])[0]?.label;
  const { exact, digest, origin, tag } = label?.kind === "image" ? label : {};
  const name = exact ?? image;
  const present = await runtime.imageStatus(name);
  const tagged = await runtime.imageStatus(image);
  if (present === undefined)
    await (exact === undefined
      ? runtime.loadImage(read(), signal)
      : runtime.loadMissingLayers({ name, layers: [], archive: async () => read() }, signal));
  const loaded = await runtime.imageStatus(name);
  if (loaded === undefined)
    throw new StatusError(409, "RestoreFailed", `snapshot ${snapshot.id} does not contain the image ${image}`);
  if (present === undefined && digest !== undefined) await imageOrigins.recordCopy(loaded);
  const getsTag = tagged === undefined && tag !== "none";
  // Without its origin, the image would count as built here: it would be shared, and never be updated.
  if (getsTag && digest !== undefined)
    await imageOrigins.recordPull(image, loaded, {
      isPublic: origin === "public",
      digest,
      isNewToNode: !present,
    });
  if (getsTag && exact !== undefined && !image.includes("@")) await runtime.tagImage(loaded.id, image);
  // The next deploy keeps the restored image, whatever the tag refers to.
  if (exact !== undefined) await imageOrigins.settle(image, (tagged ?? loaded).id);
  return present === undefined || getsTag;
}

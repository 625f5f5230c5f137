/**
 * Reads an image's identity and origin from `docker image inspect`. Works with both of Docker's image stores: the
 * classic store and the containerd store.
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import { isRecord } from "../record.ts";

const stringListOrEmpty = z
  .array(z.string())
  .nullish()
  .transform((list) => list ?? []);

export const ImageInspection = z.object({
  /**
   * The image ID. The classic image store uses the digest of the configuration. The containerd store uses the digest of
   * the manifest or index.
   */
  Id: z.string(),
  RepoTags: stringListOrEmpty,
  RepoDigests: stringListOrEmpty,
  Os: z.string().optional(),
  Architecture: z.string().optional(),
  RootFS: z.object({ Layers: stringListOrEmpty }).nullish(),
  Config: z.record(z.string(), z.unknown()).nullish(),
  /** Set by the classic builder and by `docker commit`. */
  Parent: z.string().nullish(),
  /** Only in the containerd store, since API 1.48. */
  Descriptor: z.object({ annotations: z.record(z.string(), z.string()).nullish() }).nullish(),
  /** Only in the containerd store, since API 1.53. Omitted if it is empty. */
  Identity: z.object({ Pull: z.array(z.object({ Repository: z.string() })).nullish() }).nullish(),
});
export type ImageInspection = z.infer<typeof ImageInspection>;

/**
 * The `Config` fields that affect a container. The other fields are ignored, because they vary between Docker versions.
 */
const relevantConfigFields = [
  ...["User", "Env", "Entrypoint", "Cmd", "WorkingDir", "ExposedPorts", "Volumes"],
  ...["Labels", "StopSignal", "Healthcheck", "Shell"],
];

/** Sorts keys and maps zero values to null, because Docker 29 omits fields that earlier versions report as empty. */
function canonicalize(value: unknown): unknown {
  const sorted = isRecord(value) ? Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)) : value;
  return !sorted || (Array.isArray(sorted) && sorted.length === 0) ? null : sorted;
}

/**
 * Returns a digest of the image's platform, layers and settings. Unlike the image ID, it does not depend on the image
 * store or on attestations.
 */
export function contentDigestOf({ Os, Architecture, RootFS, Config }: ImageInspection): string | undefined {
  if (!RootFS?.Layers.length) return undefined;
  const content = [Os, Architecture, RootFS.Layers, relevantConfigFields.map((name) => canonicalize(Config?.[name]))];
  // Include ONBUILD triggers, because they affect derived images. If an image has no triggers, leave the field out
  // entirely, so that the digests that nodes have already stored for such images stay valid.
  const triggers = canonicalize(Config?.OnBuild);
  return createHash("sha256")
    .update(JSON.stringify(triggers === null ? content : [...content, triggers]))
    .digest("hex");
}

/**
 * Returns the repositories that Docker pulled the image from or pushed it to. Returns an empty list if the image was
 * built or loaded, and undefined if the origin is unknown. `reportsIdentity` is true for Docker API 1.53 and later.
 */
export function sourceRepositoriesOf(image: ImageInspection, reportsIdentity: boolean): readonly string[] | undefined {
  const { Id, RepoDigests, Descriptor, Identity, Parent } = image;
  // In the classic store, RepoDigests lists the source repositories. The containerd store instead generates an entry
  // NAME@IMAGE_ID for every name, even for local images, so its RepoDigests do not show where an image came from.
  const isContainerd = Descriptor || Identity || RepoDigests.some((reference) => reference.endsWith(`@${Id}`));
  if (!isContainerd) return RepoDigests.map((reference) => reference.replace(/@.*/, ""));
  // A pulled image's descriptor has no annotations. An image with annotations therefore came from `docker load` or from
  // a BuildKit build.
  if (Object.keys(Descriptor?.annotations ?? {}).length > 0) return [];
  if (reportsIdentity) return (Identity?.Pull ?? []).map(({ Repository }) => Repository);
  return Parent ? [] : undefined;
}

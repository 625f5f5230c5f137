/** Describes an image whose lowest layers a Docker daemon already has, so that an archive can leave them out. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { tryParseJsonAs } from "../json/try_parse.ts";

/** The digests of an image's uncompressed layers, base layer first. */
export const DiffIds = z.array(z.string().regex(/^sha256:[0-9a-f]{64}$/)).max(1000);

/**
 * Counts the layers of an image that a Docker daemon already has, from the base layer up. A layer matches only if all
 * layers below it match too. Each of the daemon's images is given as its list of layers.
 */
export function countCommonLayers(
  imageLayers: readonly string[],
  existingImages: readonly (readonly string[])[],
): number {
  const common = existingImages.map((layers) => {
    const firstMismatch = imageLayers.findIndex((layer, index) => layers[index] !== layer);
    return firstMismatch < 0 ? imageLayers.length : firstMismatch;
  });
  return Math.max(0, ...common);
}

export const blobPathOf = (digest: string): string => `blobs/${digest.replace(":", "/")}`;

/** The archive paths of the first `count` layers, except for a layer that occurs again higher up. */
export const skippedLayerPaths = (diffIds: readonly string[], count: number): Set<string> =>
  new Set(diffIds.filter((diffId) => diffIds.lastIndexOf(diffId) < count).map(blobPathOf));

const LayerBlob = z.object({ mediaType: z.string(), digest: z.string(), size: z.int() });
export type LayerBlob = z.infer<typeof LayerBlob>;
const LayerBlobs = z.array(LayerBlob);

export const ImageManifest = z.object({
  config: LayerBlob,
  layers: LayerBlobs,
  annotations: z.record(z.string(), z.string()).optional(),
});
export type ImageManifest = z.infer<typeof ImageManifest>;

/**
 * The containerd store needs each layer's blob, which may be compressed, and Docker does not report an image's blobs.
 * `ociFiles` therefore lists them in this annotation, which Docker 28 and later do report.
 */
const blobsAnnotation = "io.wherry.layers";

/** Returns the blobs of an image that was loaded with `ociFiles`, and nothing for any other image. */
export function layerBlobsOf(annotations: Readonly<Record<string, string>> | null | undefined): LayerBlob[] {
  return tryParseJsonAs(LayerBlobs, annotations?.[blobsAnnotation]) ?? [];
}

export const describeDocument = (type: "config" | "manifest", bytes: Uint8Array): LayerBlob => ({
  mediaType: `application/vnd.oci.image.${type}.v1+json`,
  digest: `sha256:${createHash("sha256").update(bytes).digest("hex")}`,
  size: bytes.length,
});

/** The files that make the containerd store load an image. A blob may be in the archive or in the store. */
export function ociFiles(name: string, image: ImageManifest): Map<string, Uint8Array> {
  const json = (value: unknown) => Buffer.from(JSON.stringify(value));
  const manifest = json({ schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", ...image });
  const descriptor = describeDocument("manifest", manifest);
  const annotations = { "io.containerd.image.name": name, [blobsAnnotation]: JSON.stringify(image.layers) };
  return new Map([
    [blobPathOf(descriptor.digest), manifest],
    ["oci-layout", json({ imageLayoutVersion: "1.0.0" })],
    ["index.json", json({ schemaVersion: 2, manifests: [{ ...descriptor, annotations }] })],
  ]);
}

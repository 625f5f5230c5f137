import { z } from "zod";
import { readTar, tarEnd, tarHeader, tarPadding } from "../../lib/tar.ts";

/** The manifest.json of a `docker save` archive. */
const Manifest = z.array(z.object({ Layers: z.array(z.string()) })).min(1);

export interface Archive {
  /** Files of layers, in the order of the image's. */
  readonly layers: readonly string[];
  readonly sizes: ReadonlyMap<string, number>;
}

/** What is in an archive of `docker save`. */
export async function readArchive(archive: AsyncIterable<Uint8Array>): Promise<Archive> {
  const sizes = new Map<string, number>();
  let layers: readonly string[] = [];
  for await (const { path, size, type, content } of readTar(archive)) {
    if (type === "file") sizes.set(path, size);
    if (path !== "manifest.json") continue;
    const chunks: Uint8Array[] = [];
    for await (const chunk of content) chunks.push(chunk);
    layers = Manifest.parse(JSON.parse(Buffer.concat(chunks).toString()))[0]?.Layers ?? [];
  }
  return { layers, sizes };
}

/**
 * Counts the layers of an image that a Docker daemon already has, from the base layer up. A layer matches only if all
 * layers below it match too. `present` holds the layers of each of the daemon's images.
 */
export function commonLayers(wanted: readonly string[], present: readonly (readonly string[])[]): number {
  const common = present.map((layers) => {
    const differs = wanted.findIndex((layer, at) => layers[at] !== layer);
    return differs < 0 ? wanted.length : differs;
  });
  return Math.max(0, ...common);
}

/** Copies the archive, omitting some files. Docker does not read the contents of layers that it already has. */
export async function* withoutFiles(
  archive: AsyncIterable<Uint8Array>,
  left: ReadonlySet<string>,
): AsyncGenerator<Uint8Array> {
  for await (const { content, ...header } of readTar(archive)) {
    if (left.has(header.path)) continue;
    yield tarHeader(header);
    if (header.type !== "file") continue;
    yield* content;
    yield tarPadding(header.size);
  }
  yield tarEnd;
}

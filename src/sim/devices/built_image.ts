/** An image from a simulated build, and its archive in the format of `docker save`. The image has no layers. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { archivedImages, scanArchive } from "../../lib/images/archive.ts";
import { tarEnd, tarHeader, tarPadding } from "../../lib/tar.ts";

const SimImage = z.object({
  /** A digest of the build's instructions, arguments and copied files. */
  inputs: z.string(),
  command: z.array(z.string()),
  environment: z.record(z.string(), z.string()),
  volumes: z.array(z.string()),
});
export type SimImage = z.infer<typeof SimImage>;

export const idOfImage = ({ inputs }: SimImage) => `sha256:${createHash("sha256").update(inputs).digest("hex")}`;

export async function* imageArchive(name: string, image: SimImage): AsyncGenerator<Uint8Array> {
  const files = {
    "config.json": { os: "linux", architecture: "amd64", rootfs: {}, ...image },
    "manifest.json": [{ Config: "config.json", RepoTags: [name], Layers: [] }],
  };
  for (const [path, document] of Object.entries(files)) {
    const bytes = Buffer.from(JSON.stringify(document));
    const header = tarHeader({ path, type: "file", mode: 0o644, size: bytes.length });
    yield Buffer.concat([header, bytes, tarPadding(bytes.length)]);
  }
  yield tarEnd;
}

export async function parseImageArchive(bytes: Uint8Array): Promise<{ name: string; image: SimImage }> {
  async function* chunks() {
    yield bytes;
  }
  const contents = await scanArchive(chunks());
  const [{ names = [], config = "" } = {}] = archivedImages(contents);
  const image = SimImage.parse(JSON.parse(new TextDecoder().decode(contents.documents.get(config))));
  return { name: names[0] ?? "", image };
}

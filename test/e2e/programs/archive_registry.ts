/**
 * A read-only registry on port 5000 of all addresses: `bun archive_registry.ts DIRECTORY`. It serves an unpacked
 * archive of `docker save`. An image is found by the last part of its name.
 * /NAME:TAG/move/IMAGE points a tag at an image, and /count/blobs returns the number of requests for blobs.
 */
import { join } from "node:path";
import { z } from "zod";

const Images = z.object({ Config: z.string(), RepoTags: z.string().array(), Layers: z.string().array() }).array();
const Config = z.object({ rootfs: z.object({ diff_ids: z.string().array() }) });
const fileAt = (path: string) => Bun.file(join(process.argv[2] ?? "", path));
const digestOf = (text: string) => `sha256:${new Bun.CryptoHasher("sha256").update(text).digest("hex")}`;
const mediaType = "application/vnd.oci.image.manifest.v1+json";

const blobs = new Map<string, string>();
const manifests = new Map<string, string>();
function describeBlob(type: string, digest: string, path: string) {
  blobs.set(digest, path);
  return { mediaType: `application/vnd.oci.image.${type}`, digest, size: fileAt(path).size };
}
for (const image of Images.parse(await fileAt("manifest.json").json())) {
  const configText = await fileAt(image.Config).text();
  const { diff_ids: digests } = Config.parse(JSON.parse(configText)).rootfs;
  const config = describeBlob("config.v1+json", digestOf(configText), image.Config);
  const layers = image.Layers.map((path, at) => {
    // The containerd image store saves compressed layers, under their own digests.
    const digest = path.startsWith("blobs/") ? path.slice("blobs/".length).replace("/", ":") : (digests[at] ?? "");
    return describeBlob(digest === digests[at] ? "layer.v1.tar" : "layer.v1.tar+gzip", digest, path);
  });
  const manifest = JSON.stringify({ schemaVersion: 2, mediaType, config, layers });
  for (const tag of image.RepoTags) manifests.set(tag.replace(/.*\//, ""), manifest);
  manifests.set(digestOf(manifest), manifest);
}

let blobRequests = 0;
Bun.serve({
  hostname: "::",
  port: 5000,
  idleTimeout: 0,
  fetch({ url }) {
    const [name = "", type, reference = ""] = new URL(url).pathname.split("/").slice(-3);
    const [blob, manifest] = [blobs.get(reference), manifests.get(reference) ?? manifests.get(`${name}:${reference}`)];
    if (type === "count") return Response.json(blobRequests);
    if (type === "move" && manifest !== undefined) return Response.json(manifests.set(name, manifest).size);
    if (type === "blobs") blobRequests++;
    if (type === "blobs" && blob !== undefined) return new Response(fileAt(blob));
    if (type === "manifests" && manifest !== undefined)
      return new Response(manifest, {
        headers: { "content-type": mediaType, "docker-content-digest": digestOf(manifest) },
      });
    return new Response("{}", { status: type === "v2" ? 200 : 404 });
  },
});

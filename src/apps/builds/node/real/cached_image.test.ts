import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { configOf, digestOf } from "../../../../lib/images/archive.test_support.ts";
import { copyAndVerifyArchive, scanArchive } from "../../../../lib/images/archive.ts";
import { blobPathOf, layerBlobsOf } from "../../../../lib/images/layers.ts";
import { cachedImageArchive } from "./cached_image.ts";

let root: string;
const base = "base";
const top = "header content padding";
const config = Buffer.from(configOf("amd64", [base, top]));

function write(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), content);
}

/** The cache has only the top layer, so reading the base layer would fail. */
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "wherry-cache-"));
  const metadata = `image/overlay2/layerdb/${digestOf(`${digestOf(base)} ${digestOf(top)}`).replace(":", "/")}`;
  const parts = [
    { type: 2, payload: btoa("header ") },
    { type: 1, name: "app/", payload: null },
    { type: 1, name: "app/file", size: 7 },
    { type: 2, payload: btoa(" padding") },
  ];
  write(`${metadata}/tar-split.json.gz`, gzipSync(parts.map((part) => `${JSON.stringify(part)}\n`).join("")));
  write(`${metadata}/cache-id`, "top");
  write("overlay2/top/diff/app/file", "content");
});
afterEach(() => rmSync(root, { recursive: true }));

const load = (options = {}) =>
  scanArchive(
    copyAndVerifyArchive(cachedImageArchive(root, config, 1), { renameTo: "web:1", skippedLayerCount: 1, ...options }),
  );

test("the archive has the upper layers, and is accepted only by a node that has the others", async () => {
  const { sizes } = await load();
  expect([base, top].map((layer) => sizes.get(blobPathOf(digestOf(layer))))).toEqual([undefined, top.length]);
  await expect(load({ skippedLayerCount: 0 })).rejects.toThrow("lacks 1 of its 2 layers");
});

test("the containerd store gets a manifest that names the node's own blobs for the skipped layers", async () => {
  const compressed = { mediaType: "application/vnd.oci.image.layer.v1.tar+gzip", digest: digestOf("gzip"), size: 3 };
  const { documents } = await load({ skippedBlobs: [compressed] });
  const read = (path: string) => JSON.parse(Buffer.from(documents.get(path) ?? []).toString());
  const [{ digest, annotations }] = read("index.json").manifests;
  const added = { mediaType: "application/vnd.oci.image.layer.v1.tar", digest: digestOf(top), size: top.length };
  expect(read(blobPathOf(digest)).layers).toEqual([compressed, added]);
  expect([annotations["io.containerd.image.name"], layerBlobsOf(annotations)]).toEqual(["web:1", [compressed, added]]);
});

test("a file that has changed in the cache is noticed", async () => {
  write("overlay2/top/diff/app/file", "changed");
  await expect(load()).rejects.toThrow("lacks 1 of its 2 layers");
});

test.each(["app", "app/file"])("a layer whose %s is a link to a file outside it is not read", async (path) => {
  write("outside/app/file", "content");
  rmSync(join(root, "overlay2/top/diff", path), { recursive: true });
  symlinkSync(join(root, "outside", path), join(root, "overlay2/top/diff", path));
  await expect(load()).rejects.toThrow("the cached layer lacks the file app/file");
});

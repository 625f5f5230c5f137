import { expect, test } from "bun:test";
import { tarHeader } from "../tar.ts";
import { blobPathOf, chunksOf, classicFiles, configOf, type Files, ociFiles, tarOf } from "./archive.test_support.ts";
import { archivedImages, copyAndVerifyArchive, findUnpackFailure, scanArchive } from "./archive.ts";
import { canRunImage } from "./platform.ts";

/** Returns the bytes that Docker would receive, and the error if the copy failed. */
async function verifyAndCopy(archive: Uint8Array, architecture = "amd64") {
  const chunks: Uint8Array[] = [];
  let error: unknown;
  try {
    for await (const chunk of copyAndVerifyArchive(chunksOf(archive), { architecture })) chunks.push(chunk);
  } catch (caught) {
    error = caught;
  }
  return { bytes: Buffer.concat(chunks), error };
}

const formats: readonly (readonly [string, (architecture: string) => Files])[] = [
  ["classic", (architecture) => classicFiles("shop:1", architecture, ["low", "top"])],
  ["OCI", (architecture) => ociFiles("shop:1", { [architecture]: ["low", "top"] })],
];

test.each(formats)("a complete %s archive is copied with all of its files", async (_, files) => {
  const { bytes, error } = await verifyAndCopy(tarOf(files("amd64")));
  expect(error).toBeUndefined();
  expect(await scanArchive(chunksOf(bytes))).toEqual(await scanArchive(chunksOf(tarOf(files("amd64")))));
});

test.each(formats)(
  "withholds the image names from Docker if a %s archive lacks a layer or its configuration",
  async (_, filesFor) => {
    const requiredContents = ["low", "top", configOf("amd64", ["low", "top"])];
    for (const text of requiredContents) {
      const files = new Map([...filesFor("amd64")].filter(([, content]) => content !== text).reverse());
      const { bytes, error } = await verifyAndCopy(tarOf(files));
      expect(error).toMatchObject({ reason: "incomplete", message: expect.stringContaining("shop:1 is incomplete") });
      expect(bytes.includes("shop:1")).toBe(false);
    }
  },
);

test.each(formats)("a %s archive for another architecture is rejected", async (_, files) => {
  const { bytes, error } = await verifyAndCopy(tarOf(files("arm64")), "x86_64");
  const message = expect.stringContaining("built for linux/arm64, but the node's architecture is linux/amd64");
  expect(error).toMatchObject({ reason: "platform", message });
  expect(bytes.includes("shop:1")).toBe(false);
});

test("rejects a corrupt blob, a truncated archive and input that is not an image archive", async () => {
  const files = ociFiles("shop:1", { amd64: ["low"] });
  expect((await verifyAndCopy(tarOf(new Map(files).set(blobPathOf("low"), "lox")))).error).toMatchObject({
    reason: "incomplete",
  });
  expect((await verifyAndCopy(tarOf(files).subarray(0, 700))).error).toMatchObject({ reason: "incomplete" });
  for (const other of [Buffer.alloc(0), Buffer.alloc(2000, "text"), tarOf(new Map([["etc/passwd", "root"]]))])
    expect((await verifyAndCopy(other)).error).toMatchObject({ reason: "invalid" });
});

test("selects the node's platform from a multi-platform archive for Docker's classic image store", async () => {
  const archive = tarOf(ociFiles("shop:1", { arm64: ["a"], "386": ["b"], amd64: ["c"] }));
  for (const [architecture, layer] of Object.entries({ amd64: "c", arm64: "a" })) {
    const contents = await scanArchive(chunksOf((await verifyAndCopy(archive, architecture)).bytes));
    contents.sizes.delete("oci-layout");
    expect(archivedImages(contents)).toMatchObject([{ names: ["shop:1"], layers: [blobPathOf(layer)] }]);
  }
});

test("the blobs of other platforms may be absent", async () => {
  const files = ociFiles("shop:1", { arm64: ["a"], amd64: ["b"] });
  files.delete(blobPathOf("a"));
  expect((await verifyAndCopy(tarOf(files))).error).toBeUndefined();
  expect((await verifyAndCopy(tarOf(files), "arm64")).error).toMatchObject({ reason: "incomplete" });
});

test("a layer may be a symlink to an identical layer, and paths may start with ./", async () => {
  const files = classicFiles("shop:1", "amd64", ["low", "top"]);
  files.delete("top/layer.tar");
  const link = tarHeader({ path: "./top/layer.tar", type: "symlink", mode: 0, size: 0, target: "../low/layer.tar" });
  const { bytes, error } = await verifyAndCopy(Buffer.concat([link, tarOf(files)]));
  expect(error).toBeUndefined();
  expect((await scanArchive(chunksOf(bytes))).links).toEqual(new Map([["top/layer.tar", "low/layer.tar"]]));
});

test("a node runs Linux images of its own architecture and of its 32-bit predecessor", () => {
  const runnableArchitectures = (node: string) =>
    ["amd64", "386", "arm64", "arm"].filter((architecture) => canRunImage(node, { os: "linux", architecture }));
  expect([runnableArchitectures("amd64"), runnableArchitectures("aarch64")]).toEqual([
    ["amd64", "386"],
    ["arm64", "arm"],
  ]);
  expect(canRunImage("amd64", { os: "windows", architecture: "amd64" })).toBe(false);
});

test("detects a failed unpack in the output of docker load", () => {
  expect(findUnpackFailure("Loaded image: a:1\n")).toBeUndefined();
  expect(findUnpackFailure("Loaded image: a:1\nError unpacking image a:1: no space left\n")?.image).toBe("a:1");
});

test.each(formats)(
  "with the rename option, the copy of a %s archive contains only the new image name",
  async (_, files) => {
    const contents = await scanArchive(
      copyAndVerifyArchive(chunksOf(tarOf(files("amd64"))), { renameTo: "renamed:1" }),
    );
    expect(archivedImages(contents).map(({ names }) => names)).toEqual([["renamed:1"]]);
    expect(["index.json", "oci-layout", "repositories"].filter((path) => contents.sizes.has(path))).toEqual([]);
  },
);

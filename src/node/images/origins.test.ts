import { expect, test } from "bun:test";
import { contentDigestOf, ImageInspection, sourceRepositoriesOf } from "../../lib/images/inspection.ts";
import { SimPodFiles } from "../../sim/devices/host.ts";
import type { ObservedImage } from "../container/runtime.ts";
import { handleImagesRequest } from "./images_route.ts";
import { ImageOrigins } from "./origins.ts";

const image = (tags: readonly string[], overrides: Partial<ObservedImage> = {}): ObservedImage => ({
  id: "sha256:1",
  tags,
  sizeBytes: 1,
  user: "",
  ...overrides,
});
const openOrigins = (files = new SimPodFiles(), sources?: readonly string[]) =>
  new ImageOrigins(files, "/data", { imageSources: async () => sources }, { monotonicMs: () => 0 });
const pullRecord = (isPublic: boolean) => ({ isPublic, digest: undefined, isNewToNode: true });

/**
 * Returns the names of the true flags in the image's policy, separated by spaces:
 * - `isPullable`: the image can be pulled again, so backups omit it.
 * - `isRemovable`: the image may be garbage-collected.
 * - `followsRegistry`: `imagePullPolicy: Always` pulls the image again.
 * - `isShareable`: other nodes may copy the image.
 * - `isPublic`: the image was pulled without credentials.
 */
async function policyFlags(
  origins: ImageOrigins,
  observedImage: ObservedImage,
  name = observedImage.tags[0] ?? observedImage.id,
): Promise<string> {
  const policy = await origins.policyWithSourceLookup(observedImage, name);
  return Object.entries(policy)
    .flatMap(([flag, value]) => (value === true ? [flag] : []))
    .join(" ");
}

test.each([
  ["built or loaded", [], "isShareable"],
  ["pulled by hand", ["docker.io/library/shop"], "followsRegistry"],
  ["pulled by hand from another repository", ["registry.example/shop"], ""],
  ["of unknown origin", undefined, ""],
])("an image that is %s is kept and backed up", async (_, sources, expected) => {
  expect(await policyFlags(openOrigins(), image(["shop:1"], sources && { sources }))).toBe(expected);
  expect(await policyFlags(openOrigins(undefined, sources), image(["shop:1"]))).toBe(expected);
});

test.each(["registry.example", "registry.example:5000"])(
  "imagePullPolicy: Always applies to an image that was pulled manually from %s",
  async (host) => {
    const pulled = image(["registry.example:5000/shop:1"], { sources: [`${host}/shop`] });
    expect(await policyFlags(openOrigins(), pulled)).toBe("followsRegistry");
  },
);

test("a recorded pull applies only to the same name and content", async () => {
  const origins = openOrigins();
  await origins.recordPull("shop:1", { id: "sha256:1", content: "c" }, pullRecord(true));
  const allFlags = "isPullable isRemovable followsRegistry isShareable isPublic";
  expect(await policyFlags(origins, image(["shop:1"]), "docker.io/library/shop:1")).toBe(allFlags);
  expect(await policyFlags(origins, image(["shop:1"], { id: "sha256:other-store", content: "c" }))).toBe(allFlags);
  expect(await policyFlags(origins, image(["good:1", "shop:1"]))).toBe("isShareable");
  expect(await policyFlags(origins, image(["shop:1"], { id: "sha256:built", sources: [] }))).toBe("isShareable");
  // The tag moves to a new image in the registry. A user then gives the earlier image the same tag again.
  await origins.recordPull("shop:1", { id: "sha256:2" }, pullRecord(true));
  expect(await policyFlags(origins, image(["shop:1"]))).toBe("isShareable");
  expect(await policyFlags(origins, image([]))).toBe("isRemovable isShareable");
});

test("an image that needed credentials is not shared under any name", async () => {
  const origins = openOrigins();
  await origins.recordPull("shop:1", { id: "sha256:1" }, pullRecord(false));
  expect(await policyFlags(origins, image(["shop:1"]))).toBe("isPullable isRemovable followsRegistry");
  expect(await policyFlags(origins, image(["mine:1"], { sources: [] }))).toBe("");
});

test("records from earlier Wherry versions are migrated, and those versions can still read the new file", async () => {
  const files = new SimPodFiles();
  const write = (name: string, images: unknown) =>
    files.writeFile(`/data/${name}.json`, Buffer.from(JSON.stringify({ version: 1, images })), 0o600);
  await write("pulled-images", ["sha256:1", "sha256:2"]);
  await write("public-images", { "docker.io/library/open:1": "sha256:1" });
  await openOrigins(files).recordPull("new:1", { id: "sha256:3" }, pullRecord(true));
  const origins = openOrigins(files);
  expect(await policyFlags(origins, image(["open:1"]))).toContain("isPullable isRemovable");
  expect(await policyFlags(origins, image(["private:1"], { id: "sha256:2", sources: [] }))).toBe("");
  expect(await policyFlags(origins, image([], { id: "sha256:2" }))).toBe("isRemovable");
  const stored = JSON.parse(new TextDecoder().decode(await files.readFile("/data/pulled-images.json", 1 << 20)));
  expect(stored).toMatchObject({ version: 1, images: ["sha256:1", "sha256:2", "sha256:3"] });
});

test("an image is not treated as pullable if the record is corrupt", async () => {
  const files = new SimPodFiles();
  await files.writeFile("/data/pulled-images.json", Buffer.from('{"version":1,"ima'), 0o600);
  expect(await policyFlags(openOrigins(files), image(["shop:1"]))).toBe("");
});

test("the containerd store's digests do not prove that an image came from a registry", () => {
  const sources = (overrides: object) =>
    sourceRepositoriesOf(
      ImageInspection.parse({ Id: "sha256:1", RepoDigests: ["shop@sha256:1"], ...overrides }),
      false,
    );
  expect(sources({})).toBeUndefined();
  expect(sources({ Parent: "sha256:0" })).toEqual([]);
  expect(sources({ Descriptor: { annotations: { "io.containerd.image.name": "shop:1" } } })).toEqual([]);
});

test("an image's content digest depends only on its layers and config", () => {
  const contentDigest = (Id: string, Config: object, Layers = ["a"]) =>
    contentDigestOf(ImageInspection.parse({ Id, Architecture: "amd64", Config, RootFS: { Layers } }));
  const expected = contentDigest("1", { Cmd: ["sh"], Labels: { a: "1", b: "2" } });
  const olderConfig = { Hostname: "x", User: "", Env: null, Volumes: {}, Cmd: ["sh"], Labels: { b: "2", a: "1" } };
  expect(contentDigest("2", olderConfig)).toBe(expected);
  expect(contentDigest("1", { ...olderConfig, Cmd: ["bash"] })).not.toBe(expected);
  expect(contentDigest("1", olderConfig, ["b"])).not.toBe(expected);
  expect(contentDigest("1", { ...olderConfig, OnBuild: [] })).toBe(expected);
  expect(contentDigest("1", { OnBuild: ["RUN a"] })).not.toBe(contentDigest("1", { OnBuild: ["RUN b"] }));
});

test("the images route reports a pulled image's digest even after the image has lost its tag", async () => {
  const origins = openOrigins();
  await origins.recordPull("shop:1", { id: "sha256:1" }, { ...pullRecord(true), digest: "shop@sha256:a" });
  await origins.recordPull("shop:1", { id: "sha256:2" }, { ...pullRecord(true), digest: "shop@sha256:b" });
  const runtime = { imageStatus: async () => image([]), listImages: async () => [] };
  const response = await handleImagesRequest(
    "GET",
    new URLSearchParams({ name: "sha256:1" }),
    runtime,
    origins,
    "amd64",
  );
  expect(await response.json()).toMatchObject([{ digests: [], pulledAs: "shop@sha256:a" }]);
});

test.each([false, true])("a pull by the Docker CLI counts as Wherry's only if the image is new (%p)", async (isNew) => {
  const origins = openOrigins();
  const runtime = { imageStatus: async () => image(["shop:1"]), listImages: async () => [] };
  const query = new URLSearchParams({ name: "shop:1", id: "sha256:1", ...(isNew && { new: "true" }) });
  await handleImagesRequest("POST", query, runtime, origins, "amd64");
  expect(await origins.wasAddedByPull("sha256:1")).toBe(isNew);
});

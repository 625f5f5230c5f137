import { expect, test } from "bun:test";
import { chunksOf, digestOf } from "../../../lib/images/archive.test_support.ts";
import { documentAt, scanArchive } from "../../../lib/images/archive.ts";
import { contentDigestOf } from "../../../lib/images/inspection.ts";
import { blobPathOf, ImageManifest } from "../../../lib/images/layers.ts";
import { fieldOf } from "../../../lib/record.ts";
import { InspectedImage, observedImageFromSummary } from "../responses.ts";
import { type StandInStore, StandIns } from "./stand_ins.ts";

interface StoredImage {
  readonly id: string;
  readonly manifest: ImageManifest;
  readonly annotations?: unknown;
}

/** Docker's containerd store, as it behaves in 28.5, or with `describesIncomplete` in 29.1.2 and later. */
class FakeStore implements StandInStore {
  readonly images = new Map<string, StoredImage>();
  readonly standIns = new StandIns(this);
  describesIncomplete = false;
  readonly #layersByConfig = new Map<string, readonly string[]>();
  /** The blobs that were downloaded or loaded. Only those that a manifest names are kept. */
  #blobs = new Set<string>();

  /** `skipped` is the number of layers that the store has only in another compression. */
  add(name: string, layers: readonly string[], compression: string, skipped = 0): void {
    const blob = (text: string) => ({ mediaType: compression, digest: digestOf(compression + text), size: 1 });
    const manifest = { config: blob(name), layers: layers.map(blob) };
    this.#layersByConfig.set(manifest.config.digest, layers.map(digestOf));
    for (const { digest } of manifest.layers.slice(skipped)) this.#blobs.add(digest);
    this.images.set(name, { id: digestOf(name), manifest });
  }

  async architecture() {
    return "amd64";
  }

  async inspect(reference: string) {
    const [name, image] = [...this.images].find(([name, { id }]) => [name, id].includes(reference)) ?? [];
    if (image === undefined) return undefined;
    const { id, manifest, annotations } = image;
    const Available = manifest.layers.every(({ digest }) => this.#blobs.has(digest));
    const RootFS = { Layers: this.#layersByConfig.get(manifest.config.digest) };
    const facts = { Os: "linux", Architecture: "amd64", RootFS, Config: { Volumes: { "/data": {} } } };
    const Manifests = [{ ID: id, Available, Size: { Content: 1 }, ImageData: { Platform: { architecture: "amd64" } } }];
    const summary = { Id: id, RepoTags: [name], Size: 1, Descriptor: { annotations }, Manifests };
    return InspectedImage.parse({ ...summary, ...((Available || this.describesIncomplete) && facts) });
  }

  async list() {
    const images = [...this.images].map(([name, { id }]) => ({ Id: id, RepoTags: [name], RepoDigests: [], Size: 1 }));
    return this.standIns.cleanUpAndOmit(images.map(observedImageFromSummary));
  }

  async scan(imageId: string) {
    const { manifest } = this.images.values().find(({ id }) => id === imageId) ?? {};
    const documents = new Map([[blobPathOf(imageId), Buffer.from(JSON.stringify(manifest))]]);
    return { documents, sizes: new Map(), links: new Map() };
  }

  async load(archive: Uint8Array) {
    const contents = await scanArchive(chunksOf(archive));
    const [{ digest, annotations }] = JSON.parse(String(contents.documents.get("index.json"))).manifests;
    const manifest = ImageManifest.parse(documentAt(contents, blobPathOf(digest), ImageManifest));
    this.images.set(String(fieldOf(annotations, "io.containerd.image.name")), { id: digest, manifest, annotations });
  }

  async remove(name: string) {
    this.images.delete(name);
    const named = [...this.images.values()].flatMap(({ manifest }) => manifest.layers.map(({ digest }) => digest));
    this.#blobs = this.#blobs.intersection(new Set(named));
  }

  async get(name: string) {
    return InspectedImage.parse(await this.inspect(name));
  }
}

function storeWithIncompleteImage(describesIncomplete = false) {
  const store = Object.assign(new FakeStore(), { describesIncomplete });
  store.add("tool:1", ["debian"], "zstd");
  store.add("web:1", ["debian", "libraries", "python"], "tar");
  store.add("db:1", ["debian", "libraries", "postgres"], "gzip", 2);
  return store;
}

test.each([false, true])("an incomplete image is described and completed (Docker describes it: %p)", async (isNew) => {
  const store = storeWithIncompleteImage(isNew);
  const image = await store.get("db:1");
  const described = await store.standIns.describe(image);
  expect(described).toMatchObject({ Id: image.Id, Architecture: "amd64", Config: { Volumes: { "/data": {} } } });
  const standIn = InspectedImage.parse(await store.standIns.complete(image));
  expect(standIn.Manifests).toMatchObject([{ Available: true }]);
  expect(contentDigestOf(standIn)).toBe(contentDigestOf(described) ?? "");
  expect(await store.standIns.complete(await store.get("web:1"))).toBeUndefined();
});

test("a stand-in keeps its layers for later pulls, is not listed, and goes with its image", async () => {
  const store = storeWithIncompleteImage();
  await store.standIns.complete(await store.get("db:1"));
  for (const name of ["web:1", "tool:1"]) await store.remove(name);
  store.add("db:2", ["debian", "libraries", "newer postgres"], "gzip", 2);
  for (const name of ["db:1", "db:2"]) expect(await store.standIns.complete(await store.get(name))).toBeDefined();
  expect((await store.list()).flatMap(({ tags }) => tags)).toEqual(["db:1", "db:2"]);
  for (const name of ["db:1", "db:2"]) await store.remove(name);
  await store.list();
  expect(store.images.size).toBe(0);
});

test("if no image has a skipped layer, the image cannot be exported, but is still described", async () => {
  const store = storeWithIncompleteImage();
  await store.remove("web:1");
  const image = await store.get("db:1");
  await expect(store.standIns.complete(image)).rejects.toThrow("no other image on this node has them");
  expect((await store.standIns.describe(image)).Config?.Volumes).toEqual({ "/data": {} });
});

test("the node's own platform is described, although only another one is complete", async () => {
  const store = storeWithIncompleteImage();
  const image = await store.get("db:1");
  const arm = {
    ID: "other",
    Available: true,
    Size: { Content: 1 },
    ImageData: { Platform: { architecture: "arm64" } },
  };
  const inspected = { ...image, Architecture: "arm64", Manifests: [arm, ...(image.Manifests ?? [])] };
  expect((await store.standIns.describe(inspected)).Architecture).toBe("amd64");
  expect((await store.standIns.complete(inspected))?.Architecture).toBe("amd64");
});

test("an empty inspection is an error if the configuration cannot be read in another way", async () => {
  const store = storeWithIncompleteImage();
  const image = { ...(await store.get("db:1")), Manifests: undefined };
  await expect(store.standIns.describe(image)).rejects.toThrow("its volumes and its user are unknown");
});

import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimDocker } from "../../sim/devices/docker.ts";
import { SeededRandom } from "../../sim/random.ts";
import type { RegistryCredentials } from "../container/runtime.ts";
import { ImageExchange } from "./exchange.ts";
import { ImageOrigins } from "./origins.ts";
import type { PeerOffer } from "./peers.ts";
import { ImagePuller } from "./puller.ts";

const clock = new VirtualClock();
const credentials: RegistryCredentials = { username: "me", password: "mine", serverAddress: "docker.io" };
type OfferModifier = (offer: PeerOffer) => PeerOffer;

/**
 * Creates a simulated node with an image puller that fetches images from `peerNodes`. An "offer" is a peer's
 * description of an image that it can serve. `modifyOffer` alters each offer that this node receives.
 */
function createNode(
  name: string,
  peerNodes: readonly { offers(image: string): Promise<PeerOffer[]> }[] = [],
  modifyOffer?: OfferModifier,
  architecture = "amd64",
) {
  const docker = new SimDocker({ clock, random: new SeededRandom(1) });
  const runtime = docker.forCluster("c");
  const disk = new Map<string, Uint8Array>();
  const files = {
    readFile: async (path: string) => disk.get(path),
    writeFile: async (path: string, content: Uint8Array) => void disk.set(path, content),
  };
  const events: string[] = [];
  const served: string[] = [];
  const offers = async (image: string) =>
    (await Promise.all(peerNodes.map((other) => other.offers(image)))).flat().map(modifyOffer ?? ((offer) => offer));
  let origins = new ImageOrigins(files, "data", runtime, clock);
  const createExchange = () => new ImageExchange({ runtime, clock, architecture, origins, peers: { offers } });
  let exchange = createExchange();
  const ensureImage = (image: string, imagePullPolicy = "IfNotPresent", logins: readonly RegistryCredentials[] = []) =>
    new ImagePuller(runtime, clock, exchange, origins).ensure(
      "pod",
      { name: "main", image, imagePullPolicy },
      (_type, _reason, message) => void events.push(message),
      new AbortController().signal,
      async () => logins,
    );
  return {
    docker,
    events,
    served,
    ensureImage,
    isGcCandidate: (image: string) => origins.wasAddedByPull(docker.image(image)?.id ?? ""),
    policy: (image: string) => origins.policy(docker.image(image) ?? { id: "", tags: [] }, image),
    tryPull: async (...args: Parameters<typeof ensureImage>) =>
      "image" in (await clock.complete(ensureImage(...args), 600_000)),
    restart() {
      origins = new ImageOrigins(files, "data", runtime, clock);
      exchange = createExchange();
    },
    async offers(image: string): Promise<PeerOffer[]> {
      const offer = await exchange.offer(image);
      if (offer === undefined) return [];
      const archive = async (signal: AbortSignal) => {
        served.push(image);
        return (await exchange.archive(image, offer.id, signal)) ?? Promise.reject(new Error("gone"));
      };
      return [{ ...offer, node: name, archive }];
    },
  };
}

test("a locally built or public image is fetched from another node, and concurrent pulls share one transfer", async () => {
  const first = createNode("n1");
  first.docker.addImage("built:1");
  first.docker.addRegistryImage("open:1");
  await first.tryPull("open:1");
  first.restart();
  const second = createNode("n2", [first]);
  const pulls = ["built:1", "built:1", "open:1"].map((image) => second.ensureImage(image));
  for (const outcome of await clock.complete(Promise.all(pulls), 600_000)) expect(outcome).toHaveProperty("image");
  expect(first.served.sort()).toEqual(["built:1", "open:1"]);
  expect(second.events).toContainEqual(expect.stringMatching(/^Successfully pulled image "open:1" from the node n1 /));
  // Only an image that can be pulled again may be garbage-collected.
  expect([await second.isGcCandidate("open:1"), await second.isGcCandidate("built:1")]).toEqual([true, false]);
  const { digest } = await first.policy("open:1");
  expect(digest).toStartWith("docker.io/library/open@sha256:");
  expect(await second.policy("open:1")).toMatchObject({ isPullable: true, digest });
});

test("an image that needed credentials or was pulled manually is not served", async () => {
  const first = createNode("n1");
  first.docker.addRegistryImage("private:1");
  expect(await first.tryPull("private:1", "IfNotPresent", [credentials])).toBe(true);
  first.docker.addImage("by-hand:1", { isPulled: true });
  const second = createNode("n2", [first]);
  expect([await second.tryPull("private:1"), await second.tryPull("by-hand:1"), first.served]).toEqual([
    false,
    false,
    [],
  ]);
});

test("the pull policies Always and Never do not fetch from other nodes", async () => {
  const first = createNode("n1");
  first.docker.addRegistryImage("open:1");
  await first.tryPull("open:1");
  const second = createNode("n2", [first]);
  // The second node's registry does not have the image.
  expect([await second.tryPull("open:1", "Always"), await second.tryPull("open:1", "Never")]).toEqual([false, false]);
  expect(await second.tryPull("open:1")).toBe(true);
  second.restart();
  expect(await second.tryPull("open:1", "Always")).toBe(false);
});

test("an image is fetched even if its ID differs between the nodes' image stores", async () => {
  const peerNodes = [createNode("n1"), createNode("n2")];
  for (const { docker } of peerNodes) docker.addImage("shop:1");
  // Each peer reports a different image ID, but the same digest of the image's content.
  const third = createNode("n3", peerNodes, (offer) => ({ ...offer, id: offer.node, content: "same" }));
  expect(await third.tryPull("shop:1")).toBe(true);
});

const offerModifiersByExpectedMessage: Readonly<Record<string, OfferModifier>> = {
  "have different images with that name": (offer) => ({ ...offer, id: offer.node }),
  "failed: broken": (offer) => ({ ...offer, archive: () => Promise.reject(new Error("broken")) }),
  "failed: silent": (offer) => ({
    ...offer,
    archive: (signal) =>
      new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("silent")))),
  }),
};
for (const [reason, modifyOffer] of Object.entries(offerModifiersByExpectedMessage))
  test(`pulls from the registry if no peer's copy is usable, and reports "${reason}"`, async () => {
    const peerNodes = [createNode("n1"), createNode("n2")];
    for (const { docker } of peerNodes) docker.addImage("shop:1");
    const third = createNode("n3", peerNodes, modifyOffer);
    third.docker.addRegistryImage("shop:1");
    expect(await third.tryPull("shop:1")).toBe(true);
    expect(third.docker.image("shop:1")?.sources).toEqual(["shop"]);
    expect(third.events).toContainEqual(expect.stringContaining(reason));
  });

test.each([
  ["amd64", "arm64", false],
  ["arm64", "amd64", false],
  [undefined, "arm64", false],
  ["386", "arm64", false],
  ["arm64", "arm64", true],
  [undefined, "amd64", true],
  ["386", "amd64", true],
])("image architecture %p, node architecture %s: transferred = %p", async (architecture, nodeArchitecture, isSent) => {
  const first = createNode("n1");
  first.docker.addImage("built:1");
  const second = createNode("n2", [first], (offer) => ({ ...offer, architecture }), nodeArchitecture);
  expect(await second.tryPull("built:1")).toBe(isSent);
  expect(first.served).toEqual(isSent ? ["built:1"] : []);
  expect(second.events.some((event) => event.includes(`Build it with --platform linux/${nodeArchitecture}`))).toBe(
    !isSent,
  );
});

test("in a mixed cluster, an image is fetched only from a node with the same architecture", async () => {
  const amd64 = createNode("n1");
  const arm64 = createNode("n2", [], undefined, "arm64");
  for (const { docker } of [amd64, arm64]) docker.addImage("built:1");
  arm64.docker.moveTag("built:1");
  const third = createNode("n3", [amd64, arm64], undefined, "arm64");
  for (const { docker } of [amd64, third]) docker.addRegistryImage("open:1");
  await amd64.tryPull("open:1");
  expect([await third.tryPull("built:1"), await third.tryPull("open:1")]).toEqual([true, true]);
  expect([amd64.served, arm64.served]).toEqual([[], ["built:1"]]);
  expect(third.events.filter((event) => event.includes("instead of another node"))).toEqual([]);
});

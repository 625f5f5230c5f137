/** Tests the build coordinator, which runs on a server, against fake nodes whose builds finish immediately. */

import { beforeEach, expect, spyOn, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { FakeNodes } from "../../../cluster/rpc/nodes.test_support.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { type NetworkPolicySpec, networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { fieldOf } from "../../../lib/record.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../../wherry_api/deploy/kept_images.ts";
import { builtImageName } from "../image_name.ts";
import { firewallRules } from "../node/builder_commands.ts";
import { BuiltImages } from "../node/built_images.ts";
import {
  type BuildJob,
  checkImage,
  copyImage,
  type NodeBuildStatus,
  prepareBuild,
  removeCaches,
  removeImages,
  runBuild,
  startBuilderEarly,
} from "../operations.ts";
import { type BuildOutcome, BuildSpec } from "../protocol.ts";
import { coordinateBuild, expectBuild, findImage } from "./coordinator.ts";
import { buildNodeLabel } from "./placement.ts";
import { removeUnneeded } from "./retention.ts";

let clock: VirtualClock;
let client: Client;
let nodes: FakeNodes;
/** The images on each node. */
let images: Map<string, Set<string>>;
let lastJob: BuildJob | undefined;
let lastGrant: unknown;
let trash: unknown[];
let keptCaches: readonly string[] | undefined;

beforeEach(async () => {
  clock = new VirtualClock();
  client = new Client(new FakeApi(clock, new SeededRandom(1)));
  nodes = new FakeNodes(clock);
  images = new Map();
  [trash, keptCaches] = [[], undefined];
  await client.create(namespaceKind, { metadata: { name: "shop" } });
});

const imageOf = (version: number) => builtImageName("shop", "web", String(version).padStart(32, "0"));
/** Builds with a version number from this value upwards fail, but only after the node has stored the image. */
const firstFailingVersion = 99;
const idOf = (image: string) => `sha256:${image.slice(-32).repeat(2)}`;

interface NodeOptions extends Partial<NodeBuildStatus> {
  readonly labels?: Record<string, string>;
  readonly spec?: Node["spec"];
  /** A custom build handler (default: the build succeeds). */
  readonly run?: () => Promise<BuildOutcome>;
}

async function addNode(name: string, { labels = {}, spec = {}, run, ...status }: NodeOptions = {}): Promise<void> {
  const node = await client.create(nodeKind, { metadata: { name, labels }, spec });
  await client.updateStatus(nodeKind, {
    ...mutableCopy(node),
    status: { conditions: [{ type: "Ready", status: "True" }] },
  });
  const stored = new Set<string>();
  images.set(name, stored);
  const handlers = nodes.node(name);
  handlers.handle(prepareBuild, async () => ({ builds: 0, freeMemoryBytes: 1e9, ...status }));
  handlers.handle(runBuild, async (job, { report }) => {
    lastJob = job;
    if (run !== undefined) return run();
    const image = imageOf(Number(job.spec.dockerfile));
    report({ type: "storing", image });
    stored.add(image);
    if (image >= imageOf(firstFailingVersion)) return { failure: { reason: "TimedOut", message: "" } };
    const { inputs = job.spec.dockerfile, bases } = job.spec.args;
    return { built: { image, architecture: "amd64", sizeBytes: 1, ports: [], volumes: [] }, inputs, bases };
  });
  handlers.handle(checkImage, async ({ image }) => ({ isPresent: stored.has(image) }));
  handlers.handle(removeCaches, async ({ keptNamespaceUids }) => {
    keptCaches = keptNamespaceUids;
    return {};
  });
  handlers.handle(copyImage, async ({ image }) => stored.add(image) && {});
  const runtime = {
    imageStatus: async (image: string) => ({ id: idOf(image), tags: [image], sizeBytes: 1, user: "" }),
    removeImage: async (image: string) => stored.delete(image) || true,
    saveImage: () => Promise.reject(new Error("not used")),
    loadMissingLayers: async () => {},
  };
  const builtImages = new BuiltImages(runtime, nodes.nodeRpc, clock, async () => undefined);
  handlers.handle(removeImages, async (request) => ({
    inUse: await builtImages.remove(request.images, request.keptIds),
  }));
}

/** Nodes whose names start with "server" count as servers. */
const options = () => ({
  client,
  clock,
  signingKey: new Uint8Array(32),
  nodeRpc: nodes.nodeRpc,
  imageGrants: {
    during<T>(nodeName: string, images: readonly string[], work: () => Promise<T>) {
      lastGrant = { nodeName, images };
      return work();
    },
  },
  nodeName: "server1",
  networks: [],
  clusterDns: "10.96.0.10",
  serverNames: () => [...images.keys()].filter((name) => name.startsWith("server")),
  apiAddresses: () => [],
});

/** An object with the key `needed` stands for an app's record. */
function cleanUp(): Promise<boolean> {
  const neededImagesOf = (object: unknown) => fieldOf(object, "data", "needed")?.toString().split(" ");
  const retention = { ...options(), neededImagesOf, trashedObjects: async () => trash };
  return clock.complete(removeUnneeded(retention, "shop"), 600_000);
}

/** Builds `imageOf(version)`. The fake node reads the version from the Dockerfile, and its digests from `args`. */
async function build(version = 1, { removesOldImages = true, args = {}, noCache = false } = {}): Promise<BuildOutcome> {
  const spec = BuildSpec.parse({ name: "web", dockerfile: String(version), args, noCache });
  const job = { id: "1", user: "ann", namespace: "shop", namespaceUid: "1", spec };
  const run = { job, signal: new AbortController().signal, send() {} };
  const outcome = await clock.complete(coordinateBuild(options(), run), 600_000);
  if (removesOldImages) await cleanUp();
  return outcome;
}

async function versionWithInputs(inputs: string, running: string[] = [], namespace = "shop") {
  const found = await clock.complete(findImage(options(), namespace, { name: "web", inputs, running }), 60_000);
  return found && Number(found.image.slice(-4));
}

const nodesThatBuilt = () =>
  nodes.calls.filter((call) => call.endsWith(" build-run")).map((call) => call.split(" ")[0]);
const versionsOn = (node: string) => [...(images.get(node) ?? [])].map((image) => Number(image.slice(-4)));

test("builds on the idle node with the most free memory, and hands an agent's image to one server", async () => {
  await addNode("server1", { freeMemoryBytes: 1e9 });
  await addNode("server2", { freeMemoryBytes: 9e9, builds: 1 });
  await addNode("cordoned", { freeMemoryBytes: 9e9, spec: { unschedulable: true } });
  await addNode("tainted", { freeMemoryBytes: 9e9, spec: { taints: [{ key: "database", effect: "NoSchedule" }] } });
  await addNode("foreign", { freeMemoryBytes: 9e9, labels: { "kubernetes.io/arch": "arm64" } });
  await addNode("agent", { freeMemoryBytes: 2e9 });
  await build();
  expect(nodesThatBuilt()).toEqual(["agent"]);
  expect(["server1", "server2", "tainted"].map(versionsOn)).toEqual([[1], [], []]);
});

test("waits for a busy node instead of using an idle node that reports no free memory", async () => {
  await addNode("server1", { freeMemoryBytes: 0 });
  await addNode("agent", { freeMemoryBytes: 0, builds: 1 });
  await build();
  expect(nodesThatBuilt()).toEqual(["agent"]);
});

test("does not fall back to other nodes if the labelled node cannot build", async () => {
  await addNode("server1");
  await addNode("builder", { labels: { [buildNodeLabel]: "" }, problem: "buildx is not installed" });
  expect(await build()).toMatchObject({
    failure: { reason: "NoNode", message: expect.stringContaining("builder: buildx is not installed") },
  });
});

test("reports a node that dies during the build", async () => {
  const run = () => {
    nodes.stop("server1");
    return new Promise<BuildOutcome>(() => {});
  };
  await addNode("server1", { run });
  expect(await build()).toMatchObject({ failure: { reason: "NodeLost" } });
});

test("fails if an agent has built the image but no server can copy it", async () => {
  await addNode("server1");
  await addNode("agent");
  nodes.stop("server1");
  expect(await build()).toMatchObject({ failure: { message: expect.stringContaining("no server could copy") } });
});

test("rejects an image name that belongs to another namespace", async () => {
  const built = { image: imageOf(1).replace("shop", "bank"), architecture: "", sizeBytes: 1, ports: [], volumes: [] };
  await addNode("server1", { run: async () => ({ built }) });
  expect(await build()).toMatchObject({ failure: { reason: "BuilderFailed" } });
});

test("gives a build the same NetworkPolicy egress rules as a pod without labels", async () => {
  await addNode("server1");
  const egressAfterAddingPolicy = async (name: string, spec: NetworkPolicySpec, namespace = "shop") => {
    const metadata = { namespace, name };
    await client.create(networkPolicyKind, { metadata, spec: { podSelector: {}, policyTypes: ["Egress"], ...spec } });
    await build();
    return lastJob?.egress;
  };
  expect(await egressAfterAddingPolicy("foreign", {}, "bank")).toBeUndefined();
  expect(await egressAfterAddingPolicy("ingress", { policyTypes: ["Ingress"] })).toBeUndefined();
  expect(
    await egressAfterAddingPolicy("labelled", { podSelector: { matchLabels: { app: "web" } }, egress: [{}] }),
  ).toBeUndefined();
  expect(await egressAfterAddingPolicy("deny", {})).toEqual({ rules: [], dnsProtocols: [] });
  const toPods = [{ to: [{ podSelector: {} }] }, { ports: [{ port: "http" }] }];
  expect(await egressAfterAddingPolicy("pods", { egress: toPods })).toEqual({ rules: [], dnsProtocols: [] });
  const registry = { to: [{ ipBlock: { cidr: "192.0.2.1/32" } }], ports: [{ port: 443 }] };
  const dns = { to: [{ namespaceSelector: {} }], ports: [{ protocol: "UDP", port: 53 }] };
  const egress = await egressAfterAddingPolicy("allow", { egress: [registry, dns] });
  expect(egress?.dnsProtocols).toEqual(["udp"]);
  expect(firewallRules([], egress)).toMatch(
    /ipv6 reject\s+ip daddr { 192.0.2.1 } tcp dport { 443 } return\s+reject\s+}/,
  );
});

test("keeps the six newest images, and every image that an object mentions", async () => {
  await addNode("server1");
  const metadata = { namespace: "shop", name: "release" };
  const containers = [{ name: "web", image: imageOf(1) }];
  await client.create(podKind, { metadata: { namespace: "other", name: "web" }, spec: { containers } });
  await client.create(configMapKind, { metadata, data: { images: imageOf(2) } });
  await client.create(secretKind, { metadata, data: { images: btoa(imageOf(3)) } });
  // Version 4 is built twice, which makes it one of the newest.
  for (const version of [1, 2, 3, 4, 5, 6, 7, 8, 9, 4, 10, 11]) await build(version);
  expect(versionsOn("server1")).toEqual([1, 2, 3, 4, 7, 8, 9, 10, 11]);
});

test("keeps images that an app's release history lists in any namespace, and images that are referenced by ID", async () => {
  await addNode("server1");
  const metadata = { namespace: "other", name: "web" };
  const second = idOf(imageOf(2));
  const third = idOf(imageOf(3));
  const fourth = idOf(imageOf(4));
  const releases = JSON.stringify([{ number: 1, images: [{ image: imageOf(1) }] }]);
  await client.create(configMapKind, { metadata, data: { "releases.json": releases } });
  const data = { [keptImagesKey]: `${second}\nweb@${third}` };
  await client.create(configMapKind, { metadata: keptImagesConfigMap, data });
  await client.create(podKind, { metadata, spec: { containers: [{ name: "web", image: fourth }] } });
  for (let version = 1; version <= 11; version++) await build(version);
  expect(versionsOn("server1")).toEqual([1, 2, 3, 4, 6, 7, 8, 9, 10, 11]);
});

test("the record of an app in another namespace does not cause an image to be removed", async () => {
  await addNode("server1");
  await build(1);
  await client.create(configMapKind, {
    metadata: { namespace: "default", name: "app" },
    data: { needed: "", old: imageOf(1) },
  });
  await build(2);
  expect(versionsOn("server1")).toEqual([1, 2]);
});

test("removes the image of a build that failed after the node had stored it", async () => {
  await addNode("server1");
  for (const version of [1, 2, 3, 4, 5, firstFailingVersion, 6]) await build(version);
  expect(versionsOn("server1")).toEqual([1, 2, 3, 4, 5, 6]);
});

test("lists an old image in the built-images ConfigMap until every node has removed the image", async () => {
  await addNode("server1");
  await addNode("agent");
  nodes.stop("agent");
  for (const version of [1, 2, 3, 4, 5, 6, 7]) await build(version);
  const record = await client.get(configMapKind, { namespace: "kube-system", name: "wherry-built-images-shop" });
  expect(record.data?.web?.split("\n")).toHaveLength(7);
  expect([await versionWithInputs("1"), await versionWithInputs("2")]).toEqual([undefined, 2]);
});

test("a build does not wait for the search for unused images", async () => {
  await addNode("server1");
  const listAll = spyOn(client, "listAll");
  for (let version = 1; version <= 7; version++) await build(version, { removesOldImages: false });
  expect(listAll).not.toHaveBeenCalledWith(configMapKind);
  await build(8);
  expect(listAll).toHaveBeenCalledWith(configMapKind);
  expect(versionsOn("server1")).toEqual([3, 4, 5, 6, 7, 8]);
});

test("failed builds do not cause the image of a successful build to be removed", async () => {
  await addNode("server1");
  await addNode("agent", { labels: { [buildNodeLabel]: "" } });
  await build(1);
  for (let count = 0; count < 7; count++) await build(firstFailingVersion + count);
  nodes.stop("server1");
  for (let version = 2; version <= 8; version++) expect(await build(version)).toHaveProperty("failure");
  expect(versionsOn("agent")).toContain(1);
});

test("a build succeeds even if the store loses its leader during the build", async () => {
  const built = { image: imageOf(1), architecture: "", sizeBytes: 1, ports: [], volumes: [] };
  const run = async () => {
    for (const method of ["get", "listAll", "create"] as const)
      spyOn(client, method).mockImplementation(() => Promise.reject(new Error("no leader")));
    return { built };
  };
  await addNode("server1", { run });
  expect(await build(1, { removesOldImages: false })).toEqual({ built });
});

const same = { inputs: "files", bases: "base" };

test.each([
  ["the same inputs and base images", { args: same }, 1],
  ["other inputs", { args: { ...same, inputs: "edited" } }, 2],
  ["a moved base image", { args: { ...same, bases: "moved" } }, 2],
  ["an unidentified download", { args: { inputs: "files" } }, 2],
  ["--no-cache", { args: same, noCache: true }, 2],
])("a build that has lost its cache, with %s", async (_, second, version) => {
  await addNode("server1");
  await build(1, { args: same });
  expect(await build(2, second)).toMatchObject({ built: { image: imageOf(version) } });
  expect(versionsOn("server1")).toEqual(version === 1 ? [1] : [1, 2]);
});

test("an image that the nodes have lost is neither found nor used in place of a new one", async () => {
  await addNode("server1");
  await build(1, { args: same });
  expect([await versionWithInputs("files"), await versionWithInputs("files", [], "bank")]).toEqual([1, undefined]);
  images.get("server1")?.clear();
  expect(await versionWithInputs("files")).toBeUndefined();
  expect(await build(2, { args: same })).toMatchObject({ built: { image: imageOf(2) } });
});

test("after a build without the cache, older images are found only if they run", async () => {
  await addNode("server1");
  await build(1);
  await build(2, { args: same });
  await build(3, { args: same, noCache: true });
  expect([await versionWithInputs("1"), await versionWithInputs("files")]).toEqual([undefined, 3]);
  expect(await versionWithInputs("files", [imageOf(2)])).toBe(2);
});

test("builds on the node that has the cache", async () => {
  await addNode("server1");
  await build(1);
  await addNode("server2", { freeMemoryBytes: 9e9 });
  await build(2);
  expect(nodesThatBuilt()).toEqual(["server1", "server1"]);
});

test("the tags that an earlier release has listed are still removed in their order", async () => {
  await addNode("server1");
  const listed = [1, 2, 3, 4, 5, 6].map(imageOf);
  for (const image of listed) images.get("server1")?.add(image);
  const data = { web: listed.map((image) => image.slice(-32)).join("\n") };
  await client.create(configMapKind, {
    metadata: { namespace: "kube-system", name: "wherry-built-images-shop" },
    data,
  });
  await build(7);
  expect(versionsOn("server1")).toEqual([2, 3, 4, 5, 6, 7]);
});

test("an old ReplicaSet keeps an image only if no release has used it", async () => {
  await addNode("server1");
  for (const version of [1, 2]) {
    const labels = { "pod-template-hash": String(version) };
    const ownerReferences = [{ apiVersion: "apps/v1", kind: "Deployment", name: "web", uid: "1" }];
    const template = { metadata: { labels }, spec: { containers: [{ name: "web", image: imageOf(version) }] } };
    await client.create(replicaSetKind, {
      metadata: { namespace: "shop", name: `web-${version}`, labels, ownerReferences },
      spec: { replicas: 0, selector: { matchLabels: labels }, template },
    });
  }
  const metadata = { namespace: "shop", name: "record" };
  await client.create(configMapKind, { metadata, data: { needed: imageOf(8), old: [2, 8].map(imageOf).join() } });
  for (let version = 1; version <= 8; version++) await build(version);
  expect(versionsOn("server1")).toEqual([1, 3, 4, 5, 6, 7, 8]);
  await client.delete(configMapKind, metadata);
  await cleanUp();
  expect(versionsOn("server1")).toEqual([1, 3, 4, 5, 6, 7]);
});

test("a deleted namespace loses its cache at once, and its images when the trash no longer needs them", async () => {
  client = new Client(new FakeApi(clock, new SeededRandom(1)));
  await addNode("server1");
  for (const version of [1, 2]) await build(version, { removesOldImages: false });
  trash = [{ image: imageOf(2) }];
  expect([await cleanUp(), versionsOn("server1"), keptCaches]).toEqual([false, [2], []]);
  trash = [];
  expect([await cleanUp(), versionsOn("server1")]).toEqual([true, []]);
  expect((await client.listAll(configMapKind)).items).toEqual([]);
});

test("the node that builds may download the base images that the same namespace has built, and no others", async () => {
  await addNode("agent1");
  const foreign = builtImageName("blog", "web", "0".repeat(32));
  await build(2, { args: { own: imageOf(1), foreign, local: "private:1" } });
  expect(lastGrant).toEqual({ nodeName: "agent1", images: [imageOf(1)] });
});

test("a builder starts early only on the node that has the cache, with the settings of the build", async () => {
  const started: [node: string, job: object][] = [];
  const expectWeb = () => clock.complete(expectBuild(options(), "shop", "web", new AbortController().signal), 60_000);
  const add = async (name: string, nodeOptions?: NodeOptions) => {
    await addNode(name, nodeOptions);
    nodes.node(name).handle(startBuilderEarly, async (job) => started.push([name, job]) && {});
  };
  await add("server1");
  await expectWeb();
  expect(started).toEqual([]);
  await build();
  await expectWeb();
  const { uid } = (await client.get(namespaceKind, { name: "shop" })).metadata;
  const { deniedAddresses, deniedIpv6Addresses, egress } = lastJob ?? {};
  expect(started).toEqual([["server1", { namespaceUid: uid, deniedAddresses, deniedIpv6Addresses, egress }]]);
  await add("server2", { labels: { [buildNodeLabel]: "" } });
  await expectWeb();
  expect(started).toHaveLength(1);
});

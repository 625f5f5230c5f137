/** Tests the build coordinator, which runs on a server, against fake nodes whose builds finish immediately. */

import { beforeEach, expect, spyOn, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { type NetworkPolicySpec, networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { FakeNodes } from "../../rpc/nodes.test_support.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../wherry_api/deploy/kept_images.ts";
import { builtImageName } from "../image_name.ts";
import { firewallRules } from "../node/builder_commands.ts";
import { BuiltImages } from "../node/built_images.ts";
import { type BuildJob, copyImage, type NodeBuildStatus, prepareBuild, removeImages, runBuild } from "../operations.ts";
import { type BuildOutcome, BuildSpec } from "../protocol.ts";
import { coordinateBuild, removeOldImages } from "./coordinator.ts";
import { buildNodeLabel } from "./placement.ts";
import { mayImageBePruned } from "./retention.ts";

let clock: VirtualClock;
let client: Client;
let nodes: FakeNodes;
/** The images on each node. */
let images: Map<string, Set<string>>;
let lastJob: BuildJob | undefined;

beforeEach(() => {
  clock = new VirtualClock();
  client = new Client(new FakeApi(clock, new SeededRandom(1)));
  nodes = new FakeNodes(clock);
  images = new Map();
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
    return { built: { image, architecture: "amd64", sizeBytes: 1, ports: [], volumes: [] } };
  });
  handlers.handle(copyImage, async ({ image }) => stored.add(image) && {});
  const runtime = {
    imageStatus: async (image: string) => ({ id: idOf(image), tags: [image], sizeBytes: 1, user: "" }),
    removeImage: async (image: string) => stored.delete(image) || true,
    saveImage: () => Promise.reject(new Error("not used")),
    loadImage: async () => {},
  };
  const builtImages = new BuiltImages(runtime, nodes.nodeRpc, async () => undefined);
  handlers.handle(removeImages, async (request) => ({
    inUse: await builtImages.remove(request.images, request.keptIds),
  }));
}

/**
 * Builds `imageOf(version)`. The version is passed to the fake node as the Dockerfile's text. Nodes whose names start
 * with "server" count as servers.
 */
async function build(version = 1, { removesOldImages = true } = {}): Promise<BuildOutcome> {
  const serverNames = () => [...images.keys()].filter((name) => name.startsWith("server"));
  const options = {
    client,
    nodeRpc: nodes.nodeRpc,
    nodeName: "server1",
    networks: [],
    clusterDns: "10.96.0.10",
    serverNames,
    apiAddresses: () => [],
  };
  const spec = BuildSpec.parse({ name: "web", dockerfile: String(version) });
  const job = { id: "1", user: "ann", namespace: "shop", namespaceUid: "1", spec };
  const run = { job, signal: new AbortController().signal, send() {} };
  const outcome = await clock.complete(coordinateBuild(options, run), 600_000);
  if (removesOldImages) await clock.complete(removeOldImages(options, { namespace: "shop", name: "web" }), 600_000);
  return outcome;
}

const nodesThatBuilt = () =>
  nodes.calls.filter((call) => call.endsWith(" build-run")).map((call) => call.split(" ")[0]);
const versionsOn = (node: string) => [...(images.get(node) ?? [])].map((image) => Number(image.slice(-4)));

test("builds on the idle node with the most free memory, and copies the image to every server", async () => {
  await addNode("server1", { freeMemoryBytes: 1e9 });
  await addNode("server2", { freeMemoryBytes: 9e9, builds: 1 });
  await addNode("cordoned", { freeMemoryBytes: 9e9, spec: { unschedulable: true } });
  await addNode("tainted", { freeMemoryBytes: 9e9, spec: { taints: [{ key: "database", effect: "NoSchedule" }] } });
  await addNode("foreign", { freeMemoryBytes: 9e9, labels: { "kubernetes.io/arch": "arm64" } });
  await addNode("agent", { freeMemoryBytes: 2e9 });
  await build();
  expect(nodesThatBuilt()).toEqual(["agent"]);
  expect(["server1", "server2", "tainted"].map(versionsOn)).toEqual([[1], [1], []]);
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
  const [second, third, fourth] = [idOf(imageOf(2)), idOf(imageOf(3)), idOf(imageOf(4))];
  const releases = JSON.stringify([{ number: 1, images: [{ image: imageOf(1) }] }]);
  await client.create(configMapKind, { metadata, data: { "releases.json": releases } });
  const data = { [keptImagesKey]: `${second}\nweb@${third}` };
  await client.create(configMapKind, { metadata: keptImagesConfigMap, data });
  await client.create(podKind, { metadata, spec: { containers: [{ name: "web", image: fourth }] } });
  for (let version = 1; version <= 11; version++) await build(version);
  expect(versionsOn("server1")).toEqual([1, 2, 3, 4, 6, 7, 8, 9, 10, 11]);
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
  const isPossiblyGone = (version: number) =>
    mayImageBePruned(client, { namespace: "shop", name: "web", image: imageOf(version) });
  expect([await isPossiblyGone(1), await isPossiblyGone(2)]).toEqual([true, false]);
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

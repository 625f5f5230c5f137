/** Runs the server's part of builds against nodes that return an image at once. */

import { beforeEach, expect, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { editable } from "../../../kinds/kind.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { FakeNodes } from "../../rpc/nodes.test_support.ts";
import { builtImageName } from "../image_name.ts";
import { type BuildStatus, copyImage, prepareBuild, removeImages, runBuild } from "../operations.ts";
import { BuildSpec, type Outcome } from "../protocol.ts";
import { coordinateBuild } from "./coordinator.ts";
import { buildNodeLabel } from "./placement.ts";

let clock: VirtualClock;
let client: Client;
let nodes: FakeNodes;
/** The images on each node. */
let images: Map<string, Set<string>>;

beforeEach(() => {
  clock = new VirtualClock();
  client = new Client(new FakeApi(clock, new SeededRandom(1)));
  nodes = new FakeNodes(clock);
  images = new Map();
});

const imageOf = (version: number) => builtImageName("shop", "web", String(version).padStart(32, "0"));

interface NodeOptions extends Partial<BuildStatus> {
  readonly labels?: Record<string, string>;
  readonly spec?: Node["spec"];
  /** A custom build handler (default: the build succeeds). */
  readonly run?: () => Promise<Outcome>;
}

async function addNode(name: string, { labels = {}, spec = {}, run, ...status }: NodeOptions = {}): Promise<void> {
  const node = await client.create(nodeKind, { metadata: { name, labels }, spec });
  await client.updateStatus(nodeKind, {
    ...editable(node),
    status: { conditions: [{ type: "Ready", status: "True" }] },
  });
  const stored = new Set<string>();
  images.set(name, stored);
  const handlers = nodes.node(name);
  handlers.handle(prepareBuild, async () => ({ builds: 0, freeMemoryBytes: 1, ...status }));
  handlers.handle(runBuild, async ({ spec }) => {
    if (run !== undefined) return run();
    const image = imageOf(Number(spec.dockerfile));
    stored.add(image);
    return { built: { image, architecture: "amd64", sizeBytes: 1, ports: [], volumes: [] } };
  });
  handlers.handle(copyImage, async ({ image }) => stored.add(image) && {});
  handlers.handle(removeImages, async (request) => {
    for (const image of request.images) stored.delete(image);
    return { inUse: [] };
  });
}

/** Nodes whose names start with "server" are servers. */
function build(version = 1): Promise<Outcome> {
  const serverNames = () => [...images.keys()].filter((name) => name.startsWith("server"));
  const options = {
    client,
    caller: nodes.caller,
    nodeName: "server1",
    networks: [],
    serverNames,
    apiAddresses: () => [],
  };
  const spec = BuildSpec.parse({ name: "web", dockerfile: String(version) });
  const job = { id: "1", user: "ann", namespace: "shop", namespaceUid: "1", spec };
  return clock.complete(coordinateBuild(options, { job, signal: new AbortController().signal, send() {} }), 600_000);
}

const buildNodeNames = () =>
  nodes.calls.filter((call) => call.endsWith(" build-run")).map((call) => call.split(" ")[0]);
const versionsOn = (node: string) => [...(images.get(node) ?? [])].map((image) => Number(image.slice(-4)));

test("builds on the idle node with the most free memory, and copies the image to every server", async () => {
  await addNode("server1", { freeMemoryBytes: 1 });
  await addNode("server2", { freeMemoryBytes: 9, builds: 1 });
  await addNode("cordoned", { freeMemoryBytes: 9, spec: { unschedulable: true } });
  await addNode("tainted", { freeMemoryBytes: 9, spec: { taints: [{ key: "database", effect: "NoSchedule" }] } });
  await addNode("foreign", { freeMemoryBytes: 9, labels: { "kubernetes.io/arch": "arm64" } });
  await addNode("agent", { freeMemoryBytes: 2 });
  await build();
  expect(buildNodeNames()).toEqual(["agent"]);
  expect(["server1", "server2", "tainted"].map(versionsOn)).toEqual([[1], [1], []]);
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
    return new Promise<Outcome>(() => {});
  };
  await addNode("server1", { run });
  expect(await build()).toMatchObject({ failure: { reason: "NodeLost" } });
});

test("fails if no server can store an agent's image", async () => {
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

test("keeps an old image in the record until every node has removed it", async () => {
  await addNode("server1");
  await addNode("agent");
  nodes.stop("agent");
  for (const version of [1, 2, 3, 4, 5, 6, 7]) await build(version);
  const record = await client.get(configMapKind, { namespace: "kube-system", name: "wherry-built-images-shop" });
  expect(record.data?.web?.split("\n")).toHaveLength(7);
});

import { afterEach, expect, test } from "bun:test";
// Virtual time would keep advancing while the kubelet loads the parser from disk.
import "yaml";
import { podKind } from "../../kinds/core/pod.ts";
import { TestNode } from "../kubelet.test_support.ts";
import { readManifest } from "./manifest.ts";

const manifest = (name: string, image = "nginx", extraYaml = "") =>
  `apiVersion: v1\nkind: Pod\nmetadata:\n  name: ${name}\nspec:\n  containers:\n  - name: ${name}\n    image: ${image}\n${extraYaml}`;

/** The node is named "boat", so a static pod "web" gets the name "web-boat". */
let node: TestNode;
afterEach(() => node.stop());

const write = (name: string, text: string) =>
  node.files.writeFile(`/static/${name}`, new TextEncoder().encode(text), 0o644);

async function startNode(files: Readonly<Record<string, string>>): Promise<void> {
  node = new TestNode();
  node.settings = { ...node.settings, podManifestPath: "/static" };
  for (const [name, text] of Object.entries(files)) await write(name, text);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
}

test("a static pod keeps running if its mirror pod is deleted", async () => {
  await startNode({ "web.yaml": manifest("web") });
  await node.until(() => node.isReady("web-boat"), "a mirror pod that is ready");
  const mirror = node.pod("web-boat");
  const hash = mirror?.metadata.annotations?.["kubernetes.io/config.hash"] ?? "";
  expect(mirror?.metadata).toMatchObject({
    annotations: { "kubernetes.io/config.mirror": hash, "kubernetes.io/config.source": "file" },
    ownerReferences: [{ kind: "Node", name: "boat", controller: true }],
  });
  expect(mirror?.spec.tolerations).toContainEqual({ operator: "Exists", effect: "NoExecute" });
  const container = node.runningContainerId("web");
  await node.clock.complete(
    node.client.delete(podKind, { namespace: "default", name: "web-boat" }, { gracePeriodSeconds: 30 }),
    1000,
  );
  const isNew = () => node.pod("web-boat")?.metadata.uid !== mirror?.metadata.uid && node.isReady("web-boat");
  await node.until(isNew, "another mirror");
  expect(node.runningContainerId("web")).toBe(container);

  // A restarted kubelet adopts the running pod.
  await node.stop();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  await node.clock.advance(5000);
  expect(node.containers()).toEqual(["web/0 running"]);
  expect(node.isReady("web-boat")).toBe(true);
});

test("static pods follow changes to their manifests, and ignore invalid edits", async () => {
  await startNode({ "web.yaml": manifest("web"), "broken.yaml": "kind: Pod\nspec: {containers: []}\n" });
  await node.until(() => node.isReady("web-boat"), "a mirror pod that is ready");
  await node.until(() => node.events("boat").some((event) => event.includes("/static/broken.yaml")), "an event");
  expect(node.warnings).toContain("cannot use a static pod manifest");

  await write("web.yaml", "kind: Pod\nspec: [");
  await node.clock.advance(10_000);
  expect(node.containers()).toEqual(["web/0 running"]);

  await write("web.yaml", manifest("web", "busybox"));
  await write("more.yaml", `${manifest("a")}---\n${manifest("b")}`);
  await node.until(() => node.isReady("a-boat") && node.isReady("b-boat"), "two more pods");
  await node.until(() => node.pod("web-boat")?.spec.containers[0]?.image === "busybox", "a mirror of the new pod");
  await node.until(() => node.isReady("web-boat"), "the new pod");

  await node.files.removeTree("/static/more.yaml");
  await node.files.removeTree("/static/web.yaml");
  await node.until(() => node.containers().length === 0, "all pods to terminate", 120_000);
  await node.until(() => node.pod("web-boat") === undefined && node.pod("a-boat") === undefined, "no mirrors");
});

test("readManifest accepts a BOM, CRLF and JSON, and rejects invalid pods and API references", async () => {
  node = new TestNode();
  const read = (text: string) => readManifest(text, "/static/x", "boat", 0);
  const { pods } = await read(`\uFEFF${manifest("web").replaceAll("\n", "\r\n")}`);
  expect(pods.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`)).toEqual(["default/web-boat"]);
  expect(
    (
      await read(
        JSON.stringify({ kind: "Pod", metadata: { name: "j" }, spec: { containers: [{ name: "c", image: "i" }] } }),
      )
    ).pods.length,
  ).toBe(1);
  const problems = async (text: string) => (await read(text)).problems.join();
  expect(await problems("")).toBe("the file is empty");
  expect(await problems("kind: Service\nmetadata: {name: a}")).toContain("Service");
  expect(await problems("kind: Pod\nmetadata: {name: a}\nspec: {containers: []}")).toContain("spec.containers");
  const volume = "  volumes:\n  - name: v\n    secret: {secretName: s}\n";
  expect(await problems(manifest("web", "nginx", volume))).toContain('"s"');
});

test("a static pod runs even if it fails a recently added validation rule", async () => {
  const extraYaml = `  hostAliases: [{ ip: "::ffff:192.0.2.1", hostnames: [a] }]\n  resources: { limits: { memory: 1Gi } }\n`;
  await startNode({ "web.yaml": manifest("web", "nginx", extraYaml) });
  await node.until(() => node.isReady("web-boat"), "a mirror pod that is ready");
  expect(node.pod("web-boat")?.spec.resources?.requests).toEqual({ memory: "1Gi" });
});

test.each([
  "clusterTrustBundle: { name: a, path: ca }",
  "podCertificate: { signerName: example.com/a, keyType: ED25519, keyPath: key }",
])("a static pod with the projected source %s is rejected", async (source) => {
  await startNode({
    "web.yaml": manifest("web", "nginx", `  volumes: [{ name: v, projected: { sources: [{ ${source} }] } }]`),
  });
  await node.until(() => node.events("boat").some((event) => event.includes("cannot refer to API")), "an event");
  expect(node.containers()).toEqual([]);
});

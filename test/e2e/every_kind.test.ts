/** Creates every kind from its example with kubectl, reads it in every format and explains it. Does not need Docker. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "./support/command.ts";
import { NodeUnderTest, root } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

const examples = join(root, "src/kinds/examples");
let node: NodeUnderTest;
let resources: string[];

beforeAll(async () => {
  node = await NodeUnderTest.start({
    nodeName: "harbour",
    flags: ["--disable", "kubelet,proxy"],
    withoutReady: true,
  });
  await eventually("the API", async () => (await node.kubectl(["get", "--raw", "/readyz"])).code === 0);
  resources = (await node.mustKubectl(["api-resources", "--verbs=list", "-o", "name"])).trim().split("\n");
}, 120_000);

afterAll(async () => {
  await node?.destroy();
}, 120_000);

test("kubectl creates an object of each kind", async () => {
  // Some examples also define a pod named web, which then already exists. Read-only kinds cannot be created.
  const expected = /"web" already exists|MethodNotAllowed/;
  const failures: string[] = [];
  // Bindings are skipped, because one that is re-sent after a lost response is rejected the second time.
  for (const file of readdirSync(examples, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".yaml"))
    .filter((path) => !path.startsWith("core/bindings."))) {
    const { code, stderr } = await node.kubectl(["create", "-f", join(examples, file)]);
    if (code !== 0 && !expected.test(stderr)) failures.push(`${file}: ${stderr}`);
  }
  expect(failures).toEqual([]);
});

for (const outputFlags of [
  ["-o", "wide"],
  ["-o", "yaml"],
  ["-o", "json"],
  ["-o", "name"],
  ["--show-labels", "-L", "app"],
])
  test(`kubectl get lists every kind with ${outputFlags.join(" ")}`, async () => {
    const { code, stdout, stderr } = await node.kubectl(["get", resources.join(","), "-A", ...outputFlags]);
    expect([code, stderr.replace(/^Warning: .*\n/gm, "")]).toEqual([0, ""]);
    expect(stdout).toContain("system-node-critical");
    // Kubernetes' event for a PodDisruptionBudget with unmanaged pods mentions "undefined behavior".
    expect(stdout).not.toMatch(/undefined(?!\s+behavior)|\[object|NaN/);
  });

test("kubectl explain describes a kind and its fields", async () => {
  for (const resource of ["pods", "deployments", "storageclasses"]) {
    const text = await node.mustKubectl(["explain", resource, "--recursive"]);
    expect(text).toMatch(/DESCRIPTION:\n +\S/);
    expect(text).toContain("metadata\t<ObjectMeta>");
  }
  expect(await node.mustKubectl(["explain", "ingress.spec.rules.host"])).toContain("fully qualified domain name");
});

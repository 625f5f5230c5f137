/**
 * Tests that data from earlier releases is read intact. Each fixture has a data directory from a `wherry up` that was
 * killed during writes, and every object as its API returned it.
 */
import { describe, expect, test } from "bun:test";
import { mkdir, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { must } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

const fixtures = join(import.meta.dirname, "..", "fixtures", "releases");
const resources = [
  "namespaces/rel",
  "secrets",
  "configmaps",
  "services",
  "deployments.apps",
  "statefulsets.apps",
  "cronjobs.batch",
  "ingresses.networking.k8s.io",
  "networkpolicies.networking.k8s.io",
  "persistentvolumeclaims",
  "roles.rbac.authorization.k8s.io",
  "rolebindings.rbac.authorization.k8s.io",
  "resourcequotas",
  "poddisruptionbudgets.policy",
  "horizontalpodautoscalers.autoscaling",
  "boats.harbour.example.com",
  "customresourcedefinitions.apiextensions.k8s.io",
  "validatingadmissionpolicies.admissionregistration.k8s.io",
];

interface Stored {
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

async function readAll(node: NodeUnderTest): Promise<Stored[]> {
  const objects: Stored[] = [];
  for (const resource of resources) {
    const args = ["get", resource, "-n", "rel", "-o", "json", "--show-managed-fields"];
    const { stdout, stderr, code } = await node.wherry(args);
    if (code !== 0) throw new Error(`${resource}: ${stderr}`);
    const response = JSON.parse(stdout);
    objects.push(...(response.kind === "List" ? response.items : [response]));
  }
  return objects.filter(({ metadata }) => metadata.name !== "kube-root-ca.crt");
}

describe("a data directory of release", () => {
  const open = async (release: string, ...flags: string[]) =>
    NodeUnderTest.start({
      nodeName: "rel1",
      flags: ["--node-ip", "192.0.2.10", ...flags],
      prepare: async ({ dataDir }) => {
        await mkdir(dataDir);
        await must("tar", ["-C", dataDir, "-xzf", join(fixtures, `${release}.tar.gz`)]);
      },
    });

  test("356f0a1 opens, and all its objects are unchanged", async () => {
    const packed = await readFile(join(fixtures, "356f0a1.jsonl.gz"));
    const lines = new TextDecoder().decode(Bun.gunzipSync(packed)).trim().split("\n");
    const expected: Stored[] = lines.map((line) => JSON.parse(line));
    const node = await open("356f0a1", "--disable", "kubelet,proxy,controllers,scheduler");
    try {
      const actual = await readAll(node);
      const keyOf = ({ kind, metadata }: Stored) => `${kind}/${metadata.name}`;
      expect(actual.map(keyOf)).toEqual(expected.map(keyOf));
      for (const [at, object] of expected.entries()) expect(actual[at]).toEqual(object);
      expect(actual.length).toBeGreaterThan(700);
    } finally {
      await node.destroy();
    }
  });

  test("every fixture has a test", async () => {
    expect((await readdir(fixtures)).sort()).toEqual(["356f0a1.jsonl.gz", "356f0a1.tar.gz"]);
  });
});

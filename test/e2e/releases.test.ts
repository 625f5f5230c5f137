/**
 * Tests that data from earlier releases is read intact. Each fixture has a data directory from a `wherry up` that was
 * killed during writes, a backup of the same cluster, and every object as its API returned it.
 */
import { expect, test } from "bun:test";
import { mkdir, readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { type EarlierRelease, earlierReleases } from "../../scripts/earlier_releases.ts";
import { must } from "./support/command.ts";
import { executable, NodeUnderTest } from "./support/node_under_test.ts";

const fixtures = join(import.meta.dirname, "..", "fixtures", "releases");
const resources = [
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
  const get = async (what: string) =>
    JSON.parse(await node.mustWherry(["get", what, "-n", "rel", "-o", "json", "--show-managed-fields"]));
  const objects: Stored[] = [await get("namespaces/rel"), ...(await get(resources.join())).items];
  return objects.filter(({ metadata }) => metadata.name !== "kube-root-ca.crt");
}

async function expectUnchanged(release: EarlierRelease, prepare: (node: NodeUnderTest) => Promise<void>) {
  const packed = await readFile(join(fixtures, `${release}.jsonl.gz`));
  const lines = new TextDecoder().decode(Bun.gunzipSync(packed)).trim().split("\n");
  const expected: Stored[] = lines.map((line) => JSON.parse(line));
  const flags = ["--node-ip", "192.0.2.10", "--disable", "kubelet,proxy,controllers,scheduler"];
  const node = await NodeUnderTest.start({ nodeName: "rel1", flags, prepare });
  try {
    const actual = await readAll(node);
    const keyOf = ({ kind, metadata }: Stored) => `${kind}/${metadata.name}`;
    expect(actual.map(keyOf)).toEqual(expected.map(keyOf));
    for (const [at, object] of expected.entries()) expect(actual[at]).toEqual(object);
    expect(actual.length).toBeGreaterThan(700);
  } finally {
    // Without a kubelet and a proxy, the node has changed nothing outside its directory.
    await node.stop("SIGTERM");
    await rm(node.directory, { recursive: true });
  }
}

for (const release of earlierReleases)
  test(`a data directory of ${release} opens, and all its objects are unchanged`, () =>
    expectUnchanged(release, async ({ dataDir }) => {
      await mkdir(dataDir);
      await must("tar", ["-C", dataDir, "-xzf", join(fixtures, `${release}.tar.gz`)]);
    }));

/** The first release had no backups. */
const releasesWithBackups = earlierReleases.slice(1);

for (const release of releasesWithBackups)
  test(`a backup of ${release} is restored, and all its objects are unchanged`, () =>
    expectUnchanged(release, async ({ dataDir }) => {
      const env = { WHERRY_BACKUP_PASSPHRASE: "release-fixture" };
      await must(executable, ["restore", join(fixtures, `${release}.tar.gz.age`), "--data-dir", dataDir], { env });
    }));

test("every fixture has a test", async () => {
  const tested = [
    ...earlierReleases.flatMap((release) => [`${release}.jsonl.gz`, `${release}.tar.gz`]),
    ...releasesWithBackups.map((release) => `${release}.tar.gz.age`),
  ];
  expect((await readdir(fixtures)).sort()).toEqual(tested.sort());
});

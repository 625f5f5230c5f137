import { expect, test } from "bun:test";
import { type AppVersion, Cluster, secret, workload } from "../../check/cluster.test_support.ts";
import { appliedByAnnotation } from "./membership.ts";
import type { DeploymentRecord } from "./record.ts";
import { writeRecord } from "./store.ts";

const otherWorkload = workload("ledger", "env: [{name: PRIVATE_NAME, value: x}]").replace("app:1", "private:1");

/** Deploys an app, and returns its deployment record: the list of its objects, stored in a ConfigMap. */
async function deploy(cluster: Cluster, version: AppVersion): Promise<DeploymentRecord> {
  const { record } = await cluster.deploy(version);
  if (record === undefined) throw new Error("no record");
  return record;
}

const cases = ["bank", "shop"].flatMap((namespace) =>
  [undefined, "git"].flatMap((source) =>
    [false, true].map((hasSecretInVictimNamespace) => ({ namespace, source, hasSecretInVictimNamespace })),
  ),
);

test.each(cases)(
  "a forged deployment record cannot claim another deployment's object, even with the right UID: %j",
  async ({ namespace, source, hasSecretInVictimNamespace }) => {
    const cluster = new Cluster();
    // The deployment shop/shop (namespace/name) forges its record. The victim shares either its namespace (shop/books)
    // or its name (bank/shop).
    const otherRecord = await deploy(cluster, {
      name: namespace === "shop" ? "books" : "shop",
      namespace,
      manifests: [otherWorkload],
    });
    cluster.dropRecords();
    const version = { source, manifests: [workload("app"), secret("a: b")], prunes: true };
    const bundle = async () => {
      const original = await cluster.bundle(version);
      return {
        ...original,
        manifests: original.manifests.map((one) =>
          hasSecretInVictimNamespace && one.name === "keys" ? { ...one, namespace } : one,
        ),
      };
    };
    const record = await deploy(cluster, version);
    await writeRecord(cluster.api, { ...record, objects: [...record.objects, ...otherRecord.objects] });
    const plan = await cluster.plan(version, await bundle());
    expect(JSON.stringify(plan)).not.toMatch(/ledger|private/i);
  },
);

test("a forged record that lists another deployment's object does not prevent updating or pruning that object", async () => {
  const cluster = new Cluster();
  const bank = { name: "books", namespace: "bank", manifests: [otherWorkload] };
  const { objects } = await deploy(cluster, bank);
  const record = await deploy(cluster, { manifests: [workload("app")] });
  // Forge a high `takeovers` count. If several records list an object, the record with the highest count normally owns
  // it.
  await writeRecord(cluster.api, { ...record, objects: objects.map((one) => ({ ...one, takeovers: 9 })) });
  expect((await cluster.plan({ ...bank, manifests: [workload("ledger")] })).hazards).toEqual([]);
  expect((await cluster.plan({ ...bank, manifests: [secret("a: b")], prunes: true })).kept).toEqual([]);
});

test("a manifest cannot set the applied-by annotation", async () => {
  const text = secret("a: b").replace("metadata: {", `metadata: {annotations: {${appliedByAnnotation}: other}, `);
  expect(JSON.stringify((await new Cluster().bundle({ manifests: [text] })).manifests[0]?.object)).not.toContain(
    "other",
  );
});

import { expect, setDefaultTimeout, test } from "bun:test";
import { catalog } from "../../../ingress/annotations/catalog.ts";
import { registeredKeys } from "../../../registry/keys.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { collectionPath, owner } from "./names.ts";
import { generatePlan, type Plan } from "./plan.ts";
import { simulatePlan } from "./sequence.ts";

setDefaultTimeout(simulationTimeoutMs);

test("the generated tests use every annotation and label that Wherry implements", () => {
  const generatedStrings = new Set(
    Array.from({ length: 100 }, (_, seed) => generatePlan(seed).operations)
      .flat()
      .flatMap((operation) => (operation.type === "apply" ? operation.json.split('"') : [])),
  );
  const wherryKeys = registeredKeys.filter(({ type }) => type === "annotation" || type === "label");
  // The catalog's first section lists the ingress-nginx annotations.
  const implementedNginxKeys = catalog
    .slice(0, 1)
    .flatMap(({ prefixes: [prefix], rows }) =>
      rows.flatMap(({ names, implemented }) => (implemented ? names.map((name) => prefix + name) : [])),
    );
  const expected = [...wherryKeys.map(({ key }) => key.replace("*", "shop_default")), ...implementedNginxKeys];
  expect(expected.filter((key) => !generatedStrings.has(key))).toEqual([]);
  // Every key that a user with the `edit` role can set must have example values.
  expect(wherryKeys.filter(({ writer, examples }) => writer === "editor" && examples.length === 0)).toEqual([]);
});

test("the checks detect each kind of interference with another user's application", async () => {
  await loadLazyModules();
  const plan: Plan = { setup: { isTenantOlder: false }, operations: [{ type: "backup" }] };
  const { value } = await simulatePlan(1, plan, async ({ admin, node }) => {
    // `owner` identifies the other user's application. Interfere with it on purpose, so that the checks fail.
    const patch = (kind: string, body: object) =>
      admin.json("PATCH", `${collectionPath(owner.namespace, kind)}/${owner.name}`, body);
    await patch("Ingress", { spec: { tls: null } });
    await patch("Service", { spec: { ports: [{ port: 8081, targetPort: 80 }] } });
    await patch("NetworkPolicy", { spec: { ingress: [{}] } });
    await patch("PersistentVolumeClaim", { metadata: { annotations: { "wherry.io/backup": "false" } } });
    // Simulate a data leak: "orders" is the name of the file in the owner's volume.
    await node.files.writeFile("/tmp/orders", Buffer.from("a copy"), 0o644);
  });
  expect(value.violations.map(({ name }) => name).sort()).toEqual([
    "backup-not-saved",
    "certificate-changed",
    "data-disclosed",
    "dns-changed",
    "policy-changed",
    "ports-changed",
    "restore-failed",
    "routes-changed",
  ]);
});

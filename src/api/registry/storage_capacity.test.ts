import { expect, test } from "bun:test";
import { rejectionOf, TestCluster } from "./cluster.test_support.ts";

test("an update of a CSIStorageCapacity rejects a negative capacity", async () => {
  const cluster = await TestCluster.started();
  const created = await cluster.create("csistoragecapacities", { metadata: { name: "c" }, storageClassName: "fast" });
  const error = await rejectionOf(cluster.update("csistoragecapacities", "c", { ...created, capacity: "-1" }));
  expect(error.message).toContain("must be greater than or equal to 0");
});

import { expect, test } from "bun:test";
import { storageClassOf } from "./storage_class.ts";

test("driver_opts select the StorageClass, and invalid options are rejected", () => {
  expect(storageClassOf("db", { size: "5G" })).toBeUndefined();
  expect(storageClassOf("db", { class: "replicated", failover: "false" })).toBe("replicated");
  expect(storageClassOf("db", { class: "replicated", failover: "true" })).toBe("replicated-failover");
  expect(() => storageClassOf("db", { failover: "true" })).toThrow('needs "class: replicated"');
  expect(() => storageClassOf("db", { class: "replicated", failover: "60s" })).toThrow(
    "volumes.db.driver_opts.failover",
  );
  expect(() => storageClassOf("db", { class: "" })).toThrow("must name a StorageClass");
});

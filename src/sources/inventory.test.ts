import { expect, test } from "bun:test";
import { isPrunable, nextInventory, objectKey } from "./inventory.ts";

const object = (apiVersion: string, kind: string, name = "x") => ({ apiVersion, kind, namespace: "shop", name });

test("only an object that the source created keeps a UID, also after it is replaced or removed from Git", () => {
  const job = (name: string) => object("batch/v1", "Job", name);
  const before = [{ ...job("own"), uid: "1" }, job("adopted"), { ...job("left"), uid: "2" }];
  const actions = { own: "replace", adopted: "replace", left: "orphan", new: "create", found: "change" } as const;
  const changes = Object.entries(actions).map(([name, action]) => ({ object: job(name), action, fields: [] }));
  const created = new Map(["own", "adopted", "new"].map((name) => [objectKey(job(name)), `new ${name}`]));
  const uids = nextInventory(before, changes, created).map(({ uid }) => uid);
  expect(uids).toEqual(["new own", undefined, "2", "new new", undefined]);
});

test("pruning spares data, and objects that the source did not create", () => {
  const live = { metadata: { uid: "1" } };
  const own = (apiVersion: string, kind: string) => ({ ...object(apiVersion, kind), uid: "1" });
  expect(isPrunable(own("apps/v1", "StatefulSet"), live)).toBe(true);
  const spec = { persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" } };
  expect(isPrunable(own("apps/v1", "StatefulSet"), { ...live, spec })).toBe(false);
  expect(isPrunable(own("apps/v1", "Deployment"), { metadata: { uid: "2" } })).toBe(false);
  expect(isPrunable(object("apps/v1", "Deployment"), {})).toBe(false);
  for (const kind of ["PersistentVolumeClaim", "PersistentVolume", "Namespace"])
    expect(isPrunable(own("v1", kind), live)).toBe(false);
  expect(isPrunable(own("example.com/v1", "Service"), live)).toBe(false);
});

import { expect, test } from "bun:test";
import { TestCluster, valueAt } from "../cluster.test_support.ts";
import { draftOf } from "../object.ts";
import { keyBytes } from "./keys.ts";
import { decodeStored, encodeStored } from "./stored_value.ts";

const event = (name: string, uid: string) => ({
  metadata: { name },
  involvedObject: { kind: "Pod", namespace: "default", name: "web", uid },
  reason: "Started",
});

test("listing a large collection by field creates an index that stays up to date", async () => {
  const cluster = await TestCluster.started();
  await cluster.create("events", event("e0", "u0"));
  const [first] = (await cluster.store.range({ key: keyBytes("/registry/core/events/default/e0") })).kvs;
  if (!first) throw new Error("the event is not there");
  const putEventOperation = (at: number) => {
    const draft = draftOf(decodeStored("", first.value, 1));
    draft.metadata.name = `e${at}`;
    draft.involvedObject = event("", `u${at}`).involvedObject;
    const key = keyBytes(`/registry/core/events/default/e${at}`);
    return { type: "put", key, value: encodeStored(draft) } as const;
  };
  const others = Array.from({ length: 1000 }, (_, at) => putEventOperation(at + 1));
  await cluster.store.txn({ compare: [], success: others, failure: [] });
  const eventNamesFor = async (uid: string) => {
    const list = await cluster.list("events", { fieldSelector: `involvedObject.uid=${uid},reason=Started` });
    return list.map((item) => valueAt(item, "metadata.name"));
  };
  expect(await eventNamesFor("u7")).toEqual(["e7"]);

  const { range } = cluster.store;
  let keysRead = 0;
  cluster.store.range = async (request) => {
    const found = await range.call(cluster.store, request);
    keysRead += found.kvs.length;
    return found;
  };
  await cluster.create("events", event("another", "u7"));
  await cluster.update("events", "e7", event("e7", "u8"));
  await cluster.delete("events", "e8");
  keysRead = 0;
  expect([await eventNamesFor("u7"), await eventNamesFor("u8"), await eventNamesFor("none")]).toEqual([
    ["another"],
    ["e7"],
    [],
  ]);
  expect(keysRead).toBe(0);
  expect(
    await cluster.list("events", { fieldSelector: "involvedObject.uid=u7" }, { namespace: "kube-system" }),
  ).toEqual([]);
});

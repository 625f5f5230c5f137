import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import { openEtcdStore } from "../etcd/client/store.ts";
import { EtcdPool, realDependencies } from "../etcd/etcd.test_support.ts";
import { silentLog } from "../log.test_support.ts";
import { createCluster } from "../membership/members.test_support.ts";
import { StoreError } from "../store.ts";
import { KeyWitnessRegister } from "./key_register.test_support.ts";
import { createWitnessHandler } from "./register.ts";
import { witnessRegisterContract } from "./register_contract.ts";

setDefaultTimeout(15_000);

const etcdPool = new EtcdPool();
afterAll(() => etcdPool.dispose());

const openStore = () =>
  openEmbeddedStore({
    disk: new SimulatedDisk({ random: new SeededRandom(1) }),
    clock: new VirtualClock(),
    random: new SeededRandom(2),
    log: silentLog,
    directory: "/store",
    compaction: "off",
  });

// A witness is a Raft voter without data. Its register is the external storage that holds its term, vote and log
// position.
witnessRegisterContract("A witness register kept in a key of an embedded store", async () => {
  const store = await openStore();
  return {
    register: new KeyWitnessRegister(store, "/witness/9"),
    reopen: async () => new KeyWitnessRegister(store, "/witness/9"),
    dispose: () => store.close(),
  };
});

describe.skipIf(Bun.which("etcd") === null)("on a real server (needs etcd)", () => {
  witnessRegisterContract("A witness register kept in an etcd key", async () => {
    const etcd = await etcdPool.take();
    const open = () => openEtcdStore({ ...realDependencies, endpoints: [etcd.url], name: "test", compaction: "off" });
    const stores = [await open()];
    const registerOn = (store: (typeof stores)[number] | undefined) => {
      if (store === undefined) throw new Error("no store is open");
      return new KeyWitnessRegister(store, "/witness/9");
    };
    return {
      register: registerOn(stores[0]),
      reopen: async () => {
        stores.push(await open());
        return registerOn(stores.at(-1));
      },
      dispose: async () => {
        for (const store of stores) await store.close();
        await etcd.dispose();
      },
    };
  });
});

test("a two-member cluster survives the loss of either member if its witness is a key in an external store", async () => {
  const externalStore = await openStore();
  const witness = createWitnessHandler((id) => new KeyWitnessRegister(externalStore, `/witness/${id}`));
  const cluster = await createCluster(2, 1, {}, witness);
  await cluster.addRegisterWitness();
  await cluster.clock.advance(5000);
  const [first, second] = cluster.machines;
  if (first === undefined || second === undefined) throw new Error("expected two members");
  const put = (machine: typeof first, value: string) => {
    const success = [
      { type: "put" as const, key: new TextEncoder().encode("a"), value: new TextEncoder().encode(value) },
    ];
    return cluster.wait(machine.store.txn({ compare: [], success, failure: [] }));
  };
  await put(first, "1");
  expect(externalStore.status().revision).toBe(1);
  first.kill();
  await cluster.until(() => second.store.status().isLeader);
  await put(second, "2");
  expect(externalStore.status().revision).toBeGreaterThan(1);
  await cluster.wait(first.start());
  await cluster.wait(first.store.ready);
  await cluster.clock.advance(5000);
  second.kill();
  await cluster.until(() => first.store.status().isLeader);
  const { kvs } = await cluster.wait(first.store.range({ key: new TextEncoder().encode("a") }));
  expect(new TextDecoder().decode(kvs[0]?.value)).toBe("2");
  await cluster.close();
  await externalStore.close();
});

test("reports a key with unexpected content as corrupt", async () => {
  const store = await openStore();
  const key = new TextEncoder().encode("/witness/9");
  await store.txn({ compare: [], success: [{ type: "put", key, value: new TextEncoder().encode("{}") }], failure: [] });
  const error = await new KeyWitnessRegister(store, "/witness/9").read().catch((cause: unknown) => cause);
  expect(error instanceof StoreError && error.code).toBe("Corrupt");
  await store.close();
});

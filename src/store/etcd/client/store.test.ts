import { afterAll, describe, setDefaultTimeout } from "bun:test";
import { sleep } from "../../../env/clock.ts";
import { realClock } from "../../../env/real/clock.ts";
import type { Store } from "../../store.ts";
import { storeContract } from "../../store_contract.ts";
import { EtcdPool, type RealEtcd, realDependencies } from "../etcd.test_support.ts";
import { serverUnderTest } from "../server/server.test_support.ts";
import { openEtcdStore } from "./store.ts";

setDefaultTimeout(15_000);

const etcdPool = new EtcdPool();
afterAll(() => etcdPool.dispose());

const openStore = (etcd: RealEtcd): Promise<Store> =>
  openEtcdStore({ ...realDependencies, endpoints: [etcd.url], name: "test", compaction: "off" });

describe.skipIf(Bun.which("etcd") === null)("on a real server (needs etcd)", () => {
  storeContract("The etcd store against a real etcd", async () => {
    const etcd = await etcdPool.take();
    let store = await openStore(etcd);
    return {
      store,
      advanceClock: (ms) => sleep(realClock, ms),
      reopen: async () => {
        await store.close();
        await etcd.kill("SIGTERM");
        await etcd.startProcess();
        store = await openStore(etcd);
        return store;
      },
      dispose: async () => {
        await store.close();
        await etcd.dispose();
      },
    };
  });
});

/** Runs Wherry's etcd client against Wherry's etcd server, so that each tests the other. */
storeContract("The etcd store against Wherry's etcd server", async () => {
  const etcdServer = await serverUnderTest();
  const store = await openEtcdStore({
    ...realDependencies,
    endpoints: [`http://127.0.0.1:${etcdServer.server.port}`],
    name: "test",
    compaction: "off",
  });
  return {
    store,
    advanceClock: (ms) => sleep(realClock, ms),
    dispose: async () => {
      await store.close();
      await etcdServer.close();
    },
  };
});

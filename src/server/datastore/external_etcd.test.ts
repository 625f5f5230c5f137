import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realPki } from "../../env/real/pki/pki.ts";
import { realRandom } from "../../env/real/random.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../../store/embedded_store.ts";
import type { EtcdStoreOptions } from "../../store/etcd/client/store.ts";
import { silentLog } from "../../store/log.test_support.ts";
import type { Store } from "../../store/store.ts";
import type { Config } from "../config/config.ts";
import { readConfig } from "../config/read_config.ts";
import { EtcdServers, externalEtcdClusterService, openExternalEtcd } from "./external_etcd.ts";

const pki = realPki(realClock, realRandom);
/** The store that all servers share. An embedded store replaces etcd, because the transport is not under test. */
let etcd: Store;
let directory: string;
let openedStoreOptions: EtcdStoreOptions[];
let shutdown: AbortController;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "wherry-shared-"));
  openedStoreOptions = [];
  shutdown = new AbortController();
  const random = new SeededRandom(1);
  const disk = new SimulatedDisk({ random });
  const options = { disk, clock: realClock, random, log: silentLog, directory: "/data", compaction: "off" } as const;
  etcd = await openEmbeddedStore(options);
});
afterEach(async () => {
  shutdown.abort();
  await etcd.close();
  rmSync(directory, { recursive: true });
});

function configOf(nodeName: string, ...flags: string[]): Config {
  return readConfig({
    argv: [
      ...["--data-dir", join(directory, nodeName), "--node-name", nodeName],
      ...["--datastore-endpoint", "http://127.0.0.1:2379", ...flags],
    ],
    environment: {},
    readYaml: () => undefined,
    hostName: () => "boat",
    hostAddress: () => `192.0.2.${nodeName.charCodeAt(0)}`,
  });
}

async function connectServer(config: Config, log: Log = silentLog) {
  const { dataDir, datastore } = config;
  if (datastore === undefined) throw new Error("no datastore");
  await realDisk.makeDirectory(dataDir);
  const env = {
    disk: realDisk,
    clock: realClock,
    random: realRandom,
    log,
    pki,
    openEtcdStore: async (options: EtcdStoreOptions): Promise<Store> => {
      openedStoreOptions.push(options);
      // Ignore `close`, because the test closes the shared store itself.
      return new Proxy(etcd, {
        get: (target, name) => {
          if (name === "close") return async () => {};
          const value = Reflect.get(target, name);
          return typeof value === "function" ? value.bind(target) : value;
        },
      });
    },
  };
  return openExternalEtcd(datastore, config, env, { disk: realDisk, random: realRandom, dataDir });
}

const pkiFile = (nodeName: string, name: string) => readFileSync(join(directory, nodeName, "pki", name), "utf8");

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise<void>((resolve) => realClock.schedule(5, resolve));
}

test("later servers adopt the CA and the admin token of the first one", async () => {
  await connectServer(configOf("a"));
  await connectServer(configOf("b"));
  for (const name of ["ca.crt", "ca.key", "admin.token"]) expect(pkiFile("b", name)).toBe(pkiFile("a", name));
  // The first server also keeps its CA after a restart.
  const before = pkiFile("a", "ca.crt");
  await connectServer(configOf("a"));
  expect(pkiFile("a", "ca.crt")).toBe(before);
});

test("two servers that start on an empty etcd at the same time get the same credentials", async () => {
  await Promise.all(["a", "b"].map((name) => connectServer(configOf(name))));
  for (const name of ["ca.crt", "ca.key", "admin.token"]) expect(pkiFile("b", name)).toBe(pkiFile("a", name));
});

test("rejects a server whose settings or credentials differ from those in etcd", async () => {
  await connectServer(configOf("a", "--token", "a-token-of-16-characters"));
  await expect(connectServer(configOf("b", "--cluster-cidr", "10.50.0.0/16"))).rejects.toThrow(
    "Cannot use the cluster in that etcd: this server has --cluster-cidr 10.50.0.0/16, but the cluster has 10.42.0.0/16",
  );
  await expect(connectServer(configOf("b", "--token", "another-token-of-16"))).rejects.toThrow("omit --token");
  await etcd.txn({
    compare: [],
    success: [{ type: "deleteRange", key: new TextEncoder().encode("/wherry/credentials") }],
    failure: [],
  });
  await connectServer(configOf("c"));
  // Create apiserver.crt, so that "a" looks like a server that has run before. Its CA must then not be replaced.
  writeFileSync(join(directory, "a", "pki", "apiserver.crt"), "");
  const originalCa = pkiFile("a", "ca.crt");
  await expect(connectServer(configOf("a"))).rejects.toThrow("is not the CA of the cluster in that etcd");
  expect(pkiFile("a", "ca.crt")).toBe(originalCa);
});

test("a data directory that belongs to another store cannot be used with an empty etcd", async () => {
  const withEmbeddedStore = configOf("a");
  const withClusterUid = configOf("b");
  await realDisk.makeDirectory(join(withEmbeddedStore.dataDir, "store"));
  await expect(connectServer(withEmbeddedStore)).rejects.toThrow("contains an embedded store");
  await connectServer(configOf("c"));
  await realDisk.makeDirectory(withClusterUid.dataDir);
  writeFileSync(join(withClusterUid.dataDir, "cluster-uid"), "uid\n");
  await connectServer(withClusterUid);
  await etcd.txn({
    compare: [],
    success: [{ type: "deleteRange", key: new TextEncoder().encode("/wherry/credentials") }],
    failure: [],
  });
  await expect(connectServer(withClusterUid)).rejects.toThrow(
    "belongs to a cluster, but that etcd contains no cluster",
  );
});

test("the error for corrupt credentials names the etcd key, but does not reveal the stored value", async () => {
  const key = new TextEncoder().encode("/wherry/credentials");
  const value = new TextEncoder().encode('{"adminToken":"secret-of-somebody"}');
  await etcd.txn({ compare: [], success: [{ type: "put", key, value }], failure: [] });
  const error = await connectServer(configOf("a")).catch((thrown: unknown) => thrown);
  expect(String(error)).toContain("Cannot read the key /wherry/credentials in etcd");
  expect(Bun.inspect(error)).not.toContain("secret-of-somebody");
});

test("servers discover each other, and detect when one stops", async () => {
  const a = await connectServer(configOf("a"));
  const b = await connectServer(configOf("b"));
  const stopB = new AbortController();
  expect(a.servers.isReachable("b")).toBeUndefined();
  const aRunning = a.maintainMembership(shutdown.signal);
  const bRunning = b.maintainMembership(stopB.signal);
  await until(() => a.servers.isReachable("b") === true && b.servers.isReachable("a") === true);
  expect(a.servers.urlOf("b")).toBe("https://192.0.2.98:6443");
  await until(() => a.servers.urlOf("a") !== undefined);
  expect(a.servers.otherUrls()).toEqual(["https://192.0.2.98:6443"]);
  expect(b.servers.apiAddresses()).toEqual(["192.0.2.97", "192.0.2.98"]);
  expect(a.servers.isReachable("elsewhere")).toBeUndefined();
  // Wipe the data directory of "b", so that it gets a new identity. It is then rejected, because the original "b" is
  // still running.
  rmSync(join(directory, "b"), { recursive: true });
  await expect(connectServer(configOf("b"))).rejects.toThrow(
    'A server named "b" with a different data directory already uses that etcd',
  );
  stopB.abort();
  await bRunning;
  await until(() => a.servers.isReachable("b") === false);
  expect([a.servers.urlOf("b"), a.servers.apiAddresses()]).toEqual([undefined, ["192.0.2.97"]]);
  await connectServer(configOf("b"));
  shutdown.abort();
  await aRunning;
  expect((await etcd.leaseList()).length).toBe(0);
});

test("a server reports a problem if etcd stops responding", async () => {
  let now = 0;
  const clock = { ...realClock, monotonicMs: () => now };
  const thisServer = { name: "a", url: "https://192.0.2.1:6443", publicKey: "key" };
  const servers = new EtcdServers(etcd, thisServer, { clock, log: silentLog });
  await servers.read();
  now = 10_000;
  expect(servers.problem()).toBeUndefined();
  now = 16_000;
  expect(servers.problem()).toBe("etcd has not responded for 16 s");
  await servers.read();
  expect(servers.problem()).toBeUndefined();
});

test("a remote etcd without TLS causes a warning", async () => {
  const warnings: string[] = [];
  const log: Log = { ...silentLog, warn: (message) => void warnings.push(message), with: () => log };
  await connectServer(configOf("a"), log);
  await connectServer(configOf("a", "--datastore-endpoint", "https://192.0.2.1:2379"), log);
  await connectServer(configOf("a", "--datastore-endpoint", "http://localhost:2379,http://[::1]:2379"), log);
  expect(warnings).toEqual([]);
  await connectServer(configOf("a", "--datastore-endpoint", "http://192.0.2.1:2379"), log);
  expect(warnings.join()).toContain("does not use TLS");
});

test("certificate files are read, and a missing or invalid one is reported", async () => {
  const writeTestFile = (name: string, content: string) => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const ca = writeTestFile("ca.crt", "-----BEGIN CERTIFICATE-----\nca\n");
  const https = ["--datastore-endpoint", "https://192.0.2.1:2379"];
  await connectServer(configOf("a", ...https, "--datastore-cafile", ca));
  expect(openedStoreOptions[0]).toMatchObject({ endpoints: ["https://192.0.2.1:2379"], name: "a" });
  expect(openedStoreOptions[0]?.tls).toEqual({ authority: "-----BEGIN CERTIFICATE-----\nca\n" });
  const missingFile = join(directory, "none.crt");
  await expect(connectServer(configOf("b", ...https, "--datastore-cafile", missingFile))).rejects.toThrow(
    `Cannot read ${missingFile} (--datastore-cafile)`,
  );
  const empty = writeTestFile("empty.crt", "");
  await expect(connectServer(configOf("b", ...https, "--datastore-cafile", empty))).rejects.toThrow("is not PEM");
  expect(openedStoreOptions).toHaveLength(1);
});

test("member operations are rejected with an external etcd", async () => {
  const service = externalEtcdClusterService({ certificatePem: "ca", privateKeyPem: "" });
  for (const work of [
    () => service.members(),
    () => service.remove("a"),
    () => service.createToken({ ttlSeconds: 60, description: "" }),
  ])
    await expect(work()).rejects.toThrow("the store is an external etcd (--datastore-endpoint)");
});

import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { readFileSync, statSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realPki } from "../../env/real/pki/pki.ts";
import { realRandom } from "../../env/real/random.ts";
import { openChannel } from "../../protocols/grpc/channel.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import { openEmbeddedStore } from "../../store/embedded_store.ts";
import { methods } from "../../store/etcd/protocol/services.ts";
import { startEtcdServer } from "../../store/etcd/server/server.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { StoreError } from "../../store/store.ts";
import { loadEtcdCredentials, serveEtcd } from "./etcd_port.ts";

const dayMs = 86_400_000;
const pki = realPki(realClock, realRandom);
const caStoreKey = new TextEncoder().encode("/wherry/etcd-authority");
let directory: string;
let store: ClusterStore;

async function freshStore(): Promise<ClusterStore> {
  const random = new SeededRandom(1);
  const disk = new SimulatedDisk({ random });
  return openEmbeddedStore({ disk, clock: realClock, random, log: silentLog, directory: "/data" });
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "wherry-etcd-port-"));
  store = await freshStore();
});
afterEach(async () => {
  await store.close();
  await rm(directory, { recursive: true, force: true });
});

const configOf = (node: string) => ({
  dataDir: join(directory, node),
  nodeName: node,
  nodeIp: "192.0.2.7",
  bindAddress: "0.0.0.0",
});
const loadCredentials = (node: string, clock: Clock = realClock, sourceStore = store) =>
  loadEtcdCredentials(sourceStore, configOf(node), { disk: realDisk, random: realRandom, pki, clock });
const fileOf = (node: string, name: string) => join(directory, node, "pki", "etcd", name);
const readPkiFile = (node: string, name: string) => readFileSync(fileOf(node, name), "utf8");

test("servers that start at the same time share one CA", async () => {
  const [first, second] = await Promise.all([loadCredentials("n1"), loadCredentials("n2")]);
  expect(first.clientCa).toBe(second.clientCa);
  expect(readPkiFile("n2", "ca.crt")).toBe(first.clientCa);
  const info = await pki.inspect(first.certificate);
  expect(info.dnsNames).toEqual(["localhost", "n1"]);
  expect(info.ipAddresses).toEqual(expect.arrayContaining(["127.0.0.1", "192.0.2.7"]));
  for (const name of ["client.key", "client.crt", "server.key"])
    expect(statSync(fileOf("n1", name)).mode & 0o777).toBe(0o600);
});

test("certificates are reissued only near expiry or after a CA change", async () => {
  const first = await loadCredentials("n1");
  const clientCertificate = readPkiFile("n1", "client.crt");
  expect(await loadCredentials("n1")).toEqual(first);
  expect(readPkiFile("n1", "client.crt")).toBe(clientCertificate);

  const laterClock = { ...realClock, now: () => realClock.now() + 300 * dayMs };
  const renewed = await loadCredentials("n1", laterClock);
  expect(renewed.certificate).not.toBe(first.certificate);
  expect(renewed.clientCa).toBe(first.clientCa);
  expect(readPkiFile("n1", "client.crt")).not.toBe(clientCertificate);

  const oldClientCertificate = readPkiFile("n1", "client.crt");
  await store.txn({ compare: [], success: [{ type: "deleteRange", key: caStoreKey }], failure: [] });
  const withNewCa = await loadCredentials("n1");
  expect(withNewCa.clientCa).not.toBe(first.clientCa);
  expect(withNewCa.certificate).not.toBe(renewed.certificate);
  expect(readPkiFile("n1", "client.crt")).not.toBe(oldClientCertificate);
  expect(readPkiFile("n1", "ca.crt")).toBe(withNewCa.clientCa);
});

test("the error for a corrupt CA explains the fix without revealing the stored value", async () => {
  for (const damaged of ["{}", '{"certificatePem":"","privateKeyPem":SECRET}']) {
    const value = new TextEncoder().encode(damaged);
    await store.txn({ compare: [], success: [{ type: "put", key: caStoreKey, value }], failure: [] });
    const message = await loadCredentials("n1").then(() => "", describeError);
    expect(message).toContain("/wherry/etcd-authority. Delete that key");
    expect(message).not.toContain("SECRET");
  }
});

test("certificate renewal is retried if the store is unavailable", async () => {
  let nowMs = realClock.now();
  const scheduledRenewalChecks: (() => void)[] = [];
  const clock: Clock = {
    ...realClock,
    now: () => nowMs,
    schedule: (delayMs, callback) => {
      if (delayMs < 60_000) return realClock.schedule(delayMs, callback);
      scheduledRenewalChecks.push(callback);
      return { cancel: () => undefined };
    },
  };
  const env = { disk: realDisk, random: realRandom, pki, clock, log: silentLog, startEtcdServer };
  const shutdown = new AbortController();
  const config = { ...configOf("n1"), bindAddress: "127.0.0.1", etcdPort: 0 };
  const etcdServer = await serveEtcd(store, config, env, shutdown.signal);
  let renewalTaskResult: unknown;
  etcdServer.backgroundTasks.then(
    () => {
      renewalTaskResult = "ended";
    },
    (error: unknown) => {
      renewalTaskResult = error;
    },
  );
  const runNextCheck = async () => {
    while (scheduledRenewalChecks.length === 0 && renewalTaskResult === undefined)
      await new Promise<void>((resolve) => realClock.schedule(1, resolve));
    expect(renewalTaskResult).toBeUndefined();
    scheduledRenewalChecks.shift()?.();
  };
  const first = readPkiFile("n1", "server.crt");
  nowMs += 300 * dayMs;
  const range = spyOn(store, "range").mockRejectedValueOnce(new StoreError("Unavailable", "There is no leader"));
  await runNextCheck();
  await runNextCheck();
  while (scheduledRenewalChecks.length === 0) await new Promise<void>((resolve) => realClock.schedule(1, resolve));
  expect(range).toHaveBeenCalledTimes(2);
  expect(readPkiFile("n1", "server.crt")).not.toBe(first);
  shutdown.abort();
  await etcdServer.close();
  await etcdServer.backgroundTasks;
});

test("the port accepts only clients with a certificate, and a port conflict is reported", async () => {
  const env = { disk: realDisk, random: realRandom, pki, clock: realClock, log: silentLog, startEtcdServer };
  const shutdown = new AbortController();
  const config = { ...configOf("n1"), bindAddress: "127.0.0.1" };
  const etcdServer = await serveEtcd(store, { ...config, etcdPort: 0 }, env, shutdown.signal);
  const common = { endpoints: [`https://127.0.0.1:${etcdServer.port}`], log: silentLog, clock: realClock };
  const tls = {
    authority: readPkiFile("n1", "ca.crt"),
    certificate: readPkiFile("n1", "client.crt"),
    key: readPkiFile("n1", "client.key"),
  };
  const listMembers = (channel: ReturnType<typeof openChannel>) =>
    channel.unary(methods.memberList.path, methods.memberList.request.encode({}));
  const authenticated = openChannel({ ...common, tls });
  const anonymous = openChannel({ ...common, tls: { authority: tls.authority } });
  expect(methods.memberList.response.decode(await listMembers(authenticated)).members).toHaveLength(1);
  await expect(listMembers(anonymous)).rejects.toThrow();
  await expect(serveEtcd(store, { ...config, etcdPort: etcdServer.port }, env, shutdown.signal)).rejects.toThrow(
    `Cannot serve the etcd API on 127.0.0.1:${etcdServer.port} (--etcd-port)`,
  );
  authenticated.close();
  anonymous.close();
  shutdown.abort();
  await etcdServer.close();
  await etcdServer.backgroundTasks;
});

test("a removed server's client certificate is rejected, and its open connection is closed", async () => {
  const [localMember] = store.members();
  if (localMember === undefined) throw new Error("the store has no member");
  const members = spyOn(store, "members").mockReturnValue([localMember, { ...localMember, name: "n2" }]);
  const env = { disk: realDisk, random: realRandom, pki, clock: realClock, log: silentLog, startEtcdServer };
  const shutdown = new AbortController();
  const etcdServer = await serveEtcd(
    store,
    { ...configOf("n1"), bindAddress: "127.0.0.1", etcdPort: 0 },
    env,
    shutdown.signal,
  );
  await loadCredentials("n2");
  const open = (node: string) => {
    const tls = {
      ca: readPkiFile(node, "ca.crt"),
      cert: readPkiFile(node, "client.crt"),
      key: readPkiFile(node, "client.key"),
    };
    const socket = connect({ host: "127.0.0.1", port: etcdServer.port, ...tls, ALPNProtocols: ["http/1.1"] });
    const closed = new Promise<"closed">((resolve) =>
      socket.on("error", () => undefined).on("close", () => resolve("closed")),
    );
    socket.write("GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n");
    const outcome = Promise.race([closed, new Promise((resolve) => socket.once("data", () => resolve("served")))]);
    return { closed, outcome };
  };
  try {
    const openConnection = open("n2");
    expect(await openConnection.outcome).toBe("served");
    members.mockReturnValue([localMember]);
    expect([await open("n2").outcome, await open("n1").outcome]).toEqual(["closed", "served"]);
    const removedMs = realClock.monotonicMs();
    await openConnection.closed;
    // The server closes any idle HTTP/1.1 connection after five seconds. Closing sooner proves that the removal was the
    // cause.
    expect(realClock.monotonicMs() - removedMs).toBeLessThan(4000);
  } finally {
    shutdown.abort();
    await etcdServer.close();
  }
});

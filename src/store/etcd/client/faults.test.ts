import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KeyPair } from "../../../env/pki.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realPki } from "../../../env/real/pki/pki.ts";
import { realRandom } from "../../../env/real/random.ts";
import { freePort } from "../../../env/real/real.test_support.ts";
import { openChannel } from "../../../protocols/grpc/channel.ts";
import type { GrpcChannel, GrpcError } from "../../../protocols/grpc/grpc.ts";
import { serveGrpc } from "../../../protocols/grpc/server.ts";
import { silentLog } from "../../log.test_support.ts";
import {
  type Operation,
  type RangeResponse,
  type Store,
  StoreError,
  type TxnRequest,
  type WatchEvent,
} from "../../store.ts";
import { EtcdPool, putWithSeparateClient, RealEtcd, realDependencies } from "../etcd.test_support.ts";
import { methods } from "../protocol/services.ts";
import { EtcdCompaction } from "./compaction.ts";
import { type EtcdStoreOptions, openEtcdStore } from "./store.ts";
import { TcpProxy } from "./tcp_proxy.test_support.ts";

setDefaultTimeout(20_000);

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array) => new TextDecoder().decode(value);
const allKeys = { key: bytes("k"), end: bytes("l") };
const put = (key: string, value: string | Uint8Array): Operation => ({
  type: "put",
  key: bytes(key),
  value: typeof value === "string" ? bytes(value) : value,
});
const txnOf = (...success: Operation[]): TxnRequest => ({ compare: [], success, failure: [] });

const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function open(endpoint: string, overrides: Partial<EtcdStoreOptions> = {}): Promise<Store> {
  const store = await openEtcdStore({
    ...realDependencies,
    endpoints: [endpoint],
    name: "test",
    compaction: "off",
    ...overrides,
  });
  cleanups.push(() => store.close());
  return store;
}

/** Returns the code of the StoreError that `work` throws, or "done" if it succeeds. */
async function codeOf(work: Promise<unknown>): Promise<string> {
  try {
    await work;
    return "done";
  } catch (error) {
    if (error instanceof StoreError) return error.code;
    throw error;
  }
}

/** Resolves when the condition holds. Only the test's timeout limits the wait. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise<void>((resolve) => realClock.schedule(10, resolve));
}

/** Wraps a channel so that `onStreamEnd` is called whenever one of its streams ends. */
function withStreamEndListener(channel: GrpcChannel, onStreamEnd: (error: GrpcError | undefined) => void): GrpcChannel {
  return {
    unary: (path, request, options) => channel.unary(path, request, options),
    stream: (path, receiver) =>
      channel.stream(path, {
        message: (message) => receiver.message(message),
        ended: (error) => {
          onStreamEnd(error);
          receiver.ended(error);
        },
      }),
    switchEndpoint: () => channel.switchEndpoint(),
    close: () => channel.close(),
  };
}

function recordWatch(store: Store, startRevision: number) {
  const batches: { readonly revision: number; readonly events: readonly WatchEvent[] }[] = [];
  const endErrors: StoreError[] = [];
  const watch = store.watch(
    { ...allKeys, startRevision, previous: true },
    {
      events: (revision, events) => batches.push({ revision, events }),
      ended: (reason) => endErrors.push(reason),
    },
  );
  return { batches, endErrors, watch };
}

describe.skipIf(Bun.which("etcd") === null)("The store on an etcd (needs etcd)", () => {
  const etcdPool = new EtcdPool();
  afterAll(() => etcdPool.dispose());
  let etcd: RealEtcd;
  beforeEach(async () => {
    etcd = await etcdPool.take();
    cleanups.push(() => etcd.dispose());
  });

  test("a watch has no gaps or duplicates when its connection is cut repeatedly", async () => {
    const proxy = await TcpProxy.forwardTo(etcd.port);
    cleanups.push(() => proxy.close());
    const writer = await open(etcd.url);
    const store = await open(proxy.url);
    const watched = recordWatch(store, 2);
    const revisions: number[] = [];
    for (let at = 0; at < 200; at++) {
      const { revision } = await writer.txn(txnOf(put(`k${at % 7}`, `${at}`), put("k", `${at}`), put("kx", `${at}`)));
      revisions.push(revision);
      if (at % 10 === 5) {
        // Wait for events first, so that each disconnection interrupts an active stream.
        await until(() => (watched.batches.at(-1)?.revision ?? 0) > (revisions[at - 8] ?? 0));
        proxy.dropConnections();
      }
    }
    const last = revisions.at(-1) ?? 0;
    await until(() => watched.batches.at(-1)?.revision === last || watched.endErrors.length > 0);
    expect(watched.endErrors).toEqual([]);
    expect(watched.batches.map(({ revision }) => revision)).toEqual(revisions);
    expect(watched.batches.every(({ events }) => events.length === 3)).toBe(true);
    const changed = watched.batches.slice(7).flatMap(({ events }) => events);
    expect(changed.every(({ kv, previous }) => (previous?.modRevision ?? 0) < kv.modRevision)).toBe(true);
    expect(changed.every(({ previous }) => previous !== undefined)).toBe(true);
    expect(proxy.connectionCount).toBeGreaterThan(15);
  });

  test("reads wait for etcd to restart, and acknowledged writes survive", async () => {
    let endedStreams = 0;
    const store = await open(etcd.url, {
      openChannel: (options) => withStreamEndListener(openChannel(options), () => endedStreams++),
    });
    const watched = recordWatch(store, 2);
    await store.txn(txnOf(put("k1", "1")));
    await etcd.kill();
    await until(() => endedStreams > 0);
    const read = store.range(allKeys);
    const written = store.txn(txnOf(put("k2", "2")));
    await etcd.startProcess();
    expect((await read).kvs.map((kv) => text(kv.value))).toContain("1");
    // The store can safely retry this write, because the write was never sent while etcd was down.
    await written;
    await until(() => watched.batches.length >= 2);
    expect(watched.batches.map(({ revision }) => revision)).toEqual([2, 3]);
  });

  test("logs an outage and its recovery once each", async () => {
    const logged: string[] = [];
    const record = (message: string, fields?: Readonly<Record<string, unknown>>) =>
      logged.push(`${message} ${fields?.reason ?? ""}`);
    const log = { ...silentLog, warn: record, info: record };
    const store = await open(etcd.url, { log: { ...log, with: () => log }, requestTimeoutMs: 3500 });
    logged.length = 0;
    await etcd.kill();
    expect(await codeOf(store.range(allKeys))).toBe("Unavailable");
    expect(await codeOf(store.range(allKeys))).toBe("Unavailable");
    expect(logged).toEqual([expect.stringMatching(/^etcd is not responding; .* ECONNREFUSED/)]);
    await etcd.startProcess();
    await store.range(allKeys);
    expect(logged.slice(1)).toEqual([expect.stringMatching(/^etcd is responding again/)]);
  });

  test("after a lost response, retries a read but not a write", async () => {
    const proxy = await TcpProxy.forwardTo(etcd.port);
    cleanups.push(() => proxy.close());
    const directStore = await open(etcd.url);
    const store = await open(proxy.url);
    proxy.dropsResponses = true;
    const written = codeOf(store.txn(txnOf(put("k1", "1"))));
    const read = store.range(allKeys);
    const watched = recordWatch(directStore, 2);
    await until(() => watched.batches.length >= 1);
    proxy.dropConnections();
    expect(await written).toBe("Unavailable");
    proxy.dropsResponses = false;
    expect((await read).kvs).toHaveLength(1);
    const [kv] = (await directStore.range({ key: bytes("k1") })).kvs;
    expect(kv?.version).toBe(1);
  });

  test("an oversized response fails a write with Unavailable and a read with TooLarge", async () => {
    const maxResponseBytes = 100_000;
    const store = await open(etcd.url, { openChannel: (options) => openChannel({ ...options, maxResponseBytes }) });
    await store.txn(txnOf(put("k1", new Uint8Array(200_000))));
    const readAllKeys: Operation = { type: "range", request: allKeys };
    expect(await codeOf(store.txn(txnOf(put("k2", "2"), readAllKeys)))).toBe("Unavailable");
    expect((await store.range({ key: bytes("k2") })).kvs).toHaveLength(1);
    expect(await codeOf(store.range(allKeys))).toBe("TooLarge");
    expect(await codeOf(store.txn(txnOf(put("k3", new Uint8Array(3_000_000)))))).toBe("TooLarge");
    expect((await store.range({ key: bytes("k3") })).kvs).toHaveLength(0);
  });

  test("fragmented events are reassembled by revision", async () => {
    const store = await open(etcd.url);
    const large = new Uint8Array(350_000).fill(1);
    const revisions: number[] = [];
    for (let at = 0; at < 8; at++)
      revisions.push((await store.txn(txnOf(...["ka", "kb", "kc", "kd"].map((key) => put(key, large))))).revision);
    const watched = recordWatch(store, 2);
    await until(() => watched.batches.length >= 8);
    expect(watched.batches.map(({ revision }) => revision)).toEqual(revisions);
    expect(watched.batches.every(({ events }) => events.length === 4)).toBe(true);
  });

  test("a second server takes over with a higher term when the leader closes", async () => {
    const first = await open(etcd.url, { name: "first" });
    const second = await open(etcd.url, { name: "second" });
    const terms: (number | undefined)[][] = [[], []];
    first.onLeadership((term) => terms[0]?.push(term));
    await until(() => terms[0]?.at(-1) !== undefined);
    second.onLeadership((term) => terms[1]?.push(term));
    const term = terms[0]?.at(-1) ?? 0;
    expect([first, second].map((store) => store.status().isLeader)).toEqual([true, false]);
    await first.txn({ ...txnOf(put("k1", "1")), term });
    await first.close();
    expect(terms[0]).toEqual([undefined, term, undefined]);
    await until(() => terms[1]?.at(-1) !== undefined);
    const next = terms[1]?.at(-1) ?? 0;
    expect(next).toBeGreaterThan(term);
    expect(second.status().term).toBe(next);
    expect(await codeOf(second.txn({ ...txnOf(put("k1", "2")), term }))).toBe("Unavailable");
    await second.txn({ ...txnOf(put("k1", "3")), term: next });
    expect((await second.range({ key: bytes("k1") })).kvs.map((kv) => kv.version)).toEqual([2]);
  });

  test("a partitioned leader steps down before another server is elected", async () => {
    const proxy = await TcpProxy.forwardTo(etcd.port);
    cleanups.push(() => proxy.close());
    const leaderTtlSeconds = 2;
    const first = await open(proxy.url, { leaderTtlSeconds, requestTimeoutMs: 3000 });
    const second = await open(etcd.url, { leaderTtlSeconds });
    const observed: string[] = [];
    let term = 0;
    first.onLeadership((newTerm) => {
      observed.push(`first ${newTerm === undefined ? "follows" : "leads"}`);
      if (newTerm !== undefined) term = newTerm;
    });
    await until(() => observed.includes("first leads"));
    second.onLeadership((newTerm) => observed.push(`second ${newTerm === undefined ? "follows" : "leads"}`));
    proxy.dropsAllData = true;
    await until(() => observed.includes("second leads"));
    expect(observed).toEqual(["first follows", "first leads", "second follows", "first follows", "second leads"]);
    expect(await codeOf(second.txn({ ...txnOf(put("k1", "late")), term }))).toBe("Unavailable");
    expect((await second.range(allKeys)).kvs).toEqual([]);
  });

  test("a leader whose key is deleted manually is re-elected in a new term", async () => {
    const store = await open(etcd.url);
    const terms: (number | undefined)[] = [];
    store.onLeadership((term) => terms.push(term));
    await until(() => terms.at(-1) !== undefined);
    await store.txn(txnOf({ type: "deleteRange", key: bytes("/wherry/leader") }));
    await until(() => terms.length >= 4);
    const [, first, , second] = terms;
    expect(second ?? 0).toBeGreaterThan(first ?? 0);
    expect(await codeOf(store.txn({ ...txnOf(put("k1", "1")), term: first ?? 0 }))).toBe("Unavailable");
  });

  test("only one server compacts in each round", async () => {
    const store = await open(etcd.url);
    const other = await open(etcd.url);
    let isLeader = true;
    const createCompactor = (targetStore: Store) =>
      new EtcdCompaction({
        store: targetStore,
        clock: realClock,
        log: silentLog,
        intervalMs: 3_600_000,
        isLeader: () => isLeader,
      });
    const firstCompactor = createCompactor(store);
    const secondCompactor = createCompactor(other);
    cleanups.push(async () => {
      firstCompactor.close();
      secondCompactor.close();
    });
    const readAt = (revision: number) => codeOf(store.range({ ...allKeys, revision }));
    for (let at = 0; at < 5; at++) await store.txn(txnOf(put("k1", `${at}`)));
    await firstCompactor.runRound();
    await secondCompactor.runRound();
    expect(await readAt(2)).toBe("done");
    // There were no writes since the previous round, so the compactor skips this round and the revision stays the same.
    await firstCompactor.runRound();
    expect((await store.range(allKeys)).revision).toBe(6);
    await store.txn(txnOf(put("k1", "5")));
    await firstCompactor.runRound();
    expect([await readAt(5), await readAt(6)]).toEqual(["Compacted", "done"]);
    // The other server sees that this round is already done.
    const { revision } = await store.range(allKeys);
    await secondCompactor.runRound();
    expect((await store.range(allKeys)).revision).toBe(revision);
    isLeader = false;
    await store.txn(txnOf(put("k1", "6")));
    await firstCompactor.runRound();
    await firstCompactor.runRound();
    expect(await readAt(6)).toBe("done");
  });

  test("a disconnected watch ends with Compacted if the revisions that it missed have been compacted", async () => {
    const proxy = await TcpProxy.forwardTo(etcd.port);
    cleanups.push(() => proxy.close());
    const directStore = await open(etcd.url);
    const store = await open(proxy.url);
    const watched = recordWatch(store, 2);
    await directStore.txn(txnOf(put("k1", "1")));
    await until(() => watched.batches.length === 1);
    proxy.dropsAllData = true;
    for (let at = 0; at < 5; at++) await directStore.txn(txnOf(put("k1", `${at}`)));
    await directStore.compact(6);
    proxy.dropConnections();
    proxy.dropsAllData = false;
    await until(() => watched.endErrors.length > 0);
    expect(watched.endErrors.map(({ code, compactRevision }) => [code, compactRevision])).toEqual([["Compacted", 6]]);
    expect(watched.batches).toHaveLength(1);
  });

  test("another client's write is delivered to watches and advances the store's revision", async () => {
    const store = await open(etcd.url);
    const watched = recordWatch(store, 2);
    const revision = await putWithSeparateClient(etcd, "k1", "theirs");
    await until(() => watched.batches.length >= 1);
    expect(watched.batches.map((batch) => batch.revision)).toEqual([revision]);
    expect(store.status().revision).toBe(revision);
  });
});

describe.skipIf(Bun.which("etcd") === null)("A three-member etcd cluster (needs etcd)", () => {
  let members: RealEtcd[];
  beforeEach(async () => {
    members = await RealEtcd.startCluster(3);
    cleanups.push(async () => {
      for (const member of members) await member.dispose();
    });
  });
  const openAll = (overrides: Partial<EtcdStoreOptions> = {}) =>
    open(members[0]?.url ?? "", { endpoints: members.map(({ url }) => url), ...overrides });

  test("fails over to another member when one is killed or paused", async () => {
    const store = await openAll({ requestTimeoutMs: 2000 });
    const watched = recordWatch(store, 2);
    const revisions = [(await store.txn(txnOf(put("k1", "0")))).revision];
    const [first, second, third] = members;
    const read = async (): Promise<RangeResponse> => {
      while (true)
        try {
          return await store.range({ key: bytes("k1") });
        } catch (error) {
          if (!(error instanceof StoreError && error.code === "Unavailable")) throw error;
        }
    };
    const writeAndAwaitEvent = async (value: string) => {
      let written: number | undefined;
      // A write that fails with Unavailable may still have been applied, so read the key before retrying.
      while (written === undefined)
        try {
          written = (await store.txn(txnOf(put("k1", value)))).revision;
        } catch (error) {
          if (!(error instanceof StoreError && error.code === "Unavailable")) throw error;
          const [kv] = (await read()).kvs;
          if (kv !== undefined && text(kv.value) === value) written = kv.modRevision;
        }
      if (!revisions.includes(written)) revisions.push(written);
      await until(() => watched.batches.at(-1)?.revision === written);
    };
    await first?.kill();
    await writeAndAwaitEvent("the first was killed");
    await first?.startProcess();
    second?.signal("SIGSTOP");
    await read();
    await writeAndAwaitEvent("the second was paused");
    second?.signal("SIGCONT");
    await writeAndAwaitEvent("the second was resumed");
    await third?.kill();
    await writeAndAwaitEvent("the third was killed");
    expect(watched.endErrors).toEqual([]);
    const observed = watched.batches.map(({ revision }) => revision);
    expect(observed).toEqual([...new Set(observed)].sort((a, b) => a - b));
    for (const revision of revisions) expect(observed).toContain(revision);
  });

  test("watches resume after etcd loses and regains quorum", async () => {
    const [first, ...others] = members;
    const reasons: string[] = [];
    const store = await open(first?.url ?? "", {
      openChannel: (options) =>
        withStreamEndListener(openChannel(options), (error) => reasons.push(error?.message ?? "")),
    });
    const watched = recordWatch(store, 2);
    await store.txn(txnOf(put("k1", "1")));
    await until(() => watched.batches.length === 1);
    for (const member of others) await member.kill();
    await until(() => reasons.some((reason) => reason.includes("no leader")));
    for (const member of others) await member.startProcess();
    await store.range(allKeys);
    const { revision } = await store.txn(txnOf(put("k1", "2")));
    await until(() => watched.batches.length >= 2);
    expect(watched.batches.map((batch) => batch.revision)).toEqual([2, revision]);
    expect(watched.endErrors).toEqual([]);
  });
});

test.skipIf(Bun.which("etcd") === null)(
  "a full etcd rejects writes with NoSpace and reports the alarm in its status (needs etcd)",
  async () => {
    const etcd = await RealEtcd.start({ flags: ["--quota-backend-bytes", "1000000"] });
    cleanups.push(() => etcd.dispose());
    const store = await open(etcd.url, { statusIntervalMs: 50 });
    let code = "done";
    // Keep writing until a write fails, because etcd checks its size only periodically.
    while (code === "done") code = await codeOf(store.txn(txnOf(put("k1", new Uint8Array(200_000)))));
    expect(code).toBe("NoSpace");
    await until(() => store.status().alarm === "NOSPACE");
    expect(store.status().bytesOnDisk).toBeGreaterThan(200_000);
    // Reads and deletions still work.
    expect((await store.range(allKeys)).kvs).toHaveLength(1);
    await store.txn(txnOf({ type: "deleteRange", ...allKeys }));
  },
);

test("the error for an unreachable etcd gives its URL and the reason", async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  await expect(open(url, { startTimeoutMs: 300 })).rejects.toThrow(
    new RegExp(`Cannot use the etcd at ${url}: Cannot connect: .*ECONNREFUSED`),
  );
});

test("an etcd that is too old is rejected", async () => {
  const { request, response, path } = methods.status;
  const handle = (message: Uint8Array) => {
    request.decode(message);
    return response.encode({ version: "3.3.25" });
  };
  const server = await serveGrpc({
    listen: { address: "127.0.0.1", port: 0 },
    tls: undefined,
    methods: new Map([[path, { kind: "unary", handle }]]),
    log: silentLog,
    clock: realClock,
  });
  cleanups.push(() => server.close(0));
  await expect(open(`http://127.0.0.1:${server.port}`)).rejects.toThrow(
    "is version 3.3.25, but 3.4 or later is required",
  );
});

describe.skipIf(Bun.which("etcd") === null)("An etcd with TLS (needs etcd)", () => {
  let directory: string;
  let etcd: RealEtcd;
  let ca: KeyPair;
  let client: KeyPair;
  const pki = realPki(realClock, realRandom);

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "wherry-etcd-tls-"));
    ca = await pki.createCa("etcd-ca", 30);
    const common = { validDays: 30, ipAddresses: ["127.0.0.1"] };
    const server = await pki.issue(ca, { ...common, commonName: "etcd", usages: ["server", "client"] });
    client = await pki.issue(ca, { ...common, commonName: "wherry", usages: ["client"] });
    const file = (name: string, content: string) => {
      const path = join(directory, name);
      writeFileSync(path, content, { mode: 0o600 });
      return path;
    };
    etcd = await RealEtcd.start({
      tls: {
        certificate: file("server.crt", server.certificatePem),
        key: file("server.key", server.privateKeyPem),
        clientCa: file("ca.crt", ca.certificatePem),
      },
    });
  });
  afterAll(async () => {
    await etcd?.dispose();
    rmSync(directory, { recursive: true, force: true });
  });

  test("accepts a client with a certificate", async () => {
    const tls = {
      authority: ca.certificatePem,
      certificate: client.certificatePem,
      key: client.privateKeyPem,
    };
    const store = await open(etcd.url, { tls });
    await store.txn(txnOf(put("k1", "1")));
    expect((await store.range(allKeys)).kvs).toHaveLength(1);
  });

  test("fails immediately if etcd's certificate is from an untrusted CA", async () => {
    const other = await pki.createCa("other-ca", 30);
    await expect(open(etcd.url, { tls: { authority: other.certificatePem } })).rejects.toThrow(/certificate/);
  });

  test("rejects a client without a certificate", async () => {
    const tls = { authority: ca.certificatePem };
    await expect(open(etcd.url, { tls, startTimeoutMs: 1000 })).rejects.toThrow(`Cannot use the etcd at ${etcd.url}`);
  });
});

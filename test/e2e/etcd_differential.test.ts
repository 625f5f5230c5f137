/**
 * Sends the same seeded requests and etcdctl commands to the distribution's etcd and to Wherry's store. The responses
 * must be equal, apart from the responder's identity. ETCD_BESIDE_SEEDS=N runs more seeds.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { realDisk } from "../../src/env/real/fs/disk.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { openChannel } from "../../src/protocols/grpc/channel.ts";
import { type GrpcChannel, GrpcError, type GrpcServer } from "../../src/protocols/grpc/grpc.ts";
import type { Encodable, Message } from "../../src/protocols/protobuf/schema.ts";
import { SeededRandom } from "../../src/sim/random.ts";
import type { ClusterStore } from "../../src/store/cluster.ts";
import { openEmbeddedStore } from "../../src/store/embedded_store.ts";
import type * as messages from "../../src/store/etcd/protocol/kv_messages.ts";
import { type Method, methods } from "../../src/store/etcd/protocol/services.ts";
import { startEtcdServer } from "../../src/store/etcd/server/server.ts";
import { silentLog } from "../../src/store/log.test_support.ts";
import { capture, eventually } from "./support/command.ts";

setDefaultTimeout(60_000);

const common = { clock: realClock, log: silentLog };

/** A server that serves the etcd API without TLS. */
interface Party {
  readonly url: string;
  readonly channel: GrpcChannel;
  close(): Promise<void>;
}

async function startEtcd(): Promise<Party> {
  const directory = await mkdtemp(join(tmpdir(), "wherry-beside-etcd-"));
  const url = `http://127.0.0.1:${await freePort()}`;
  const peer = `http://127.0.0.1:${await freePort()}`;
  const child: ChildProcess = spawn(
    "etcd",
    [
      ...["--name", "e", "--data-dir", directory, "--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `e=${peer}`],
      ...["--logger", "zap", "--log-level", "error"],
    ],
    { stdio: "ignore", env: { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch } },
  );
  const ended = new Promise<never>((_, reject) => child.once("error", reject));
  ended.catch(() => undefined);
  const channel = openChannel({ endpoints: [url], ...common });
  const status = () => channel.unary(methods.status.path, methods.status.request.encode({}));
  await Promise.race([ended, eventually("etcd", async () => (await status()).length > 0)]);
  return {
    url,
    channel,
    async close() {
      channel.close();
      const gone = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGKILL");
      await gone;
      await rm(directory, { recursive: true, force: true });
    },
  };
}

async function startWherry(): Promise<Party> {
  const directory = await mkdtemp(join(tmpdir(), "wherry-beside-"));
  const store: ClusterStore = await openEmbeddedStore({
    disk: realDisk,
    random: realRandom,
    directory: join(directory, "store"),
    compaction: "off",
    ...common,
  });
  const listen = { address: "127.0.0.1", port: 0 };
  const server: GrpcServer = await startEtcdServer({ store, listen, tls: undefined, ...common });
  const url = `http://127.0.0.1:${server.port}`;
  const channel = openChannel({ endpoints: [url], ...common });
  return {
    url,
    channel,
    async close() {
      channel.close();
      await server.close(0);
      await store.close();
      await rm(directory, { recursive: true, force: true });
    },
  };
}

let etcd: Party;
let wherry: Party;
beforeAll(async () => {
  [etcd, wherry] = await Promise.all([startEtcd(), startWherry()]);
}, 120_000);
afterAll(async () => {
  await Promise.all([etcd?.close(), wherry?.close()]);
});

/** Returns the response without cluster ID, member ID and Raft term, or the error's code and message. */
async function ask<Request, Response>(
  { channel }: Party,
  method: Method<Message<unknown, Request>, Message<Response, never>>,
  request: Request,
): Promise<unknown> {
  try {
    const answer = method.response.decode(await channel.unary(method.path, method.request.encode(request)));
    return plain(answer);
  } catch (error) {
    if (error instanceof GrpcError) return { code: error.code, text: error.message };
    throw error;
  }
}

/** Converts a message to plain values that can be compared, and are readable in a failure. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("latin1");
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null) return value;
  const skipped = new Set(["clusterId", "memberId", "raftTerm"]);
  // The remaining TTL depends on timing, and etcd returns a lease's keys in arbitrary order.
  if ("grantedTtl" in value && "keys" in value && Array.isArray(value.keys))
    return { grantedTtl: value.grantedTtl, keys: value.keys.map(plain).sort() };
  // etcd sorts leases by expiry, and Wherry by ID.
  if ("leases" in value && Array.isArray(value.leases))
    return { leases: value.leases.map(({ id }) => String(id)).sort() };
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, item]) => (skipped.has(key) ? [] : [[key, plain(item)] as const])),
  );
}

async function both<Request, Response>(
  method: Method<Message<unknown, Request>, Message<Response, never>>,
  request: Request,
): Promise<unknown> {
  const [theirs, ours] = await Promise.all([ask(etcd, method, request), ask(wherry, method, request)]);
  expect({ asked: [method.path, plain(request)], answer: ours }).toEqual({
    asked: [method.path, plain(request)],
    answer: theirs,
  });
  return ours;
}

/** Generates random requests, including invalid ones. */
class Draw {
  readonly #random: SeededRandom;
  /** Revisions up to about this one exist. */
  revision = 1;
  readonly leases: readonly bigint[];
  readonly #prefix: string;

  constructor(seed: number, leases: readonly bigint[], prefix: string) {
    this.#random = new SeededRandom(seed);
    this.leases = leases;
    this.#prefix = prefix;
  }

  below(limit: number): number {
    return Math.floor(this.#random.fraction() * limit);
  }
  chance(share: number): boolean {
    return this.#random.fraction() < share;
  }
  one<const T>(items: readonly [T, ...T[]]): T {
    return items[this.below(items.length)] ?? items[0];
  }

  key(): Uint8Array {
    if (this.chance(0.02)) return new Uint8Array();
    return Buffer.from(`${this.#prefix}${this.one(["a", "b", "c", "d", "e", "ab", "a\xff", "b\0"])}`, "latin1");
  }
  /** The range end: usually a single key or the entire prefix, and sometimes a nonsensical range. */
  end(): Uint8Array {
    const kind = this.below(10);
    if (kind < 5) return new Uint8Array();
    if (kind < 8) return Buffer.from(`${this.#prefix.slice(0, -1)}0`);
    if (kind < 9) return this.key();
    return new Uint8Array([0]);
  }
  value(): Uint8Array {
    return Buffer.from(this.one(["", "1", "2", "longer"]));
  }
  someRevision(): number {
    const kind = this.below(12);
    if (kind < 6) return 0;
    if (kind === 6) return this.revision + 1 + this.below(5);
    return Math.max(1, this.revision - this.below(30));
  }

  range(): Encodable<typeof messages.rangeRequest> {
    const bound = () => (this.chance(0.1) ? this.someRevision() : 0);
    const sortOrder = this.one(["NONE", "NONE", "ASCEND", "DESCEND"]);
    const rangeEnd = this.end();
    // In a long range, etcd returns keys with equal sort values in arbitrary order.
    const isLong = rangeEnd[0] === 0;
    return {
      key: this.key(),
      rangeEnd,
      revision: this.someRevision(),
      // With a sort target but no sort order, etcd applies the limit before sorting. Wherry sorts first.
      limit: this.chance(0.3) && sortOrder !== "NONE" ? this.below(4) : 0,
      sortOrder,
      sortTarget: isLong ? "KEY" : this.one(["KEY", "KEY", "VERSION", "CREATE", "MOD", "VALUE"]),
      keysOnly: this.chance(0.1),
      countOnly: this.chance(0.1),
      serializable: this.chance(0.2),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    };
  }
  put(): Encodable<typeof messages.putRequest> {
    const lease = this.chance(0.2) ? this.one([0n, ...this.leases, 4711n]) : 0n;
    return {
      key: this.key(),
      value: this.value(),
      lease,
      prevKv: this.chance(0.3),
      // If both the key and the lease are missing, etcd may report either error.
      ignoreValue: lease === 0n && this.chance(0.05),
      ignoreLease: this.chance(0.05),
    };
  }
  remove(): Encodable<typeof messages.deleteRangeRequest> {
    return { key: this.key(), rangeEnd: this.end(), prevKv: this.chance(0.3) };
  }
  compare(): Encodable<typeof messages.compare> {
    const target = this.one(["VERSION", "CREATE", "MOD", "VALUE", "LEASE"] as const);
    const operand = {
      VERSION: { version: this.below(4) },
      CREATE: { createRevision: this.chance(0.5) ? 0 : this.someRevision() },
      MOD: { modRevision: this.someRevision() },
      VALUE: { value: this.value() },
      LEASE: { lease: this.one([0n, ...this.leases]) },
    }[target];
    return {
      key: this.key(),
      rangeEnd: this.chance(0.3) ? this.end() : new Uint8Array(),
      target,
      result: this.one(["EQUAL", "NOT_EQUAL", "LESS", "GREATER"]),
      ...(this.chance(0.95) ? operand : {}),
    };
  }
  operation(depth: number): messages.RequestOpInput {
    const kind = this.below(20);
    if (kind < 7) return { requestRange: this.range() };
    if (kind < 13) return { requestPut: this.put() };
    if (kind < 16) {
      // Wherry rejects every transaction that both puts and deletes a key. etcd misses the conflict if the delete range
      // is open-ended, or if the delete is in a nested transaction and the put is in an earlier one.
      const remove = this.remove();
      return remove.rangeEnd?.[0] === 0 || depth < 2 ? {} : { requestDeleteRange: remove };
    }
    if (depth > 0) return { requestTxn: this.txn(depth - 1) };
    return kind === 19 && this.chance(0.1) ? {} : { requestRange: this.range() };
  }
  txn(depth = 2): messages.TxnRequestInput {
    const some = <T>(most: number, make: () => T) => Array.from({ length: this.below(most + 1) }, make);
    const branch = () => some(3, () => this.operation(depth));
    return { compare: some(2, () => this.compare()), success: branch(), failure: branch() };
  }
}

const seeds = Number(process.env.ETCD_BESIDE_SEEDS ?? "4");

describe("requests of every kind", () => {
  for (let seed = 1; seed <= seeds; seed++)
    test(`seed ${seed}: 400 requests have equal answers`, async () => {
      const leases = [BigInt(seed * 10 + 1), BigInt(seed * 10 + 2)];
      for (const id of leases) await both(methods.leaseGrant, { ttl: 600, id });
      const draw = new Draw(seed, leases, `s${seed}/`);
      const compactions = new Set<number>();
      for (let at = 0; at < 400; at++) {
        const kind = draw.below(200) / 2;
        let answer: unknown;
        if (kind < 35) answer = await both(methods.put, draw.put());
        else if (kind < 60) answer = await both(methods.range, draw.range());
        else if (kind < 70) answer = await both(methods.deleteRange, draw.remove());
        else if (kind < 96) answer = await both(methods.txn, draw.txn());
        else if (kind < 97) {
          const compacted = Math.max(0, draw.revision - draw.below(20));
          answer = await both(methods.compact, { revision: compacted });
          compactions.add(compacted);
        } else if (kind < 98) answer = await both(methods.leaseLeases, {});
        else if (kind < 99) answer = await both(methods.leaseRevoke, { id: draw.one([4711n, ...leases]) });
        else answer = await both(methods.leaseGrant, { ttl: 600, id: draw.one([1n, ...leases]) });
        const { revision } = Object(Object(answer).header);
        if (typeof revision === "number") draw.revision = revision;
      }
      for (const previous of [false, true]) {
        const drawn = draw.revision - draw.below(100);
        // After a compaction, etcd 3.4 omits delete events at exactly the compacted revision. Wherry sends them, as
        // later etcd releases do.
        const startRevision = compactions.has(drawn) ? draw.revision : drawn;
        await bothWatch({ startRevision, prevKv: previous, fragment: draw.chance(0.5) }, draw.revision);
      }
    });
});

test("locks, elections, health and hashes of etcd's own", async () => {
  const [one, two] = [71n, 72n];
  for (const id of [one, two]) await both(methods.leaseGrant, { ttl: 600, id });
  const name = Buffer.from("name");
  await both(methods.lock, { name, lease: one });
  const waiting = both(methods.lock, { name, lease: two });
  for (const party of [etcd, wherry])
    await eventually("a queue", async () => {
      const count = { key: Buffer.from("name/"), rangeEnd: Buffer.from("name0"), countOnly: true };
      return Object(await ask(party, methods.range, count)).count === 2;
    });
  await both(methods.unlock, { key: Buffer.from("name/47") });
  await waiting;
  await both(methods.unlock, { key: Buffer.from("name/48") });

  const office = Buffer.from("office");
  await both(methods.leader, { name: office });
  await both(methods.campaign, { name: office, lease: one, value: Buffer.from("1") });
  await both(methods.leader, { name: office });
  const key = Buffer.from("office/47");
  const held = await both(methods.range, { key });
  const rev: number = Object(held).kvs[0].createRevision;
  await both(methods.proclaim, { leader: { name: office, key, rev, lease: one }, value: Buffer.from("3") });
  await both(methods.proclaim, { leader: { name: office, key, rev: rev + 1, lease: one }, value: Buffer.from("3") });
  await both(methods.proclaim, {});
  await both(methods.resign, { leader: { name: office, key, rev, lease: one } });
  await both(methods.resign, { leader: { name: office, key, rev, lease: one } });
  await both(methods.leader, { name: office });
  await both(methods.healthCheck, {});
  await both(methods.healthCheck, { service: "none" });
  await both(methods.hashKv, { revision: 1_000_000 });
  await both(methods.memberPromote, { id: 4711n });
  await both(methods.memberUpdate, { id: 4711n, peerUrls: ["http://192.0.2.1:2380"] });
  await both(methods.moveLeader, { targetId: 4711n });
});

/** Checks that both servers send the same events in the same order. */
async function bothWatch(request: Encodable<typeof messages.watchCreateRequest>, upTo: number): Promise<void> {
  const [theirs, ours] = await Promise.all([watched(etcd, request, upTo), watched(wherry, request, upTo)]);
  expect({ asked: plain(request), told: ours }).toEqual({ asked: plain(request), told: theirs });
}

/** Watches all keys, and collects the events up to revision `upTo`, or the cancellation. */
function watched(
  { channel }: Party,
  request: Encodable<typeof messages.watchCreateRequest>,
  upTo: number,
): Promise<unknown[]> {
  const told: unknown[] = [];
  const { promise, resolve, reject } = Promise.withResolvers<unknown[]>();
  const { path, request: asked, response } = methods.watch;
  const stream = channel.stream(path, {
    message(bytes) {
      const { events, canceled, compactRevision, watchId } = response.decode(bytes);
      told.push(...events.map(plain));
      if (canceled) told.push({ canceled, compactRevision, watchId });
      if (canceled || (events.at(-1)?.kv?.modRevision ?? 0) >= upTo) resolve(told);
    },
    ended: (error) => reject(error ?? new Error("the watch has ended")),
  });
  const all = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) };
  stream.send(asked.encode({ createRequest: { ...all, ...request } }));
  return promise.finally(() => stream.cancel());
}

/** Runs etcdctl against both servers, and expects the same output and exit code, apart from server identity. */
async function bothRun(args: readonly string[], input = ""): Promise<string> {
  const run = async ({ url }: Party) => {
    const options = { env: { ETCDCTL_API: "3" }, input };
    const { code, stdout, stderr } = await capture("etcdctl", ["--endpoints", url, ...args], options);
    const error = /^Error: .*$/m.exec(stderr)?.[0];
    return { args, code, stdout: anonymous(stdout).replaceAll(url, "URL"), error: error?.replaceAll(url, "URL") };
  };
  const [theirs, ours] = await Promise.all([run(etcd), run(wherry)]);
  expect(ours).toEqual(theirs);
  return ours.stdout;
}

/** Masks cluster, member and lease IDs, and Raft terms. */
function anonymous(text: string): string {
  return text
    .replace(/"(cluster_id|member_id|raft_term|ClusterID|MemberID|RaftTerm|lease|ID)" ?: ?\d+/g, '"$1":N')
    .replace(/\b[0-9a-f]{15,16}\b/g, "ID")
    .replace(/remaining\(\d+s\)/g, "remaining(N)");
}

describe("etcdctl", () => {
  test("prints the same, whoever answers", async () => {
    for (const [key, value] of [
      ["c/a", "3"],
      ["c/b", "1"],
      ["c/c", "2"],
    ] as const)
      await bothRun(["put", key, value]);
    for (const args of [
      ["put", "c/a", "4", "--prev-kv"],
      ["put", "c/a", "4", "-w", "json"],
      ["put", "c/a", "4", "-w", "fields"],
      ["put", "c/d", "--ignore-value"],
      ["put", "c/a", "--ignore-value", "--prev-kv"],
      ["put", "c/a", "5", "--lease", "123"],
      ["get", "c/a"],
      ["get", "c/", "--prefix"],
      ["get", "c/", "--prefix", "-w", "json"],
      ["get", "c/", "--prefix", "-w", "fields"],
      ["get", "c/", "--prefix", "-w", "json", "--limit", "2"],
      ["get", "c/", "--prefix", "--keys-only"],
      ["get", "c/", "--prefix", "--print-value-only", "--sort-by", "VALUE", "--order", "DESCEND"],
      ["get", "c/", "--prefix", "--print-value-only", "--sort-by", "MODIFY"],
      ["get", "c/b", "--from-key", "--keys-only", "--limit", "2"],
      ["get", "c/a", "c/c", "--consistency", "s"],
      ["get", "c/a", "--rev", "1"],
      ["get", "c/a", "--rev", "10000000"],
      ["get", "none", "-w", "json"],
      ["get", ""],
      ["get", "c/a", "--hex"],
      ["del", "c/b", "--prev-kv"],
      ["del", "c/b"],
      ["del", "c/c", "-w", "json"],
      ["del", "c/", "--prefix", "--prev-kv", "-w", "json"],
      ["lease", "revoke", "123"],
      ["lease", "timetolive", "123"],
      ["lease", "timetolive", "123", "-w", "json"],
      ["lease", "keep-alive", "--once", "123"],
      ["lease", "grant", "100"],
      ["lease", "grant", "1"],
      ["lease", "grant", "9000000001"],
      ["lock", "c/lock", "echo", "held"],
      ["compaction", "10000000"],
      ["compaction", "0"],
      ["compaction", "--physical", "2"],
      ["get", "c/a", "--rev", "1"],
      ["member", "remove", "1234"],
      ["member", "promote", "1234"],
      ["member", "update", "1234", "--peer-urls", "https://192.0.2.1:2380"],
      ["alarm", "list"],
      ["alarm", "disarm"],
      ["defrag"],
      ["endpoint", "health"],
    ])
      await bothRun(args);
  });

  test("transactions are read and answered the same", async () => {
    await bothRun(["put", "t", "1"]);
    for (const script of [
      `value("t") = "1"\n\nput t 2\nget t\n\nget t\n\n`,
      `value("t") = "1"\n\nput t 2\nget t\n\nget t\ndel t\n\n`,
      `version("t") > "0"\ncreate("t") = "0"\n\nput t 3\n\nput u 1 --prev-kv\n\n`,
      `mod("t") < "5"\n\nput t 3\n\ndel u --prev-kv\n\n`,
      `\nput t 1\nput t 2\n\n\n`,
    ]) {
      await bothRun(["txn"], script);
      await bothRun(["txn", "-w", "json"], script);
    }
  });
});

/** Posts to both JSON gateways, and expects the same status and body, apart from server identity. */
async function bothPost(path: string, body: string): Promise<unknown> {
  const post = async ({ url }: Party) => {
    const response = await fetch(`${url}${path}`, { method: "POST", body });
    const text = anonymous(await response.text()).replace(
      /"(cluster_id|member_id|raft_term|ID|lease)":"\d+"/g,
      '"$1":"N"',
    );
    const type = response.headers.get("content-type");
    let answer: unknown = text;
    try {
      answer = JSON.parse(text);
    } catch {
      // The body is not JSON, so it is compared as text.
    }
    return { path, body, status: response.status, type, answer };
  };
  const [theirs, ours] = await Promise.all([post(etcd), post(wherry)]);
  expect(ours).toEqual(theirs);
  return ours.answer;
}

const base64 = (text: string) => Buffer.from(text).toString("base64");

describe("the JSON gateway", () => {
  test("answers with the same JSON", async () => {
    const [a, b, end] = ["g/a", "g/b", "g0"].map(base64);
    for (const [path, body] of [
      ["/v3/kv/put", { key: a, value: b }],
      ["/v3/kv/put", { key: a, value: b, prev_kv: true }],
      ["/v3/kv/put", { key: a, value: b, prevKv: true }],
      ["/v3/kv/put", { key: b, ignore_value: true }],
      ["/v3/kv/put", {}],
      ["/v3/kv/put", { key: a, lease: "4711" }],
      ["/v3/kv/put", { key: a, lease: 4711 }],
      ["/v3beta/kv/put", { key: b, value: a }],
      ["/v3/kv/range", { key: a }],
      ["/v3/kv/range", { key: a, range_end: end, limit: "1", sort_order: "DESCEND", sort_target: 3 }],
      ["/v3/kv/range", { key: a, rangeEnd: end, countOnly: true }],
      ["/v3/kv/range", { key: a, revision: "1000000" }],
      ["/v3/kv/range", { key: base64("none") }],
      [
        "/v3/kv/txn",
        {
          compare: [{ key: a, target: "VALUE", result: "EQUAL", value: b }],
          success: [{ request_put: { key: a, value: a } }, { requestRange: { key: a } }],
          failure: [{ request_delete_range: { key: a } }],
        },
      ],
      ["/v3/kv/txn", { success: [{ request_txn: { success: [{ request_range: { key: a } }] } }] }],
      ["/v3/kv/deleterange", { key: a, range_end: end, prev_kv: true }],
      ["/v3/kv/compaction", { revision: "1000000" }],
      ["/v3/lease/grant", { TTL: 100 }],
      ["/v3/lease/grant", { TTL: "9000000001" }],
      ["/v3/lease/revoke", { ID: "4711" }],
      ["/v3/kv/lease/revoke", { ID: 4711 }],
      ["/v3/lease/timetolive", { ID: 4711, keys: true }],
      ["/v3/lease/keepalive", { ID: 4711 }],
      ["/v3/cluster/member/remove", { ID: 4711 }],
      ["/v3/cluster/member/promote", { ID: "4711" }],
      ["/v3/maintenance/transfer-leadership", { targetID: 4711 }],
      ["/v3/election/leader", { name: a }],
      ["/v3/election/proclaim", {}],
      ["/v3/lock/unlock", { key: a }],
    ] as const)
      await bothPost(path, JSON.stringify(body));
    for (const { url } of [etcd, wherry]) {
      const health = await fetch(`${url}/health`);
      expect([health.status, await health.json()]).toEqual([200, { health: "true" }]);
    }
  });

  test("refuses what is no request the same way, but for the words", async () => {
    for (const [path, body] of [
      ["/v3/kv/range", "{"],
      ["/v3/kv/range", "[]"],
      ["/v3/kv/range", '{"key":5}'],
      ["/v3/kv/range", '{"what":"is this"}'],
      ["/v3/kv/range", '{"limit":"many"}'],
      ["/v3/kv/range", '{"sort_order":"UPWARDS"}'],
      ["/v3/none", "{}"],
    ] as const) {
      const statuses = await Promise.all(
        [etcd, wherry].map(async ({ url }) => (await fetch(`${url}${path}`, { method: "POST", body })).status),
      );
      expect([path, body, statuses[1]]).toEqual([path, body, statuses[0]]);
    }
  });

  test("streams a watch as lines", async () => {
    const key = base64("g/w");
    const put = await bothPost("/v3/kv/put", JSON.stringify({ key, value: base64("1") }));
    const start = Object(Object(put).header).revision;
    const body = JSON.stringify({ create_request: { key, start_revision: start } });
    const lines = async ({ url }: Party) => {
      const response = await fetch(`${url}/v3/watch`, { method: "POST", body });
      const reader = response.body?.getReader();
      let text = "";
      while (text.split("\n").length < 3) text += Buffer.from((await reader?.read())?.value ?? []).toString();
      await reader?.cancel();
      return anonymous(text)
        .replace(/"(cluster_id|member_id|raft_term)":"\d+"/g, '"$1":"N"')
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line));
    };
    const [theirs, ours] = await Promise.all([lines(etcd), lines(wherry)]);
    expect(ours).toEqual(theirs);
  });
});

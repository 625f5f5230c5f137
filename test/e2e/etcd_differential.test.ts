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
interface EtcdEndpoint {
  readonly url: string;
  readonly channel: GrpcChannel;
  close(): Promise<void>;
}

async function startEtcd(): Promise<EtcdEndpoint> {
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
  const spawnError = new Promise<never>((_, reject) => child.once("error", reject));
  spawnError.catch(() => undefined);
  const channel = openChannel({ endpoints: [url], ...common });
  const status = () => channel.unary(methods.status.path, methods.status.request.encode({}));
  await Promise.race([spawnError, eventually("etcd", async () => (await status()).length > 0)]);
  return {
    url,
    channel,
    async close() {
      channel.close();
      const exited = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGKILL");
      await exited;
      await rm(directory, { recursive: true, force: true });
    },
  };
}

async function startWherry(): Promise<EtcdEndpoint> {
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

let etcd: EtcdEndpoint;
let wherry: EtcdEndpoint;
beforeAll(async () => {
  [etcd, wherry] = await Promise.all([startEtcd(), startWherry()]);
}, 120_000);
afterAll(async () => {
  await Promise.all([etcd?.close(), wherry?.close()]);
});

/** Returns the response without cluster ID, member ID and Raft term, or the error's code and message. */
async function call<Request, Response>(
  { channel }: EtcdEndpoint,
  method: Method<Message<unknown, Request>, Message<Response, never>>,
  request: Request,
): Promise<unknown> {
  try {
    const result = method.response.decode(await channel.unary(method.path, method.request.encode(request)));
    return plain(result);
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

async function callBoth<Request, Response>(
  method: Method<Message<unknown, Request>, Message<Response, never>>,
  request: Request,
): Promise<unknown> {
  const [theirs, ours] = await Promise.all([call(etcd, method, request), call(wherry, method, request)]);
  expect({ request: [method.path, plain(request)], result: ours }).toEqual({
    request: [method.path, plain(request)],
    result: theirs,
  });
  return ours;
}

/** Generates random requests, including invalid ones. */
class RequestGenerator {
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
  chance(probability: number): boolean {
    return this.#random.fraction() < probability;
  }
  pick<const T>(items: readonly [T, ...T[]]): T {
    return items[this.below(items.length)] ?? items[0];
  }

  key(): Uint8Array {
    if (this.chance(0.02)) return new Uint8Array();
    return Buffer.from(`${this.#prefix}${this.pick(["a", "b", "c", "d", "e", "ab", "a\xff", "b\0"])}`, "latin1");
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
    return Buffer.from(this.pick(["", "1", "2", "longer"]));
  }
  someRevision(): number {
    const kind = this.below(12);
    if (kind < 6) return 0;
    if (kind === 6) return this.revision + 1 + this.below(5);
    return Math.max(1, this.revision - this.below(30));
  }

  range(): Encodable<typeof messages.rangeRequest> {
    const bound = () => (this.chance(0.1) ? this.someRevision() : 0);
    const sortOrder = this.pick(["NONE", "NONE", "ASCEND", "DESCEND"]);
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
      sortTarget: isLong ? "KEY" : this.pick(["KEY", "KEY", "VERSION", "CREATE", "MOD", "VALUE"]),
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
    const lease = this.chance(0.2) ? this.pick([0n, ...this.leases, 4711n]) : 0n;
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
    const target = this.pick(["VERSION", "CREATE", "MOD", "VALUE", "LEASE"] as const);
    const operand = {
      VERSION: { version: this.below(4) },
      CREATE: { createRevision: this.chance(0.5) ? 0 : this.someRevision() },
      MOD: { modRevision: this.someRevision() },
      VALUE: { value: this.value() },
      LEASE: { lease: this.pick([0n, ...this.leases]) },
    }[target];
    return {
      key: this.key(),
      rangeEnd: this.chance(0.3) ? this.end() : new Uint8Array(),
      target,
      result: this.pick(["EQUAL", "NOT_EQUAL", "LESS", "GREATER"]),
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
    const listOf = <T>(max: number, generate: () => T) => Array.from({ length: this.below(max + 1) }, generate);
    const branch = () => listOf(3, () => this.operation(depth));
    return { compare: listOf(2, () => this.compare()), success: branch(), failure: branch() };
  }
}

const seeds = Number(process.env.ETCD_BESIDE_SEEDS ?? "4");

describe("requests of every kind", () => {
  for (let seed = 1; seed <= seeds; seed++)
    test(`seed ${seed}: 400 requests get equal responses`, async () => {
      const leases = [BigInt(seed * 10 + 1), BigInt(seed * 10 + 2)];
      for (const id of leases) await callBoth(methods.leaseGrant, { ttl: 600, id });
      const generator = new RequestGenerator(seed, leases, `s${seed}/`);
      const compactions = new Set<number>();
      for (let at = 0; at < 400; at++) {
        const kind = generator.below(200) / 2;
        let result: unknown;
        if (kind < 35) result = await callBoth(methods.put, generator.put());
        else if (kind < 60) result = await callBoth(methods.range, generator.range());
        else if (kind < 70) result = await callBoth(methods.deleteRange, generator.remove());
        else if (kind < 96) result = await callBoth(methods.txn, generator.txn());
        else if (kind < 97) {
          const compacted = Math.max(0, generator.revision - generator.below(20));
          result = await callBoth(methods.compact, { revision: compacted });
          compactions.add(compacted);
        } else if (kind < 98) result = await callBoth(methods.leaseLeases, {});
        else if (kind < 99) result = await callBoth(methods.leaseRevoke, { id: generator.pick([4711n, ...leases]) });
        else result = await callBoth(methods.leaseGrant, { ttl: 600, id: generator.pick([1n, ...leases]) });
        const { revision } = Object(Object(result).header);
        if (typeof revision === "number") generator.revision = revision;
      }
      for (const previous of [false, true]) {
        const candidate = generator.revision - generator.below(100);
        // After a compaction, etcd 3.4 omits delete events at exactly the compacted revision. Wherry sends them, as
        // later etcd releases do.
        const startRevision = compactions.has(candidate) ? generator.revision : candidate;
        await watchBoth({ startRevision, prevKv: previous, fragment: generator.chance(0.5) }, generator.revision);
      }
    });
});

test("locks, elections, health checks, hashes and membership calls get equal responses", async () => {
  const [one, two] = [71n, 72n];
  for (const id of [one, two]) await callBoth(methods.leaseGrant, { ttl: 600, id });
  const name = Buffer.from("name");
  await callBoth(methods.lock, { name, lease: one });
  const waiting = callBoth(methods.lock, { name, lease: two });
  for (const endpoint of [etcd, wherry])
    await eventually("a queue", async () => {
      const count = { key: Buffer.from("name/"), rangeEnd: Buffer.from("name0"), countOnly: true };
      return Object(await call(endpoint, methods.range, count)).count === 2;
    });
  await callBoth(methods.unlock, { key: Buffer.from("name/47") });
  await waiting;
  await callBoth(methods.unlock, { key: Buffer.from("name/48") });

  const election = Buffer.from("office");
  await callBoth(methods.leader, { name: election });
  await callBoth(methods.campaign, { name: election, lease: one, value: Buffer.from("1") });
  await callBoth(methods.leader, { name: election });
  const key = Buffer.from("office/47");
  const leaderEntry = await callBoth(methods.range, { key });
  const rev: number = Object(leaderEntry).kvs[0].createRevision;
  await callBoth(methods.proclaim, { leader: { name: election, key, rev, lease: one }, value: Buffer.from("3") });
  await callBoth(methods.proclaim, {
    leader: { name: election, key, rev: rev + 1, lease: one },
    value: Buffer.from("3"),
  });
  await callBoth(methods.proclaim, {});
  await callBoth(methods.resign, { leader: { name: election, key, rev, lease: one } });
  await callBoth(methods.resign, { leader: { name: election, key, rev, lease: one } });
  await callBoth(methods.leader, { name: election });
  await callBoth(methods.healthCheck, {});
  await callBoth(methods.healthCheck, { service: "none" });
  await callBoth(methods.hashKv, { revision: 1_000_000 });
  await callBoth(methods.memberPromote, { id: 4711n });
  await callBoth(methods.memberUpdate, { id: 4711n, peerUrls: ["http://192.0.2.1:2380"] });
  await callBoth(methods.moveLeader, { targetId: 4711n });
});

/** Checks that both servers send the same events in the same order. */
async function watchBoth(request: Encodable<typeof messages.watchCreateRequest>, upTo: number): Promise<void> {
  const [theirs, ours] = await Promise.all([collectEvents(etcd, request, upTo), collectEvents(wherry, request, upTo)]);
  expect({ request: plain(request), events: ours }).toEqual({ request: plain(request), events: theirs });
}

/** Watches all keys, and collects the events up to revision `upTo`, or the cancellation. */
function collectEvents(
  { channel }: EtcdEndpoint,
  request: Encodable<typeof messages.watchCreateRequest>,
  upTo: number,
): Promise<unknown[]> {
  const received: unknown[] = [];
  const { promise, resolve, reject } = Promise.withResolvers<unknown[]>();
  const { path, request: watchRequest, response } = methods.watch;
  const stream = channel.stream(path, {
    message(bytes) {
      const { events, canceled, compactRevision, watchId } = response.decode(bytes);
      received.push(...events.map(plain));
      if (canceled) received.push({ canceled, compactRevision, watchId });
      if (canceled || (events.at(-1)?.kv?.modRevision ?? 0) >= upTo) resolve(received);
    },
    ended: (error) => reject(error ?? new Error("the watch has ended")),
  });
  const all = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) };
  stream.send(watchRequest.encode({ createRequest: { ...all, ...request } }));
  return promise.finally(() => stream.cancel());
}

/** Runs etcdctl against both servers, and expects the same output and exit code, apart from server identity. */
async function runOnBoth(args: readonly string[], input = ""): Promise<string> {
  const run = async ({ url }: EtcdEndpoint) => {
    const options = { env: { ETCDCTL_API: "3" }, input };
    const { code, stdout, stderr } = await capture("etcdctl", ["--endpoints", url, ...args], options);
    const error = /^Error: .*$/m.exec(stderr)?.[0];
    // etcdctl 3.5 prints the result of a health check here, with its duration.
    const output = maskIds(stdout.replace(/took = \S+/, "took = TIME")).replaceAll(url, "URL");
    return { args, code, stdout: output, error: error?.replaceAll(url, "URL") };
  };
  const [theirs, ours] = await Promise.all([run(etcd), run(wherry)]);
  expect(ours).toEqual(theirs);
  return ours.stdout;
}

/** Masks cluster, member and lease IDs, and Raft terms. */
function maskIds(text: string): string {
  return text
    .replace(/"(cluster_id|member_id|raft_term|ClusterID|MemberID|RaftTerm|lease|ID)" ?: ?("?)\d+/g, '"$1":$2N')
    .replace(/\b[0-9a-f]{15,16}\b/g, "ID")
    .replace(/remaining\(\d+s\)/g, "remaining(N)");
}

test("a decimal ID is masked alike at every length, also where it could be read as hex", () => {
  for (let digits = 1; digits <= 20; digits++) {
    const id = "1".repeat(digits);
    expect(maskIds(`{"cluster_id":"${id}","member_id":${id}}`)).toBe('{"cluster_id":"N","member_id":N}');
  }
});

describe("etcdctl", () => {
  test("prints the same output for both servers", async () => {
    for (const [key, value] of [
      ["c/a", "3"],
      ["c/b", "1"],
      ["c/c", "2"],
    ] as const)
      await runOnBoth(["put", key, value]);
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
      await runOnBoth(args);
  });

  test("transactions give the same output", async () => {
    await runOnBoth(["put", "t", "1"]);
    for (const script of [
      `value("t") = "1"\n\nput t 2\nget t\n\nget t\n\n`,
      `value("t") = "1"\n\nput t 2\nget t\n\nget t\ndel t\n\n`,
      `version("t") > "0"\ncreate("t") = "0"\n\nput t 3\n\nput u 1 --prev-kv\n\n`,
      `mod("t") < "5"\n\nput t 3\n\ndel u --prev-kv\n\n`,
      `\nput t 1\nput t 2\n\n\n`,
    ]) {
      await runOnBoth(["txn"], script);
      await runOnBoth(["txn", "-w", "json"], script);
    }
  });
});

const isEtcd34 = (await capture("etcd", ["--version"])).stdout.includes("Version: 3.4.");

/** Posts to both JSON gateways, and expects the same status and body, apart from server identity. */
async function postToBoth(path: string, body: string): Promise<unknown> {
  const post = async ({ url }: EtcdEndpoint) => {
    const response = await fetch(`${url}${path}`, { method: "POST", body });
    const text = maskIds(await response.text());
    const type = response.headers.get("content-type");
    let result: unknown = text;
    try {
      // Wherry repeats an error's message in "error", as etcd 3.4 does. Debian's etcd 3.5 leaves that out.
      const { error, ...rest } = JSON.parse(text);
      result = error === undefined || (error === rest.message && !isEtcd34) ? rest : { error, ...rest };
    } catch {
      // The body is not JSON, so it is compared as text.
    }
    // For a failed precondition, Wherry responds with 412 as etcd 3.4 does. etcd 3.5 responds with 400.
    const status = url === wherry.url && response.status === 412 && !isEtcd34 ? 400 : response.status;
    return { path, body, status, type, result };
  };
  const [theirs, ours] = await Promise.all([post(etcd), post(wherry)]);
  expect(ours).toEqual(theirs);
  return ours.result;
}

const base64 = (text: string) => Buffer.from(text).toString("base64");

describe("the JSON gateway", () => {
  test("responds with the same JSON", async () => {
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
      await postToBoth(path, JSON.stringify(body));
    for (const { url } of [etcd, wherry]) {
      const health = await fetch(`${url}/health`);
      expect([health.status, await health.json()]).toEqual([
        200,
        { health: "true", ...(url === etcd.url && !isEtcd34 && { reason: "" }) },
      ]);
    }
  });

  test("rejects malformed requests with the same status codes", async () => {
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
    const put = await postToBoth("/v3/kv/put", JSON.stringify({ key, value: base64("1") }));
    const start = Object(Object(put).header).revision;
    const body = JSON.stringify({ create_request: { key, start_revision: start } });
    const lines = async ({ url }: EtcdEndpoint) => {
      const response = await fetch(`${url}/v3/watch`, { method: "POST", body });
      const reader = response.body?.getReader();
      let text = "";
      while (text.split("\n").length < 3) text += Buffer.from((await reader?.read())?.value ?? []).toString();
      await reader?.cancel();
      return maskIds(text)
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line));
    };
    const [theirs, ours] = await Promise.all([lines(etcd), lines(wherry)]);
    expect(ours).toEqual(theirs);
  });
});

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import type { Message } from "../../../protocols/protobuf/schema.ts";
import type { ClusterStore, Member } from "../../cluster.ts";
import { StoreError } from "../../store.ts";
import { type Method, methods } from "../protocol/services.ts";
import { clusterService } from "./cluster_service.ts";
import {
  bytes,
  callUnary,
  errorFrom,
  type ServerUnderTest,
  serverUnderTest,
  TestStream,
} from "./server.test_support.ts";

let etcdServer: ServerUnderTest;
beforeAll(async () => {
  etcdServer = await serverUnderTest();
  await callUnary(etcdServer, methods.put, { key: bytes("a"), value: bytes("1") });
});
afterAll(() => etcdServer.close());

/** The test store with the given member list and overridden methods. */
function storeWithMembers(members: readonly Member[], overrides: Partial<ClusterStore> = {}): ClusterStore {
  const overridesByName = new Map(Object.entries({ members: () => members, ...overrides }));
  return new Proxy(etcdServer.store, {
    get(store, key) {
      if (overridesByName.has(String(key))) return overridesByName.get(String(key));
      const property: unknown = Reflect.get(store, key, store);
      return typeof property === "function" ? property.bind(store) : property;
    },
  });
}

async function callHandler<Request, Response>(
  store: ClusterStore,
  method: Method<Message<unknown, Request>, Message<Response, never>>,
  request: Request,
): Promise<Response> {
  const handler = new Map(clusterService(store)).get(method.path);
  if (handler?.kind !== "unary") throw new Error(`${method.path} is not a unary method`);
  return method.response.decode(
    await handler.handle(method.request.encode(request), { onCancel: () => undefined, header: () => undefined }),
  );
}

const member = (id: bigint, role: Member["role"], clientUrls: string[] = []): Member => ({
  id,
  name: `n${id}`,
  peerAddresses: [`192.0.2.${id}:2380`],
  clientUrls: [`https://192.0.2.${id}:6443`, ...clientUrls],
  publicKey: `key ${id}`,
  role,
});

describe("Cluster", () => {
  test("members are listed with the URLs of their etcd ports", async () => {
    const store = storeWithMembers([member(1n, "voter", ["etcd://192.0.2.1:2379"]), member(2n, "learner")]);
    expect((await callHandler(store, methods.memberList, { linearizable: true })).members).toEqual([
      {
        id: 1n,
        name: "n1",
        peerUrls: ["https://192.0.2.1:2380"],
        clientUrls: ["https://192.0.2.1:2379"],
        isLearner: false,
      },
      { id: 2n, name: "n2", peerUrls: ["https://192.0.2.2:2380"], clientUrls: [], isLearner: true },
    ]);
  });

  test("MemberAdd is rejected with instructions for joining", async () => {
    const failure = await errorFrom(callUnary(etcdServer, methods.memberAdd, { peerUrls: ["https://192.0.2.9:2380"] }));
    expect(failure?.code).toBe(grpcCodes.failedPrecondition);
    expect(failure?.text).toContain("wherry token create");
  });

  test("removes, updates and promotes members, and rejects invalid changes with etcd's errors", async () => {
    const calls: string[] = [];
    const rejectChange = () => Promise.reject(new StoreError("InvalidArgument", "the change is invalid"));
    const members = [member(1n, "voter"), member(2n, "learner")];
    const store = storeWithMembers(members, {
      memberRemove: async (id) => void calls.push(`remove ${id}`),
      memberPromote: async (id) => void calls.push(`promote ${id}`),
      memberUpdate: async (id, { peerAddresses }) => void calls.push(`update ${id} ${peerAddresses}`),
    });
    await callHandler(store, methods.memberRemove, { id: 1n });
    await callHandler(store, methods.memberPromote, { id: 2n });
    await callHandler(store, methods.memberUpdate, { id: 1n, peerUrls: ["https://192.0.2.7:2380"] });
    expect(calls).toEqual(["remove 1", "promote 2", "update 1 192.0.2.7:2380"]);

    const rejectingStore = storeWithMembers(members, { memberRemove: rejectChange, memberPromote: rejectChange });
    const failures = [
      [callHandler(store, methods.memberRemove, { id: 9n }), grpcCodes.notFound, "etcdserver: member not found"],
      [callHandler(store, methods.memberPromote, { id: 9n }), grpcCodes.notFound, "etcdserver: member not found"],
      [
        callHandler(store, methods.memberPromote, { id: 1n }),
        grpcCodes.failedPrecondition,
        "etcdserver: can only promote a learner member",
      ],
      [
        callHandler(rejectingStore, methods.memberPromote, { id: 2n }),
        grpcCodes.failedPrecondition,
        "etcdserver: can only promote a learner member which is in sync with leader",
      ],
      [
        callHandler(rejectingStore, methods.memberRemove, { id: 1n }),
        grpcCodes.failedPrecondition,
        "etcdserver: re-configuration failed due to not enough started members",
      ],
      [
        callHandler(store, methods.memberUpdate, { id: 1n, peerUrls: ["192.0.2.7"] }),
        grpcCodes.invalidArgument,
        "etcdserver: given member URLs are invalid",
      ],
    ] as const;
    for (const [work, code, text] of failures) expect(await errorFrom(work)).toEqual({ code, text });
  });
});

describe("Maintenance", () => {
  test("the status reports the store's statistics and errors", async () => {
    const status = await callUnary(etcdServer, methods.status, {});
    const storeStatus = etcdServer.store.status();
    expect(status).toMatchObject({
      leader: storeStatus.memberId,
      raftTerm: storeStatus.term,
      raftAppliedIndex: storeStatus.appliedIndex,
      isLearner: false,
      errors: [],
    });
    expect(status.dbSizeInUse).toBe(storeStatus.bytesInUse);
    const unhealthy = storeWithMembers([member(1n, "learner")], {
      status: () => ({ ...storeStatus, memberId: 1n, leaderId: 0n }),
      alarms: () => [{ alarm: "NOSPACE", member: 1n }],
    });
    expect(await callHandler(unhealthy, methods.status, {})).toMatchObject({
      errors: ["memberID:1 alarm:NOSPACE ", "etcdserver: no leader"],
      isLearner: true,
    });
  });

  test("alarms are listed and cleared, by kind and member", async () => {
    let active: { alarm: "NOSPACE" | "CORRUPT"; member: bigint }[] = [
      { alarm: "NOSPACE", member: 1n },
      { alarm: "CORRUPT", member: 0n },
    ];
    const store = storeWithMembers([], {
      alarms: () => active,
      clearAlarm: async ({ alarm, member }) => {
        active = active.filter((other) => other.alarm !== alarm || other.member !== member);
      },
    });
    const all = [
      { memberId: 1n, alarm: "NOSPACE" as const },
      { memberId: 0n, alarm: "CORRUPT" as const },
    ];
    expect((await callHandler(store, methods.alarm, {})).alarms).toEqual(all);
    expect((await callHandler(store, methods.alarm, { alarm: "CORRUPT" })).alarms).toEqual(all.slice(1));
    const clear = { action: "DEACTIVATE", memberId: 1n, alarm: "NOSPACE" } as const;
    expect((await callHandler(store, methods.alarm, clear)).alarms).toEqual(all.slice(0, 1));
    expect((await callHandler(store, methods.alarm, { ...clear, memberId: 7n })).alarms).toEqual([]);
    expect(active).toEqual([{ alarm: "CORRUPT", member: 0n }]);
    expect(await errorFrom(callHandler(store, methods.alarm, { ...clear, action: "ACTIVATE" }))).toMatchObject({
      code: grpcCodes.unimplemented,
    });
  });

  test("Hash and HashKV return the store's hash", async () => {
    const storeHash = await etcdServer.store.hashKv(0);
    expect(await callUnary(etcdServer, methods.hashKv, {})).toMatchObject({ hash: storeHash.hash, compactRevision: 0 });
    expect((await callUnary(etcdServer, methods.hash, {})).hash).toBe(storeHash.hash);
    expect(await errorFrom(callUnary(etcdServer, methods.hashKv, { revision: 10_000 }))).toEqual({
      code: grpcCodes.outOfRange,
      text: "etcdserver: mvcc: required revision is a future revision",
    });
    expect((await callUnary(etcdServer, methods.defragment, {})).header?.memberId).toBe(
      etcdServer.store.status().memberId,
    );
  });

  test("a snapshot is the store's backup, padded to a sector and followed by its SHA-256", async () => {
    const stream = new TestStream(etcdServer, methods.snapshot);
    stream.send({});
    stream.halfClose();
    const all = Buffer.concat((await stream.remainingResponses()).map(({ blob }) => blob));
    expect(all.length % 512).toBe(32);
    const backup = all.subarray(0, -32);
    const hash = all.subarray(-32);
    expect(createHash("sha256").update(backup).digest().equals(hash)).toBe(true);
    const pieces: Uint8Array[] = [];
    for await (const piece of etcdServer.store.backup()) pieces.push(piece);
    const expected = Buffer.concat(pieces);
    expect(backup.subarray(0, expected.length).equals(expected)).toBe(true);
    expect(backup.subarray(expected.length).every((byte) => byte === 0)).toBe(true);
    expect(backup.length - expected.length).toBeLessThan(512);
  });

  test("leadership can be moved only to a voter, not to a learner or witness", async () => {
    let newLeaderId = 0n;
    const store = storeWithMembers([member(1n, "voter"), member(2n, "learner"), member(3n, "witness")], {
      moveLeader: async (id) => {
        newLeaderId = id;
      },
    });
    await callHandler(store, methods.moveLeader, { targetId: 1n });
    expect(newLeaderId).toBe(1n);
    for (const targetId of [2n, 3n, 9n]) {
      const failure = await callHandler(store, methods.moveLeader, { targetId }).catch((error: unknown) => error);
      expect(failure).toEqual(new GrpcError(grpcCodes.failedPrecondition, "etcdserver: bad leader transferee"));
    }
    const unresponsiveStore = storeWithMembers([member(1n, "voter")], {
      moveLeader: () => Promise.reject(new StoreError("InvalidArgument", "it does not answer")),
    });
    const timeoutText = "etcdserver: request timed out, leader transfer took too long";
    expect(await errorFrom(callHandler(unresponsiveStore, methods.moveLeader, { targetId: 1n }))).toEqual({
      code: grpcCodes.unknown,
      text: timeoutText,
    });
  });
});

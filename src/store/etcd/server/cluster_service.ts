/** etcd's Cluster and Maintenance services, implemented on a store. */
import { createHash } from "node:crypto";
import { GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import type { Encodable } from "../../../protocols/protobuf/schema.ts";
import { type ClusterStore, etcdScheme, type Member } from "../../cluster.ts";
import { StoreError } from "../../store.ts";
import type * as messages from "../protocol/cluster_messages.ts";
import { type EtcdErrorName, etcdError } from "../protocol/errors.ts";
import { methods } from "../protocol/services.ts";
import { type Handler, type ResponseStream, serverStreamHandler, unaryHandler } from "./handlers.ts";
import { headerOf } from "./header.ts";

/** The etcd version that this server reports. Clients use it to decide which features are available. */
export const etcdVersion = "3.4.31";

export function clusterService(store: ClusterStore): Handler[] {
  const headerAndMembers = () => ({ header: headerOf(store), members: store.members().map(memberOf) });
  return [
    unaryHandler(store, methods.memberList, async ({ linearizable }) => {
      if (linearizable) await store.range({ key: new Uint8Array([0]), countOnly: true });
      return headerAndMembers();
    }),
    unaryHandler(store, methods.memberAdd, () => {
      throw new GrpcError(
        grpcCodes.failedPrecondition,
        "wherry: members are identified by key, not by URL. To add a server, create a token (wherry token create --role server) and start the new server with it (wherry up --server URL --token TOKEN)",
      );
    }),
    unaryHandler(store, methods.memberRemove, async ({ id }) => {
      requireMember(store, id);
      await rethrowInvalidArgumentAs(store.memberRemove(id), "memberNotEnoughStarted");
      return headerAndMembers();
    }),
    unaryHandler(store, methods.memberUpdate, async ({ id, peerUrls }) => {
      requireMember(store, id);
      await store.memberUpdate(id, { peerAddresses: peerUrls.map(peerAddressOf) });
      return headerAndMembers();
    }),
    unaryHandler(store, methods.memberPromote, async ({ id }) => {
      if (requireMember(store, id).role !== "learner") throw etcdError("memberNotLearner");
      await rethrowInvalidArgumentAs(store.memberPromote(id), "learnerNotReady");
      return headerAndMembers();
    }),
    ...maintenanceService(store),
  ];
}

function maintenanceService(store: ClusterStore): Handler[] {
  return [
    unaryHandler(store, methods.status, () => statusOf(store)),
    unaryHandler(store, methods.alarm, ({ action, memberId, alarm }) => handleAlarm(store, action, memberId, alarm)),
    // A no-op, because compaction already frees the space.
    unaryHandler(store, methods.defragment, () => ({ header: headerOf(store) })),
    unaryHandler(store, methods.hash, async () => {
      const { hash, revision } = await store.hashKv(0);
      return { header: headerOf(store, revision), hash };
    }),
    unaryHandler(store, methods.hashKv, async ({ revision: requestedRevision }) => {
      const { hash, revision, compactRevision } = await store.hashKv(requestedRevision);
      return { header: headerOf(store, revision), hash, compactRevision };
    }),
    serverStreamHandler(store, methods.snapshot, (_request, responses) => sendBackup(store, responses)),
    unaryHandler(store, methods.moveLeader, async ({ targetId }) => {
      if (!store.members().some(({ id, role }) => id === targetId && role === "voter"))
        throw etcdError("badLeaderTransferee");
      await rethrowInvalidArgumentAs(store.moveLeader(targetId), "leaderTransferTimeout");
      return { header: headerOf(store) };
    }),
  ];
}

function memberOf({ id, name, peerAddresses, clientUrls, role }: Member): Encodable<typeof messages.memberMessage> {
  return {
    id,
    name,
    peerUrls: peerAddresses.map((address) => `https://${address}`),
    clientUrls: clientUrls
      .filter((url) => url.startsWith(etcdScheme))
      .map((url) => `https:${url.slice(etcdScheme.length)}`),
    isLearner: role === "learner",
  };
}

function peerAddressOf(text: string): string {
  const url = URL.parse(text);
  if (url === null || url.protocol !== "https:" || url.port === "" || url.pathname !== "/")
    throw etcdError("memberBadUrls");
  return url.host;
}

function requireMember(store: ClusterStore, id: bigint): Member {
  const member = store.members().find((member) => member.id === id);
  if (member === undefined) throw etcdError("memberNotFound");
  return member;
}

async function rethrowInvalidArgumentAs(work: Promise<void>, name: EtcdErrorName): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (error instanceof StoreError && error.code === "InvalidArgument") throw etcdError(name, error);
    throw error;
  }
}

function statusOf(store: ClusterStore): Encodable<typeof messages.statusResponse> {
  const status = store.status();
  const errors = store.alarms().map(({ alarm, member }) => `memberID:${member} alarm:${alarm} `);
  if (status.leaderId === 0n) errors.push("etcdserver: no leader");
  return {
    header: headerOf(store),
    version: etcdVersion,
    dbSize: status.bytesOnDisk,
    leader: status.leaderId,
    raftIndex: status.commitIndex,
    raftTerm: status.term,
    raftAppliedIndex: status.appliedIndex,
    errors,
    dbSizeInUse: status.bytesInUse,
    isLearner: store.members().some(({ id, role }) => id === status.memberId && role === "learner"),
  };
}

async function handleAlarm(
  store: ClusterStore,
  action: "GET" | "ACTIVATE" | "DEACTIVATE",
  memberId: bigint,
  kind: "NONE" | "NOSPACE" | "CORRUPT",
): Promise<Encodable<typeof messages.alarmResponse>> {
  const matchingAlarms = () =>
    store
      .alarms()
      .filter(({ alarm }) => kind === "NONE" || alarm === kind)
      .map(({ alarm, member }) => ({ alarm, memberId: member }));
  if (action === "GET") return { header: headerOf(store), alarms: matchingAlarms() };
  if (action === "ACTIVATE")
    throw new GrpcError(
      grpcCodes.unimplemented,
      "wherry: alarms cannot be raised manually. The store raises them when its quota is exceeded or its members' data is inconsistent",
    );
  const active = matchingAlarms().filter((alarm) => alarm.memberId === memberId);
  for (const { alarm } of active) await store.clearAlarm({ alarm, member: memberId });
  return { header: headerOf(store), alarms: active };
}

/** etcdctl expects a snapshot's size to be a multiple of 512 bytes, plus a 32-byte hash. */
const sectorBytes = 512;
const chunkBytes = 64 * 1024;

/**
 * Streams a Wherry backup, then zeros up to the next full sector, then the SHA-256 of all those bytes. The total size
 * is not known in advance, so the responses leave etcd's `remainingBytes` field at 0.
 */
async function sendBackup(
  store: ClusterStore,
  responses: ResponseStream<Encodable<typeof messages.snapshotResponse>>,
): Promise<void> {
  const hash = createHash("sha256");
  let size = 0;
  const send = async (bytes: Uint8Array) => {
    size += bytes.length;
    hash.update(bytes);
    for (let at = 0; at < bytes.length && !responses.signal.aborted; at += chunkBytes)
      await responses.send({ header: headerOf(store), blob: bytes.subarray(at, at + chunkBytes) });
  };
  for await (const bytes of store.backup()) {
    await send(bytes);
    if (responses.signal.aborted) return;
  }
  await send(new Uint8Array((sectorBytes - (size % sectorBytes)) % sectorBytes));
  await responses.send({ header: headerOf(store), blob: hash.digest() });
}

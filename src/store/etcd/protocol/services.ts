/**
 * The methods of etcd v3's rpc.proto (without Auth), v3lock.proto, v3election.proto and grpc.health.v1. The server and
 * the client share this table. `httpPaths` lists a method's paths in the JSON gateway (google.api.http in the .proto
 * files).
 */

import type { Message } from "../../../protocols/protobuf/schema.ts";
import * as cluster from "./cluster_messages.ts";
import * as concurrency from "./concurrency_messages.ts";
import * as kv from "./kv_messages.ts";

export interface Method<Request extends Message = Message, Response extends Message = Message> {
  /** The gRPC path, such as "/etcdserverpb.KV/Range". */
  readonly path: string;
  readonly request: Request;
  readonly response: Response;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  /** The method's paths in the JSON gateway. All use POST. */
  readonly httpPaths: readonly string[];
}

function unary<Request extends Message, Response extends Message>(
  path: string,
  request: Request,
  response: Response,
  ...httpPaths: readonly string[]
): Method<Request, Response> & { readonly requestStream: false; readonly responseStream: false } {
  return { path, request, response, requestStream: false, responseStream: false, httpPaths };
}

function serverStream<Request extends Message, Response extends Message>(
  path: string,
  request: Request,
  response: Response,
  ...httpPaths: readonly string[]
): Method<Request, Response> & { readonly requestStream: false; readonly responseStream: true } {
  return { path, request, response, requestStream: false, responseStream: true, httpPaths };
}

function bidiStream<Request extends Message, Response extends Message>(
  path: string,
  request: Request,
  response: Response,
  ...httpPaths: readonly string[]
): Method<Request, Response> & { readonly requestStream: true; readonly responseStream: true } {
  return { path, request, response, requestStream: true, responseStream: true, httpPaths };
}

export const methods = {
  range: unary("/etcdserverpb.KV/Range", kv.rangeRequest, kv.rangeResponse, "/v3/kv/range"),
  put: unary("/etcdserverpb.KV/Put", kv.putRequest, kv.putResponse, "/v3/kv/put"),
  deleteRange: unary(
    "/etcdserverpb.KV/DeleteRange",
    kv.deleteRangeRequest,
    kv.deleteRangeResponse,
    "/v3/kv/deleterange",
  ),
  txn: unary("/etcdserverpb.KV/Txn", kv.txnRequest, kv.txnResponse, "/v3/kv/txn"),
  compact: unary("/etcdserverpb.KV/Compact", kv.compactionRequest, kv.compactionResponse, "/v3/kv/compaction"),

  watch: bidiStream("/etcdserverpb.Watch/Watch", kv.watchRequest, kv.watchResponse, "/v3/watch"),

  leaseGrant: unary(
    "/etcdserverpb.Lease/LeaseGrant",
    cluster.leaseGrantRequest,
    cluster.leaseGrantResponse,
    "/v3/lease/grant",
  ),
  leaseRevoke: unary(
    "/etcdserverpb.Lease/LeaseRevoke",
    cluster.leaseRevokeRequest,
    cluster.leaseRevokeResponse,
    "/v3/lease/revoke",
    "/v3/kv/lease/revoke",
  ),
  leaseKeepAlive: bidiStream(
    "/etcdserverpb.Lease/LeaseKeepAlive",
    cluster.leaseKeepAliveRequest,
    cluster.leaseKeepAliveResponse,
    "/v3/lease/keepalive",
  ),
  leaseTimeToLive: unary(
    "/etcdserverpb.Lease/LeaseTimeToLive",
    cluster.leaseTimeToLiveRequest,
    cluster.leaseTimeToLiveResponse,
    "/v3/lease/timetolive",
    "/v3/kv/lease/timetolive",
  ),
  leaseLeases: unary(
    "/etcdserverpb.Lease/LeaseLeases",
    cluster.leaseLeasesRequest,
    cluster.leaseLeasesResponse,
    "/v3/lease/leases",
    "/v3/kv/lease/leases",
  ),

  memberAdd: unary(
    "/etcdserverpb.Cluster/MemberAdd",
    cluster.memberAddRequest,
    cluster.memberAddResponse,
    "/v3/cluster/member/add",
  ),
  memberRemove: unary(
    "/etcdserverpb.Cluster/MemberRemove",
    cluster.memberRemoveRequest,
    cluster.memberRemoveResponse,
    "/v3/cluster/member/remove",
  ),
  memberUpdate: unary(
    "/etcdserverpb.Cluster/MemberUpdate",
    cluster.memberUpdateRequest,
    cluster.memberUpdateResponse,
    "/v3/cluster/member/update",
  ),
  memberList: unary(
    "/etcdserverpb.Cluster/MemberList",
    cluster.memberListRequest,
    cluster.memberListResponse,
    "/v3/cluster/member/list",
  ),
  memberPromote: unary(
    "/etcdserverpb.Cluster/MemberPromote",
    cluster.memberPromoteRequest,
    cluster.memberPromoteResponse,
    "/v3/cluster/member/promote",
  ),

  alarm: unary("/etcdserverpb.Maintenance/Alarm", cluster.alarmRequest, cluster.alarmResponse, "/v3/maintenance/alarm"),
  status: unary(
    "/etcdserverpb.Maintenance/Status",
    cluster.statusRequest,
    cluster.statusResponse,
    "/v3/maintenance/status",
  ),
  defragment: unary(
    "/etcdserverpb.Maintenance/Defragment",
    cluster.defragmentRequest,
    cluster.defragmentResponse,
    "/v3/maintenance/defragment",
  ),
  // The .proto file gives Hash and HashKV the same HTTP path. The gateway serves HashKV there.
  hash: unary("/etcdserverpb.Maintenance/Hash", cluster.hashRequest, cluster.hashResponse),
  hashKv: unary(
    "/etcdserverpb.Maintenance/HashKV",
    cluster.hashKvRequest,
    cluster.hashKvResponse,
    "/v3/maintenance/hash",
  ),
  snapshot: serverStream(
    "/etcdserverpb.Maintenance/Snapshot",
    cluster.snapshotRequest,
    cluster.snapshotResponse,
    "/v3/maintenance/snapshot",
  ),
  moveLeader: unary(
    "/etcdserverpb.Maintenance/MoveLeader",
    cluster.moveLeaderRequest,
    cluster.moveLeaderResponse,
    "/v3/maintenance/transfer-leadership",
  ),

  lock: unary("/v3lockpb.Lock/Lock", concurrency.lockRequest, concurrency.lockResponse, "/v3/lock/lock"),
  unlock: unary("/v3lockpb.Lock/Unlock", concurrency.unlockRequest, concurrency.unlockResponse, "/v3/lock/unlock"),

  campaign: unary(
    "/v3electionpb.Election/Campaign",
    concurrency.campaignRequest,
    concurrency.campaignResponse,
    "/v3/election/campaign",
  ),
  proclaim: unary(
    "/v3electionpb.Election/Proclaim",
    concurrency.proclaimRequest,
    concurrency.proclaimResponse,
    "/v3/election/proclaim",
  ),
  leader: unary(
    "/v3electionpb.Election/Leader",
    concurrency.leaderRequest,
    concurrency.leaderResponse,
    "/v3/election/leader",
  ),
  observe: serverStream(
    "/v3electionpb.Election/Observe",
    concurrency.leaderRequest,
    concurrency.leaderResponse,
    "/v3/election/observe",
  ),
  resign: unary(
    "/v3electionpb.Election/Resign",
    concurrency.resignRequest,
    concurrency.resignResponse,
    "/v3/election/resign",
  ),

  healthCheck: unary("/grpc.health.v1.Health/Check", concurrency.healthCheckRequest, concurrency.healthCheckResponse),
  healthWatch: serverStream(
    "/grpc.health.v1.Health/Watch",
    concurrency.healthCheckRequest,
    concurrency.healthCheckResponse,
  ),
} as const;

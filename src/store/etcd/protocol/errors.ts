/**
 * etcd's errors (etcd-io/etcd, release-3.4, rpctypes/error.go). Clients compare both codes and texts, so they must
 * match exactly.
 */

import { type GrpcCode, GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import { MalformedMessage } from "../../../protocols/protobuf/wire.ts";
import { StoreError } from "../../store.ts";

const etcdErrors = {
  emptyKey: [grpcCodes.invalidArgument, "etcdserver: key is not provided"],
  keyNotFound: [grpcCodes.invalidArgument, "etcdserver: key not found"],
  valueProvided: [grpcCodes.invalidArgument, "etcdserver: value is provided"],
  leaseProvided: [grpcCodes.invalidArgument, "etcdserver: lease is provided"],
  tooManyOperations: [grpcCodes.invalidArgument, "etcdserver: too many operations in txn request"],
  duplicateKey: [grpcCodes.invalidArgument, "etcdserver: duplicate key given in txn request"],
  compacted: [grpcCodes.outOfRange, "etcdserver: mvcc: required revision has been compacted"],
  futureRevision: [grpcCodes.outOfRange, "etcdserver: mvcc: required revision is a future revision"],
  noSpace: [grpcCodes.resourceExhausted, "etcdserver: mvcc: database space exceeded"],
  requestTooLarge: [grpcCodes.invalidArgument, "etcdserver: request is too large"],
  tooManyRequests: [grpcCodes.resourceExhausted, "etcdserver: too many requests"],

  leaseNotFound: [grpcCodes.notFound, "etcdserver: requested lease not found"],
  leaseExists: [grpcCodes.failedPrecondition, "etcdserver: lease already exists"],
  leaseTtlTooLarge: [grpcCodes.outOfRange, "etcdserver: too large lease TTL"],

  memberNotEnoughStarted: [
    grpcCodes.failedPrecondition,
    "etcdserver: re-configuration failed due to not enough started members",
  ],
  memberBadUrls: [grpcCodes.invalidArgument, "etcdserver: given member URLs are invalid"],
  memberNotFound: [grpcCodes.notFound, "etcdserver: member not found"],
  memberNotLearner: [grpcCodes.failedPrecondition, "etcdserver: can only promote a learner member"],
  learnerNotReady: [
    grpcCodes.failedPrecondition,
    "etcdserver: can only promote a learner member which is in sync with leader",
  ],
  leaderTransferTimeout: [grpcCodes.unknown, "etcdserver: request timed out, leader transfer took too long"],
  badLeaderTransferee: [grpcCodes.failedPrecondition, "etcdserver: bad leader transferee"],

  noLeader: [grpcCodes.unavailable, "etcdserver: no leader"],
  stopped: [grpcCodes.unavailable, "etcdserver: server stopped"],
  timeout: [grpcCodes.unavailable, "etcdserver: request timed out"],
  corrupt: [grpcCodes.dataLoss, "etcdserver: corrupt cluster"],
} as const satisfies Readonly<Record<string, readonly [GrpcCode, string]>>;

export type EtcdErrorName = keyof typeof etcdErrors;

export function etcdError(name: EtcdErrorName, cause?: unknown): GrpcError {
  const [code, text] = etcdErrors[name];
  return new GrpcError(code, text, cause === undefined ? undefined : { cause });
}

/**
 * Converts `error` to the gRPC error that etcd would return. `hasLeader` reports whether this member knows a leader.
 */
export function toEtcdError(error: unknown, hasLeader: () => boolean): GrpcError {
  if (error instanceof GrpcError) return error;
  if (error instanceof MalformedMessage)
    return new GrpcError(grpcCodes.internal, `grpc: error unmarshalling request: ${error.message}`, { cause: error });
  if (error instanceof StoreError) return fromStoreError(error, hasLeader);
  const text = error instanceof Error ? error.message : String(error);
  return new GrpcError(grpcCodes.unknown, text, { cause: error });
}

function fromStoreError(error: StoreError, hasLeader: () => boolean): GrpcError {
  switch (error.code) {
    case "Compacted":
      return etcdError("compacted", error);
    case "FutureRevision":
      return etcdError("futureRevision", error);
    case "NoSpace":
      return etcdError("noSpace", error);
    case "LeaseNotFound":
      return etcdError("leaseNotFound", error);
    case "LeaseExists":
      return etcdError("leaseExists", error);
    case "KeyNotFound":
      return etcdError("keyNotFound", error);
    case "DuplicateKey":
      return etcdError("duplicateKey", error);
    case "TooLarge":
      return etcdError("requestTooLarge", error);
    case "Corrupt":
      return etcdError("corrupt", error);
    case "Unavailable":
      return etcdError(hasLeader() ? "timeout" : "noLeader", error);
    case "InvalidArgument":
      return new GrpcError(grpcCodes.invalidArgument, error.message, { cause: error });
  }
}

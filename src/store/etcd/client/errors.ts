import { GrpcCallError, type GrpcCode, GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import { StoreError, type StoreErrorCode } from "../../store.ts";

/** The classification of a failed call. */
export interface CallFailure {
  readonly error: StoreError;
  /**
   * Whether to retry:
   * - "always": the server certainly did not apply the request.
   * - "reads": the outcome is unknown, so only read-only or idempotent requests may be retried.
   * - "never": the result would be the same.
   */
  readonly retry: "always" | "reads" | "never";
  /** The call timed out. */
  readonly isTimeout: boolean;
  /** The member has lost quorum or is shutting down. */
  readonly isMemberUnavailable: boolean;
}

/** Errors that the gRPC code alone does not identify, matched by etcd's text (api/v3rpc/rpctypes). */
const errorsByText: readonly (readonly [GrpcCode, string, StoreErrorCode])[] = [
  [grpcCodes.outOfRange, "required revision has been compacted", "Compacted"],
  [grpcCodes.outOfRange, "required revision is a future revision", "FutureRevision"],
  [grpcCodes.outOfRange, "too large lease TTL", "InvalidArgument"],
  [grpcCodes.resourceExhausted, "database space exceeded", "NoSpace"],
  [grpcCodes.resourceExhausted, "message larger than max", "TooLarge"],
  // Wherry's own etcd server reports an oversized message as "A message has N bytes, but only M are allowed"
  // (grpc/message_reader.ts).
  [grpcCodes.resourceExhausted, "are allowed", "TooLarge"],
  [grpcCodes.invalidArgument, "request is too large", "TooLarge"],
  [grpcCodes.invalidArgument, "key not found", "KeyNotFound"],
  [grpcCodes.invalidArgument, "duplicate key", "DuplicateKey"],
  [grpcCodes.notFound, "requested lease not found", "LeaseNotFound"],
  [grpcCodes.failedPrecondition, "lease already exists", "LeaseExists"],
];

/**
 * The texts of errors that etcd returns before it proposes a request to Raft, so the request was certainly not applied.
 * "no leader" is not listed, because the previous leader may have applied the request.
 */
const notProposedTexts = ["too many requests", "not leader", "not capable"];

const unavailableText = /no leader|request timed out|server stopped|leader changed/;

export function isMemberUnavailableError(error: unknown): boolean {
  return error instanceof GrpcError && error.code === grpcCodes.unavailable && unavailableText.test(error.message);
}

export function isTooLarge(error: GrpcError): boolean {
  return errorsByText.some(
    ([code, text, mappedCode]) => mappedCode === "TooLarge" && code === error.code && error.message.includes(text),
  );
}

export function classifyFailure(error: unknown, operation: string): CallFailure {
  if (!(error instanceof GrpcError))
    return {
      error: new StoreError("Unavailable", `Cannot ${operation}`, { cause: error }),
      retry: "never",
      isTimeout: false,
      isMemberUnavailable: false,
    };
  const { code, message } = error;
  const fail = (storeCode: StoreErrorCode, retry: CallFailure["retry"]): CallFailure => ({
    // Use `error.cause` instead of `error`, because the new message already includes the text of `error`.
    error: new StoreError(storeCode, `Cannot ${operation}: ${message}`, { cause: error.cause }),
    retry,
    isTimeout: code === grpcCodes.deadlineExceeded,
    isMemberUnavailable: isMemberUnavailableError(error),
  });
  const match = errorsByText.find(([expectedCode, text]) => expectedCode === code && message.includes(text));
  if (match !== undefined) return fail(match[2], "never");
  switch (code) {
    case grpcCodes.invalidArgument:
    case grpcCodes.permissionDenied:
    case grpcCodes.unauthenticated:
    case grpcCodes.unimplemented:
      return fail("InvalidArgument", "never");
    case grpcCodes.dataLoss:
      return fail("Corrupt", "never");
  }
  const wasNotSent = error instanceof GrpcCallError && !error.sent;
  if (wasNotSent || notProposedTexts.some((text) => message.includes(text))) return fail("Unavailable", "always");
  return fail("Unavailable", "reads");
}

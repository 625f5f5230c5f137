import { GrpcCallError, type GrpcCode, GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import { StoreError, type StoreErrorCode } from "../../store.ts";

/** What a failed call means to the one who made it. */
export interface CallFailure {
  readonly error: StoreError;
  /**
   * Whether to try it again: "always" when the server has surely not carried it out, "reads" when nobody knows, so that only what
   * changes nothing may be repeated, "never" when the answer would be the same.
   */
  readonly again: "always" | "reads" | "never";
  /** There was no answer in time. */
  readonly isLate: boolean;
  /** The member has lost the others, or is about to end. */
  readonly isUnreachable: boolean;
}

/** etcd's own texts (api/v3rpc/rpctypes), of errors that a code alone does not tell apart. */
const byText: readonly (readonly [GrpcCode, string, StoreErrorCode])[] = [
  [grpcCodes.outOfRange, "required revision has been compacted", "Compacted"],
  [grpcCodes.outOfRange, "required revision is a future revision", "FutureRevision"],
  [grpcCodes.outOfRange, "too large lease TTL", "InvalidArgument"],
  [grpcCodes.resourceExhausted, "database space exceeded", "NoSpace"],
  [grpcCodes.resourceExhausted, "message larger than max", "TooLarge"],
  // Where it is Wherry that serves etcd's API (grpc/message_reader.ts).
  [grpcCodes.resourceExhausted, "are allowed", "TooLarge"],
  [grpcCodes.invalidArgument, "request is too large", "TooLarge"],
  [grpcCodes.invalidArgument, "key not found", "KeyNotFound"],
  [grpcCodes.invalidArgument, "duplicate key", "DuplicateKey"],
  [grpcCodes.notFound, "requested lease not found", "LeaseNotFound"],
  [grpcCodes.failedPrecondition, "lease already exists", "LeaseExists"],
];

/** Refused before it was put forward. "no leader" is not among them: a leader that was lost may have carried it out. */
const notProposed = ["too many requests", "not leader", "not capable"];

const away = /no leader|request timed out|server stopped|leader changed/;

export function isUnavailable(error: unknown): boolean {
  return error instanceof GrpcError && error.code === grpcCodes.unavailable && away.test(error.message);
}

export function isTooLarge(error: GrpcError): boolean {
  return byText.some(([code, text, is]) => is === "TooLarge" && code === error.code && error.message.includes(text));
}

export function failureOf(error: unknown, what: string): CallFailure {
  if (!(error instanceof GrpcError))
    return {
      error: new StoreError("Unavailable", `Cannot ${what}`, { cause: error }),
      again: "never",
      isLate: false,
      isUnreachable: false,
    };
  const { code, message } = error;
  const fail = (storeCode: StoreErrorCode, again: CallFailure["again"]): CallFailure => ({
    // All that the cause has to say is in the message: it would be said twice.
    error: new StoreError(storeCode, `Cannot ${what}: ${message}`, { cause: error.cause }),
    again,
    isLate: code === grpcCodes.deadlineExceeded,
    isUnreachable: isUnavailable(error),
  });
  const known = byText.find(([wanted, text]) => wanted === code && message.includes(text));
  if (known !== undefined) return fail(known[2], "never");
  switch (code) {
    case grpcCodes.invalidArgument:
    case grpcCodes.permissionDenied:
    case grpcCodes.unauthenticated:
    case grpcCodes.unimplemented:
      return fail("InvalidArgument", "never");
    case grpcCodes.dataLoss:
      return fail("Corrupt", "never");
  }
  const unseen = error instanceof GrpcCallError && !error.sent;
  if (unseen || notProposed.some((text) => message.includes(text))) return fail("Unavailable", "always");
  return fail("Unavailable", "reads");
}

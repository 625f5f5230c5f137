import { expect, test } from "bun:test";
import { grpcCodes } from "./grpc.ts";
import { grpcCodeOfRstStream, parseGrpcCode } from "./status.ts";

test("maps grpc-status values and RST_STREAM errors to gRPC status codes", () => {
  expect(["0", "5", "16", "17", "-1", "", "1e1", "99"].map(parseGrpcCode)).toEqual([0, 5, 16, 2, 2, 2, 2, 2]);
  expect([0, 7, 8, 11, 12, 999].map(grpcCodeOfRstStream)).toEqual([
    grpcCodes.internal,
    grpcCodes.unavailable,
    grpcCodes.cancelled,
    grpcCodes.resourceExhausted,
    grpcCodes.permissionDenied,
    grpcCodes.internal,
  ]);
});

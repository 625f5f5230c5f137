import { errorCode } from "../http2/frames.ts";
import { encodeHeaders } from "../http2/hpack.ts";
import { type GrpcCode, type GrpcError, grpcCodes } from "./grpc.ts";
import { encodeMessage } from "./status_message.ts";

/** Encodes and decodes a call's status (PROTOCOL-HTTP2.md, "Responses" and "Errors"). */

export const contentType = "application/grpc";

export const responseHeaders = encodeHeaders([
  [":status", "200"],
  ["content-type", contentType],
]);
export const okTrailers = encodeHeaders([["grpc-status", "0"]]);

function statusHeaders({ code, message }: GrpcError): [string, string][] {
  const headers: [string, string][] = [["grpc-status", String(code)]];
  if (message !== "") headers.push(["grpc-message", encodeMessage(message)]);
  return headers;
}

export function errorTrailers(error: GrpcError): Uint8Array {
  return encodeHeaders(statusHeaders(error));
}

/** A "Trailers-Only" response, which has a status and no messages. */
export function trailersOnlyResponse(error: GrpcError): Uint8Array {
  return encodeHeaders([[":status", "200"], ["content-type", contentType], ...statusHeaders(error)]);
}

/** The response to a request that is not gRPC. */
export function httpErrorResponse(status: number): Uint8Array {
  return encodeHeaders([
    [":status", String(status)],
    ["content-length", "0"],
  ]);
}

const codes: readonly GrpcCode[] = Object.values(grpcCodes);

export function parseGrpcCode(text: string): GrpcCode {
  return (/^\d{1,2}$/.test(text) ? codes[Number(text)] : undefined) ?? grpcCodes.unknown;
}

/** Returns the gRPC code for an HTTP response that has no grpc-status (grpc/doc/http-grpc-status-mapping.md). */
export function codeOfHttpStatus(status: string): GrpcCode {
  if (status === "400") return grpcCodes.internal;
  if (status === "401") return grpcCodes.unauthenticated;
  if (status === "403") return grpcCodes.permissionDenied;
  if (status === "404") return grpcCodes.unimplemented;
  if (status === "429" || status === "502" || status === "503" || status === "504") return grpcCodes.unavailable;
  return grpcCodes.unknown;
}

/** Returns the gRPC code for an RST_STREAM error code (PROTOCOL-HTTP2.md, "HTTP2 Transport Mapping"). */
export function grpcCodeOfRstStream(code: number): GrpcCode {
  if (code === errorCode.refusedStream) return grpcCodes.unavailable;
  if (code === errorCode.cancel) return grpcCodes.cancelled;
  if (code === errorCode.enhanceYourCalm) return grpcCodes.resourceExhausted;
  if (code === errorCode.inadequateSecurity) return grpcCodes.permissionDenied;
  return grpcCodes.internal;
}

import { connect, type IncomingHttpHeaders } from "node:http2";
import { decodeMessage } from "../../../protocols/grpc/status_message.ts";
import { describeDialError } from "./pod_dialer.ts";

interface GrpcResponse {
  readonly code: number;
  readonly message: string;
  readonly body: Uint8Array;
}

/** The status code for a response that is not gRPC. */
const unknownCode = 2;
const resourceExhaustedCode = 8;
/** The maximum response size. The server runs in a pod and is not trusted to limit its response. */
const maxResponseBytes = 64 * 1024;

/**
 * Makes one unary gRPC call without TLS. Throws if the connection fails, or if `signal` is aborted before the response
 * is complete.
 */
export function callGrpc(
  address: string,
  port: number,
  method: string,
  body: Uint8Array,
  signal: AbortSignal,
): Promise<GrpcResponse> {
  const host = address.includes(":") ? `[${address}]` : address;
  return new Promise((resolve, reject) => {
    const session = connect(`http://${host}:${port}`);
    const cleanUp = () => {
      signal.removeEventListener("abort", onAbort);
      session.destroy();
    };
    const fail = (cause: Error) => {
      cleanUp();
      reject(new Error(`dial tcp ${host}:${port}: ${describeDialError(cause)}`, { cause }));
    };
    const onAbort = () => fail(new Error("i/o timeout"));
    if (signal.aborted) return onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    // Keep this listener even after cleanup: a destroyed session may still emit an error, and an unhandled error would
    // crash the process.
    session.on("error", fail);

    const stream = session.request({
      ":method": "POST",
      ":path": method,
      "content-type": "application/grpc",
      "user-agent": "kube-probe/1.37",
      te: "trailers",
    });
    const chunks: Buffer[] = [];
    let length = 0;
    // Merge headers and trailers, because a call that fails immediately has its status in the headers.
    const metadata: IncomingHttpHeaders = {};
    stream.on("response", (headers) => Object.assign(metadata, headers));
    stream.on("trailers", (trailers) => Object.assign(metadata, trailers));
    stream.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      length += chunk.length;
      if (length <= maxResponseBytes) return;
      cleanUp();
      resolve({
        code: resourceExhaustedCode,
        message: `the response is longer than ${maxResponseBytes} bytes`,
        body: new Uint8Array(),
      });
    });
    stream.on("error", fail);
    stream.once("close", () => {
      cleanUp();
      const status = metadata["grpc-status"];
      const message = decodeMessage(String(metadata["grpc-message"] ?? ""));
      resolve(
        status === undefined
          ? {
              code: unknownCode,
              message: `unexpected HTTP status ${metadata[":status"] ?? "none"}`,
              body: new Uint8Array(),
            }
          : { code: Number(status), message, body: firstMessage(Buffer.concat(chunks)) },
      );
    });
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(body.length, 1);
    stream.end(Buffer.concat([prefix, body]));
  });
}

/**
 * Extracts the first gRPC message. Each message has a 5-byte prefix: a compression flag (compression is never
 * requested) and the length.
 */
function firstMessage(bytes: Buffer): Uint8Array {
  return bytes.length < 5 ? new Uint8Array() : new Uint8Array(bytes.subarray(5, 5 + bytes.readUInt32BE(1)));
}

/** Makes unary gRPC calls to CSI drivers and device plugins. Error messages match the Kubernetes kubelet's. */
import { type GrpcChannel, type GrpcCode, GrpcError, grpcCodes } from "../../protocols/grpc/grpc.ts";
import type { Message } from "../../protocols/protobuf/schema.ts";

export interface RpcMethod<Input, Output> {
  readonly path: string;
  readonly request: Message<unknown, Input>;
  readonly response: Message<Output, never>;
}

/** The names of the status codes in grpc-go. */
const codeNames = new Map<GrpcCode, string>(
  Object.entries(grpcCodes).map(([name, code]) => [
    code,
    code === grpcCodes.ok
      ? "OK"
      : name === "cancelled"
        ? "Canceled"
        : `${name.charAt(0).toUpperCase()}${name.slice(1)}`,
  ]),
);

/** A failed or timed-out call, for example "rpc error: code = Internal desc = the disk is gone". */
export class DriverError extends Error {
  override readonly name = "DriverError";
  readonly code: GrpcCode;

  constructor({ code, message }: GrpcError) {
    super(`rpc error: code = ${codeNames.get(code) ?? code} desc = ${message}`);
    this.code = code;
  }
}

/** Calls a unary gRPC method. Throws DriverError if the call fails or times out. */
export async function callPlugin<Input, Output>(
  channel: GrpcChannel,
  { path, request, response }: RpcMethod<Input, Output>,
  input: Input,
  timeoutMs: number,
): Promise<Output> {
  try {
    return response.decode(await channel.unary(path, request.encode(input), { timeoutMs }));
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    if (error.code !== grpcCodes.deadlineExceeded) throw new DriverError(error);
    throw new DriverError(new GrpcError(error.code, "context deadline exceeded"));
  }
}

import { realClock } from "../../src/env/real/clock.ts";
import { openChannel } from "../../src/protocols/grpc/channel.ts";
import type { GrpcChannel } from "../../src/protocols/grpc/grpc.ts";
import { methods } from "../../src/store/etcd/protocol/services.ts";
import { silentLog } from "../../src/store/log.test_support.ts";
import type { Target } from "./load.ts";

export interface EndpointOptions {
  /** The clients are spread over these endpoints. */
  readonly endpoints: readonly string[];
  readonly tls: { readonly authority: string; readonly certificate: string; readonly key: string };
}

/** The benchmark fails if an operation takes longer than this. */
const timeoutMs = 20_000;
const options = { timeoutMs };

export function openBenchChannel(endpoints: readonly string[], tls: EndpointOptions["tls"]): GrpcChannel {
  return openChannel({ endpoints, tls, log: silentLog, clock: realClock });
}

/** A target that uses gRPC, through the client that Wherry uses for an external etcd. */
export async function grpcTarget({ endpoints, tls }: EndpointOptions, connections: number): Promise<Target> {
  const channels = Array.from({ length: connections }, (_, at) =>
    openBenchChannel([endpoints[at % endpoints.length] ?? ""], tls),
  );
  const target = new ChannelTarget(channels);
  // Channels connect lazily, so send one request on each before the measurement starts.
  const hello = methods.range.request.encode({ key: new Uint8Array([1]) });
  try {
    await Promise.all(channels.map((channel) => channel.unary(methods.range.path, hello, { timeoutMs })));
  } catch (error) {
    target.close();
    throw error;
  }
  return target;
}

class ChannelTarget implements Target {
  readonly #channels: readonly GrpcChannel[];

  constructor(channels: readonly GrpcChannel[]) {
    this.#channels = channels;
  }

  #channel(client: number): GrpcChannel {
    const channel = this.#channels[client % this.#channels.length];
    if (channel === undefined) throw new Error("the target has no connections");
    return channel;
  }

  async put(client: number, key: Uint8Array, value: Uint8Array): Promise<void> {
    await this.#channel(client).unary(methods.put.path, methods.put.request.encode({ key, value }), options);
  }

  async get(client: number, key: Uint8Array): Promise<void> {
    const response = await this.#channel(client).unary(
      methods.range.path,
      methods.range.request.encode({ key }),
      options,
    );
    if (response.length < 512) throw new Error(`a get returned only ${response.length} bytes`);
  }

  async range(client: number, key: Uint8Array, end: Uint8Array): Promise<void> {
    const request = methods.range.request.encode({ key, rangeEnd: end });
    const response = await this.#channel(client).unary(methods.range.path, request, options);
    if (response.length < 50_000) throw new Error(`a range of 100 keys returned only ${response.length} bytes`);
  }

  async update(client: number, key: Uint8Array, value: Uint8Array, revision: number): Promise<number> {
    const request = methods.txn.request.encode({
      compare: [{ result: "EQUAL", target: "MOD", key, modRevision: revision }],
      success: [{ requestPut: { key, value } }],
      failure: [{ requestRange: { key } }],
    });
    const response = methods.txn.response.decode(await this.#channel(client).unary(methods.txn.path, request, options));
    if (response.succeeded) return response.header?.revision ?? 0;
    return -(response.responses[0]?.responseRange?.kvs[0]?.modRevision ?? 0);
  }

  watch(client: number, key: Uint8Array, rangeEnd: Uint8Array, event: (value: Uint8Array) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const stream = this.#channel(client).stream(methods.watch.path, {
        message: (bytes) => {
          const { created, canceled, cancelReason, events } = methods.watch.response.decode(bytes);
          if (created) resolve();
          if (canceled) reject(new Error(`a watch was cancelled: ${cancelReason}`));
          for (const { kv } of events) if (kv !== undefined) event(kv.value);
        },
        ended: (error) => reject(error ?? new Error("a watch closed unexpectedly")),
      });
      stream.send(methods.watch.request.encode({ createRequest: { key, rangeEnd } }));
    });
  }

  close(): void {
    for (const channel of this.#channels) channel.close();
  }
}

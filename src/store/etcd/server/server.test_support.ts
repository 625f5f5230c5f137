/** A single-member store behind the etcd server, and a client that is connected to it without TLS. */

import { realClock } from "../../../env/real/clock.ts";
import { openChannel } from "../../../protocols/grpc/channel.ts";
import type { ClientStream, GrpcChannel, GrpcError, GrpcServer } from "../../../protocols/grpc/grpc.ts";
import type { Message } from "../../../protocols/protobuf/schema.ts";
import { SimulatedDisk } from "../../../sim/devices/disk.ts";
import { SeededRandom } from "../../../sim/random.ts";
import type { ClusterStore } from "../../cluster.ts";
import { type EmbeddedStoreOptions, openEmbeddedStore } from "../../embedded_store.ts";
import { silentLog } from "../../log.test_support.ts";
import type { Method } from "../protocol/services.ts";
import { startEtcdServer } from "./server.ts";

export const bytes = (text: string) => new TextEncoder().encode(text);
export const text = (value: Uint8Array | undefined) =>
  value === undefined ? undefined : new TextDecoder().decode(value);

export interface ServerUnderTest {
  readonly store: ClusterStore;
  readonly server: GrpcServer;
  readonly channel: GrpcChannel;
  close(): Promise<void>;
}

export async function serverUnderTest(options: Partial<EmbeddedStoreOptions> = {}): Promise<ServerUnderTest> {
  const random = new SeededRandom(1);
  const disk = new SimulatedDisk({ random });
  const store = await openEmbeddedStore({
    disk,
    clock: realClock,
    random,
    log: silentLog,
    directory: "/data",
    compaction: "off",
    ...options,
  });
  return startServerForStore(store);
}

export async function startServerForStore(store: ClusterStore): Promise<ServerUnderTest> {
  const common = { clock: realClock, log: silentLog };
  const server = await startEtcdServer({ store, listen: { address: "127.0.0.1", port: 0 }, tls: undefined, ...common });
  const channel = openChannel({ endpoints: [`http://127.0.0.1:${server.port}`], ...common });
  const close = async () => {
    channel.close();
    await server.close(0);
    await store.close();
  };
  return { store, server, channel, close };
}

/** Calls a unary method. */
export async function callUnary<Request, Response>(
  { channel }: Pick<ServerUnderTest, "channel">,
  method: Method<Message<unknown, Request>, Message<Response, never>>,
  request: Request,
): Promise<Response> {
  return method.response.decode(await channel.unary(method.path, method.request.encode(request)));
}

/** A client stream whose responses are read one at a time. */
export class TestStream<Request, Response> {
  readonly #method: Method<Message<unknown, Request>, Message<Response, never>>;
  readonly #stream: ClientStream;
  readonly #responses: Response[] = [];
  #wake: () => void = () => undefined;
  /** How the stream ended, or undefined while it is open. */
  endResult: { readonly error: GrpcError | undefined } | undefined;

  constructor(
    { channel }: Pick<ServerUnderTest, "channel">,
    method: Method<Message<unknown, Request>, Message<Response, never>>,
  ) {
    this.#method = method;
    this.#stream = channel.stream(method.path, {
      message: (message) => {
        this.#responses.push(method.response.decode(message.slice()));
        this.#wake();
      },
      ended: (error) => {
        this.endResult = { error };
        this.#wake();
      },
    });
  }

  send(request: Request): void {
    this.#stream.send(this.#method.request.encode(request));
  }

  halfClose(): void {
    this.#stream.halfClose();
  }

  cancel(): void {
    this.#stream.cancel();
  }

  /** Returns the next response. Throws if the stream ends first. */
  async next(): Promise<Response> {
    while (true) {
      const response = this.#responses.shift();
      if (response !== undefined) return response;
      if (this.endResult !== undefined) throw this.endResult.error ?? new Error("The stream has ended");
      await this.#nextEvent();
    }
  }

  /** Returns all remaining responses. Throws if the stream ends with an error. */
  async remainingResponses(): Promise<Response[]> {
    while (this.endResult === undefined) await this.#nextEvent();
    if (this.endResult.error !== undefined) throw this.endResult.error;
    return this.#responses.splice(0);
  }

  #nextEvent(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}

/** The code and text of a call's error, or undefined if it succeeds. */
export async function errorFrom(work: Promise<unknown>): Promise<{ code: number; text: string } | undefined> {
  try {
    await work;
    return undefined;
  } catch (error) {
    if (!(error instanceof Error) || !("code" in error) || typeof error.code !== "number") throw error;
    return { code: error.code, text: error.message };
  }
}

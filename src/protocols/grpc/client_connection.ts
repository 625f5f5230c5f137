import type { Timer } from "../../env/clock.ts";
import { type HeaderList, Http2Connection, type Http2ConnectionOwner, type StreamOwner } from "../http2/connection.ts";
import { errorCode } from "../http2/frames.ts";
import { encodeHeaders } from "../http2/hpack.ts";
import { afterTick } from "../http2/socket_duplex.ts";
import type { OpenChannelOptions } from "./grpc.ts";
import type { Endpoint } from "./sockets.ts";
import { contentType } from "./status.ts";
import { formatTimeout } from "./timeouts.ts";

const defaultKeepAliveMs = 10_000;
const streamWindowBytes = 4 << 20;
const connectionWindowBytes = 16 << 20;
/** The maximum number of encoded request header blocks to cache per connection. */
const maxCachedHeaderBlocks = 256;

/** The channel that a connection belongs to. */
export interface ConnectionOwner {
  readonly options: OpenChannelOptions;
  /** Called when a connection may have capacity for more streams, or has stopped accepting streams. */
  onCapacityChanged(connection: ClientConnection): void;
  onConnectionClosed(connection: ClientConnection): void;
}

/** An HTTP/2 connection to one endpoint, with the header caches and keepalive timer that its calls share. */
export class ClientConnection implements Http2ConnectionOwner {
  readonly http2: Http2Connection;
  readonly channel: ConnectionOwner;
  /**
   * The last response headers that passed validation. The HTTP/2 layer reuses the same array for repeated headers, so a
   * call can compare by identity and skip validation.
   */
  lastValidHeaders: HeaderList | undefined;
  /**
   * The last trailers with status OK. As with `lastValidHeaders`, a call that receives the same array can skip
   * validation.
   */
  lastOkTrailers: HeaderList | undefined;
  readonly #endpoint: Endpoint;
  /**
   * `onReady` is called when the server's first SETTINGS frame arrives. `onConnectFailed` is called if the connection
   * closes before that.
   */
  readonly #callbacks: { onReady(): void; onConnectFailed(reason: string): void };
  readonly #headerBlocks = new Map<string, Uint8Array>();
  #hasReceivedSettings = false;
  #keepAliveTimer: Timer | undefined;
  #silentTicks = 0;

  constructor(
    channel: ConnectionOwner,
    transport: ConstructorParameters<typeof Http2Connection>[0],
    endpoint: Endpoint,
    callbacks: { onReady(): void; onConnectFailed(reason: string): void },
  ) {
    this.channel = channel;
    this.#endpoint = endpoint;
    this.#callbacks = callbacks;
    const { clock } = channel.options;
    this.http2 = new Http2Connection(
      transport,
      {
        role: "client",
        defer: afterTick,
        monotonicMs: () => clock.monotonicMs(),
        streamWindowBytes,
        connectionWindowBytes,
      },
      this,
    );
  }

  end(reason: string): void {
    this.http2.end(errorCode.noError, reason);
  }

  onStreamOpened(): StreamOwner {
    throw new Error("A server opened a stream");
  }

  onCapacityChanged(): void {
    if (!this.#hasReceivedSettings) {
      if (!this.http2.hasPeerSettings) return;
      this.#hasReceivedSettings = true;
      this.#callbacks.onReady();
    }
    this.channel.onCapacityChanged(this);
  }

  onClosed(reason: string, isFault: boolean): void {
    this.#keepAliveTimer?.cancel();
    if (isFault)
      this.channel.options.log.warn("closed a gRPC connection after an error", {
        endpoint: this.#endpoint.url,
        reason,
      });
    if (this.#hasReceivedSettings) this.channel.onConnectionClosed(this);
    else this.#callbacks.onConnectFailed(reason);
  }

  /** Returns a request's encoded header block, from a cache if possible. */
  headerBlock(
    path: string,
    timeoutMs: number | undefined,
    extraHeaders?: Readonly<Record<string, string>>,
  ): Uint8Array {
    // All streaming calls of a channel pass the same `extraHeaders`, so the cache key need not contain them. The suffix
    // "more" only marks that they are present.
    const key = `${path} ${extraHeaders === undefined ? (timeoutMs ?? "") : "more"}`;
    const cached = this.#headerBlocks.get(key);
    if (cached !== undefined) return cached;
    const { isSecure, authority } = this.#endpoint;
    const headers: [string, string][] = [
      [":method", "POST"],
      [":scheme", isSecure ? "https" : "http"],
      [":path", path],
      [":authority", authority],
      ["te", "trailers"],
      ["content-type", contentType],
      ["user-agent", "wherry"],
    ];
    if (timeoutMs !== undefined) headers.push(["grpc-timeout", formatTimeout(timeoutMs)]);
    if (extraHeaders !== undefined) headers.push(...Object.entries(extraHeaders));
    const block = encodeHeaders(headers);
    if (this.#headerBlocks.size >= maxCachedHeaderBlocks) this.#headerBlocks.clear();
    this.#headerBlocks.set(key, block);
    return block;
  }

  /** Starts the keepalive timer, which pings a silent server while calls are open. */
  startKeepAlive(): void {
    if (this.#keepAliveTimer !== undefined) return;
    // Clear the activity flag, so that silence is measured from now.
    this.http2.takeActivityFlag();
    this.#silentTicks = 0;
    this.#scheduleKeepAliveTick();
  }

  /**
   * Schedules the next keepalive check. Silence is measured in timer ticks rather than elapsed time, so that a stall of
   * this process is not mistaken for server silence.
   */
  #scheduleKeepAliveTick(): void {
    const { clock, keepAliveMs = defaultKeepAliveMs, keepAliveTimeoutMs = defaultKeepAliveMs } = this.channel.options;
    const tickMs = Math.min(keepAliveMs, keepAliveTimeoutMs);
    const pingAfterTicks = Math.ceil(keepAliveMs / tickMs);
    const closeAfterTicks = pingAfterTicks + Math.ceil(keepAliveTimeoutMs / tickMs);
    this.#keepAliveTimer = clock.schedule(tickMs, () => {
      this.#keepAliveTimer = undefined;
      if (this.http2.isClosed || this.http2.streamCount === 0) return;
      this.#silentTicks = this.http2.takeActivityFlag() ? 0 : this.#silentTicks + 1;
      if (this.#silentTicks >= closeAfterTicks) {
        this.end(`silent for ${keepAliveMs + keepAliveTimeoutMs} ms`);
        return;
      }
      if (this.#silentTicks === pingAfterTicks) this.http2.ping();
      this.#scheduleKeepAliveTick();
    });
  }
}

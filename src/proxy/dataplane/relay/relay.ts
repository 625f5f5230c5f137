import type { Clock, Timer } from "../../../env/clock.ts";
import type { Balancer } from "../../balancer.ts";
import type { EndpointAddress } from "../../state.ts";
import type { Stream, StreamEvents, TcpSockets } from "./stream.ts";

export interface RelayedConnectionOptions {
  readonly sockets: TcpSockets;
  readonly balancer: Balancer;
  readonly clock: Clock;
  /** The connect timeout for each endpoint that is tried. */
  readonly connectTimeoutMs: number;
  readonly maxAttempts: number;
  /** Bytes that are sent to the endpoint before the client's first byte. */
  readonly preamble?: (() => Uint8Array) | undefined;
  /** Called once, when both streams are closed. */
  readonly onFinished: () => void;
}

/** The limit for client data that is buffered before a backend connects. Beyond it, the client is paused. */
const maxEarlyDataBytes = 64 * 1024;

/**
 * One proxied connection. Client data is buffered until a backend connects, so a failed attempt loses nothing. Data is
 * then copied in both directions with back-pressure. A FIN is forwarded after the last byte, and an error on one side
 * becomes an RST on the other.
 */
export class RelayedConnection {
  readonly #options: RelayedConnectionOptions;
  readonly #client: Side;
  readonly #clientAddress: () => string;
  #backend: Side | undefined;
  #endpoint: EndpointAddress | undefined;
  #failedEndpoints: Set<EndpointAddress> | undefined;
  #attempt: { cancel(): void } | undefined;
  #timer: Timer | undefined;
  #isFinished = false;
  #isKeepAliveEnabled = false;

  constructor(client: Stream, clientAddress: () => string, options: RelayedConnectionOptions) {
    this.#options = options;
    this.#clientAddress = clientAddress;
    this.#client = new Side(this);
    this.#client.stream = client;
    this.#connect();
  }

  get clientEvents(): StreamEvents {
    return this.#client;
  }

  /**
   * Enables TCP keepalive on both sides. Called only for long-lived connections, so that short connections avoid the
   * system calls.
   */
  enableKeepAlive(): void {
    if (this.#isKeepAliveEnabled || this.#backend === undefined) return;
    this.#isKeepAliveEnabled = true;
    for (const side of [this.#client, this.#backend]) if (!side.isClosed) side.stream?.enableKeepAlive();
  }

  /** Resets both sides. */
  abort(): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#timer?.cancel();
    this.#attempt?.cancel();
    this.#client.reset();
    this.#backend?.reset();
    this.#finish();
  }

  /** Called when a side has closed cleanly, after its data and its FIN were forwarded. */
  sideClosed(): void {
    if (this.#isFinished || !this.#client.isClosed || !this.#backend?.isClosed) return;
    this.#isFinished = true;
    this.#finish();
  }

  #finish(): void {
    if (this.#endpoint !== undefined) this.#options.balancer.connectionClosed(this.#endpoint);
    this.#options.onFinished();
  }

  #connect(): void {
    const { balancer, sockets, clock, connectTimeoutMs, maxAttempts, preamble } = this.#options;
    const affinityKey = balancer.isSticky ? this.#clientAddress() : "";
    const endpoint =
      (this.#failedEndpoints?.size ?? 0) < maxAttempts ? balancer.pick(affinityKey, this.#failedEndpoints) : undefined;
    if (endpoint === undefined) {
      // Defer the abort, because the constructor calls this method. At that point, the client's socket has no event
      // handlers yet.
      queueMicrotask(() => this.abort());
      return;
    }
    balancer.connectionOpened(endpoint);
    this.#endpoint = endpoint;
    const attempt = sockets.connect(endpoint, {
      opened: (stream) => {
        this.#timer?.cancel();
        this.#attempt = undefined;
        balancer.recordSuccess(endpoint);
        const backend = new Side(this);
        backend.stream = stream;
        backend.peer = this.#client;
        this.#backend = backend;
        if (preamble !== undefined) stream.write(preamble());
        this.#client.attach(backend);
        return backend;
      },
      failed: () => this.#handleConnectFailure(endpoint),
    });
    this.#attempt = attempt;
    this.#timer = clock.schedule(connectTimeoutMs, () => {
      attempt.cancel();
      this.#handleConnectFailure(endpoint);
    });
  }

  #handleConnectFailure(endpoint: EndpointAddress): void {
    this.#timer?.cancel();
    this.#attempt = undefined;
    if (this.#isFinished) return;
    this.#options.balancer.recordFailure(endpoint);
    this.#options.balancer.connectionClosed(endpoint);
    this.#endpoint = undefined;
    this.#failedEndpoints ??= new Set();
    this.#failedEndpoints.add(endpoint);
    this.#connect();
  }
}

/**
 * Handles the events of one socket, either the client's or the backend's, and forwards them to the other socket
 * (`peer`).
 */
class Side implements StreamEvents {
  stream: Stream | undefined;
  peer: Side | undefined;
  isClosed = false;
  #hasReceivedFin = false;
  #earlyData: Uint8Array[] | undefined;
  #earlyBytes = 0;
  readonly #relay: RelayedConnection;

  constructor(relay: RelayedConnection) {
    this.#relay = relay;
  }

  /** Attaches the other side, and writes the buffered data to it. */
  attach(peer: Side): void {
    this.peer = peer;
    let isWritable = true;
    for (const chunk of this.#earlyData ?? []) isWritable = peer.stream?.write(chunk) !== false && isWritable;
    if (this.#hasReceivedFin) peer.stream?.halfClose();
    else if (!isWritable) this.stream?.pause();
    else if (this.#earlyBytes > maxEarlyDataBytes) this.stream?.resume();
    this.#earlyData = undefined;
  }

  data(chunk: Uint8Array): void {
    if (this.isClosed) return;
    const peer = this.peer;
    if (peer === undefined) {
      this.#earlyData ??= [];
      this.#earlyData.push(new Uint8Array(chunk));
      this.#earlyBytes += chunk.length;
      if (this.#earlyBytes > maxEarlyDataBytes) this.stream?.pause();
    } else if (peer.stream === undefined || peer.isClosed) {
      // The peer is closed, so this data has no reader.
      this.#relay.abort();
    } else if (!peer.stream.write(chunk)) this.stream?.pause();
  }

  drained(): void {
    if (this.peer && !this.peer.isClosed) this.peer.stream?.resume();
  }

  ended(): void {
    if (this.#hasReceivedFin) return;
    this.#hasReceivedFin = true;
    const peer = this.peer;
    if (peer === undefined) {
      // The FIN is forwarded once the backend connects.
    } else if (peer.#hasReceivedFin) {
      if (!peer.isClosed) peer.stream?.close();
      if (!this.isClosed) this.stream?.close();
    } else if (!peer.isClosed) peer.stream?.halfClose();
  }

  closed(error: Error | undefined): void {
    if (this.isClosed) return;
    this.isClosed = true;
    if (error !== undefined || this.peer === undefined) {
      this.#relay.abort();
      return;
    }
    // Treat a clean close as a received FIN, because the runtime may skip the `ended` event on a socket that the proxy
    // has already half-closed.
    this.ended();
    this.#relay.sideClosed();
  }

  reset(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.stream?.reset();
  }
}

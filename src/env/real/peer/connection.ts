/**
 * One TLS connection to a peer (another cluster member). Handles the initial hello message, heartbeats and the send
 * queue. Two peers may have several connections, because both can dial. Only one connection is chosen to carry data.
 */

import type { TLSSocket } from "node:tls";
import { maxQueuedBytes } from "../../peer_link.ts";
import {
  decodeHello,
  encodeHello,
  encodeMessage,
  type Hello,
  MessageReader,
  messageTypes,
  ProtocolError,
  protocolVersion,
} from "./frames.ts";

/** The interval at which the connection's owner calls `tick`. */
export const tickMs = 500;
/** The number of ticks without incoming data before a ping is sent: 1 s. */
const pingAfterQuietTicks = 2;
/** The number of ticks without incoming data before the connection is closed: 3 s. */
const closeAfterQuietTicks = 6;
/** The time limit (5 s) for each setup step: first receiving the peer's hello, then being chosen to carry data. */
const setupTimeoutTicks = 10;
/** The time allowed for flushing after the connection ends: 1 s. */
const lingerTicks = 2;
/** The round trip is measured this often: 10 s. */
const roundTripIntervalTicks = 20;
/** The maximum number of bytes passed to the socket at a time. Further data is queued here, where it can be counted. */
const maxSocketBufferBytes = 256 << 10;

const emptyPayload = new Uint8Array(0);

export interface ConnectionOwner {
  readonly hello: Hello;
  monotonicMs(): number;
  /** The peer's hello has arrived, with a supported protocol version. */
  helloReceived(connection: PeerConnection): void;
  /**
   * The peer has chosen this connection to carry data. In each pair of peers, only one side makes this choice (see
   * pair.ts).
   */
  onChosenByPeer(connection: PeerConnection): void;
  onFrame(connection: PeerConnection, frame: Uint8Array): void;
  /** The pong for a ping sent by `PeerConnection.probe` has arrived. */
  probeSucceeded(connection: PeerConnection): void;
  /** The connection was lost. Not called if the owner called `end`. */
  onConnectionLost(connection: PeerConnection, reason: string): void;
  /** The socket has closed. */
  onSocketClosed(connection: PeerConnection): void;
}

/** A "standby" connection has not yet been chosen to carry data. "closed" includes a connection that is closing. */
type State = "awaitingHello" | "standby" | "active" | "closed";

/** A connection on which TLS has proved that the peer holds `publicKey`. Handles the hello, frames and heartbeats. */
export class PeerConnection {
  readonly publicKey: string;
  readonly address: string;
  readonly isOutgoing: boolean;
  readonly #socket: TLSSocket;
  readonly #owner: ConnectionOwner;
  readonly #reader = new MessageReader();
  #state: State = "awaitingHello";
  #hello: Hello | undefined;
  /** Messages not yet passed to the socket. */
  #sendQueue: Uint8Array[] = [];
  #sendQueueBytes = 0;
  /** Bytes passed to the socket that the kernel has not accepted yet. */
  #writingBytes = 0;
  /** True while messages wait in `#sendQueue` because the socket already buffers `maxSocketBufferBytes`. */
  #isBackedUp = false;
  #isFlushScheduled = false;
  #quietTicks = 0;
  #ticks = 0;
  /** The payload (a timestamp) of the ping sent by `probe`, until the matching pong arrives. */
  #probeToken: number | undefined;
  #roundTripMs: number | undefined;

  constructor(socket: TLSSocket, publicKey: string, address: string, isOutgoing: boolean, owner: ConnectionOwner) {
    this.#socket = socket;
    this.#owner = owner;
    this.publicKey = publicKey;
    this.address = address;
    this.isOutgoing = isOutgoing;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("error", (error) => this.#handleLoss(error.message));
    socket.on("end", () => this.#handleLoss("closed by the peer"));
    socket.on("close", () => {
      this.#handleLoss("closed");
      owner.onSocketClosed(this);
    });
    this.#enqueue(messageTypes.hello, encodeHello(owner.hello));
  }

  get isActive(): boolean {
    return this.#state === "active";
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /** The peer's hello, once it has arrived. */
  get hello(): Hello | undefined {
    return this.#hello;
  }

  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  get queuedBytes(): number {
    return this.#sendQueueBytes + this.#writingBytes;
  }

  send(frame: Uint8Array): boolean {
    if (this.#state !== "active" || this.queuedBytes + frame.length > maxQueuedBytes) return false;
    this.#enqueue(messageTypes.data, frame);
    return true;
  }

  /**
   * Marks this connection as the one that carries data. Set `notifyPeer` if this side made the choice; the peer is then
   * sent a `use` message.
   */
  use(notifyPeer: boolean): void {
    this.#state = "active";
    if (notifyPeer) this.#enqueue(messageTypes.use, emptyPayload);
    this.#ping();
  }

  /** Sends a ping, and notifies the owner when the pong arrives. */
  probe(): void {
    this.#probeToken = this.#ping();
  }

  /** Closes gracefully: queued data gets one second to be sent. Only `onSocketClosed` is called afterwards. */
  end(reason: string): void {
    if (this.#state === "closed") return;
    this.#enqueue(messageTypes.bye, Buffer.from(reason));
    this.#state = "closed";
    this.#ticks = 0;
    this.#flush();
    if (this.#sendQueue.length === 0) this.#socket.end();
  }

  /** Closes at once, and discards queued data. */
  destroy(): void {
    this.#state = "closed";
    this.#socket.destroy();
  }

  /**
   * Advances the timeouts. Called every tickMs. Timeouts count ticks instead of elapsed time, so that a stall of this
   * process is not mistaken for a silent peer.
   */
  tick(): void {
    this.#ticks++;
    if (this.#state === "closed") {
      if (this.#ticks >= lingerTicks) this.#socket.destroy();
      return;
    }
    // Count quiet ticks even before the connection is active, so that silence during setup counts towards
    // `closeAfterQuietTicks`.
    this.#quietTicks++;
    if (this.#state !== "active") {
      if (this.#ticks >= setupTimeoutTicks)
        this.#closeAndNotify(this.#hello === undefined ? "no hello" : "no decision");
      return;
    }
    if (this.#quietTicks >= closeAfterQuietTicks) this.#closeAndNotify("silent");
    else if (this.#quietTicks === pingAfterQuietTicks || this.#ticks % roundTripIntervalTicks === 0) this.#ping();
  }

  #ping(): number {
    const payload = Buffer.alloc(8);
    const token = this.#owner.monotonicMs();
    payload.writeDoubleBE(token);
    this.#enqueue(messageTypes.ping, payload);
    return token;
  }

  #enqueue(type: number, payload: Uint8Array): void {
    const bytes = encodeMessage(type, payload);
    this.#sendQueue.push(bytes);
    this.#sendQueueBytes += bytes.length;
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    // Messages of one event-loop tick are sent in one write and one TLS record.
    queueMicrotask(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    while (this.#sendQueue.length > 0 && this.#writingBytes < maxSocketBufferBytes && !this.#socket.destroyed) {
      let count = 0;
      let bytes = 0;
      while (count < this.#sendQueue.length && (count === 0 || bytes < maxSocketBufferBytes))
        bytes += this.#sendQueue[count++]?.length ?? 0;
      const messages = this.#sendQueue.splice(0, count);
      this.#sendQueueBytes -= bytes;
      this.#writingBytes += bytes;
      const [firstMessage] = messages;
      this.#socket.write(messages.length === 1 && firstMessage ? firstMessage : Buffer.concat(messages, bytes), () => {
        this.#writingBytes -= bytes;
        // While the queue is backed up, our pings are stuck in it and get no pongs. A write can then complete only if
        // the peer is reading, so the write counts as a heartbeat. If the queue is not backed up, a completed write
        // proves nothing, because the kernel accepts data even if the peer is down.
        if (this.#isBackedUp) this.#quietTicks = 0;
        if (this.#sendQueue.length > 0) this.#flush();
        else if (this.#state === "closed") this.#socket.end();
      });
    }
    this.#isBackedUp = this.#sendQueue.length > 0;
  }

  #read(chunk: Uint8Array): void {
    this.#quietTicks = 0;
    if (this.#state === "closed") return;
    try {
      this.#reader.read(chunk, (type, payload) => {
        this.#handleMessage(type, payload);
        return this.#state !== "closed";
      });
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#closeAndNotify(error.message);
    }
  }

  #handleMessage(type: number, payload: Uint8Array): void {
    if (type === messageTypes.data) {
      if (this.#state !== "active") throw new ProtocolError("a frame over a connection that is not in use");
      this.#owner.onFrame(this, payload);
    } else if (type === messageTypes.ping) {
      if (payload.length !== 8) throw new ProtocolError("a malformed ping");
      this.#enqueue(messageTypes.pong, payload);
    } else if (type === messageTypes.pong) this.#handlePong(payload);
    else if (type === messageTypes.hello) this.#handleHello(payload);
    else if (type === messageTypes.use) {
      if (this.#state !== "standby") throw new ProtocolError("an unexpected message to use this connection");
      this.#owner.onChosenByPeer(this);
    } else if (type === messageTypes.bye) this.#handleLoss(Buffer.from(payload).toString("utf8", 0, 200));
    else throw new ProtocolError(`a message of the unknown type ${type}`);
  }

  #handleHello(payload: Uint8Array): void {
    const hello = decodeHello(payload);
    if (this.#state !== "awaitingHello" || hello === undefined)
      throw new ProtocolError("a malformed or unexpected hello");
    if (hello.version !== protocolVersion) {
      this.#closeAndNotify(`it uses version ${hello.version} of the peer protocol, not ${protocolVersion}`);
      return;
    }
    this.#hello = hello;
    this.#state = "standby";
    this.#ticks = 0;
    this.#owner.helloReceived(this);
  }

  #handlePong(payload: Uint8Array): void {
    if (payload.length !== 8) throw new ProtocolError("a malformed pong");
    const token = Buffer.from(payload).readDoubleBE(0);
    this.#roundTripMs = this.#owner.monotonicMs() - token;
    if (token !== this.#probeToken) return;
    this.#probeToken = undefined;
    this.#owner.probeSucceeded(this);
  }

  /** Closes the connection from this side, and notifies the owner. */
  #closeAndNotify(reason: string): void {
    this.end(reason);
    this.#owner.onConnectionLost(this, reason);
  }

  #handleLoss(reason: string): void {
    if (this.#state === "closed") return;
    this.destroy();
    this.#owner.onConnectionLost(this, reason);
  }
}

/**
 * Multiplexes many streams over one connection. Either side can open a stream. Each stream has its own flow control, so
 * a slow reader does not block other streams. A frame consists of a type (1 byte), a channel (1 byte), a stream ID (4
 * bytes), a payload length (4 bytes) and the payload. The channel distinguishes kinds of data within a stream, such as
 * stdout and stderr.
 */
import { type Clock, type Timer, untilNextTickMs } from "../../env/clock.ts";
import type { RawConnection } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { frameType, maxPayloadBytes, TunnelStream } from "./tunnel_stream.ts";

export interface TunnelOptions {
  readonly connection: RawConnection;
  readonly clock: Clock;
  /** Whether this side dialed the connection. The dialer uses odd stream IDs, and the acceptor uses even IDs. */
  readonly isDialer: boolean;
  /** If true, this side half-closes the connection when its first stream has finished. */
  readonly isSingleUse?: boolean;
  /**
   * Handles a stream that the peer opened. The stream is closed when the handler returns, or reset if the handler
   * throws.
   */
  serve(header: unknown, stream: TunnelStream): Promise<void>;
}

const frameHeaderBytes = 10;
const maxStreams = 2048;
const pingIntervalMs = 2500;
/**
 * The tunnel closes after this side has sent this many pings without receiving anything. Counting pings is safer than
 * measuring time: if this process is paused, no pings are sent, so the pause is not mistaken for a dead peer.
 */
const maxPingsWithoutInput = 4;

export class Tunnel {
  /** Resolves with the reason when the tunnel has closed. */
  readonly closed: Promise<string>;
  /** When data last arrived from the peer, on the monotonic clock. A live peer sends a ping every 2.5 s. */
  lastReceivedAtMs = Number.NEGATIVE_INFINITY;
  readonly #options: TunnelOptions;
  readonly #closing = Promise.withResolvers<string>();
  readonly #streams = new Map<number, TunnelStream>();
  #closeReason: string | undefined;
  #isHalfClosed = false;
  #nextId: number;
  #pingsSinceLastInput = 0;
  #pingTimer: Timer | undefined;
  #batch: { readonly frames: Uint8Array[]; readonly written: Promise<void> } | undefined;
  #lastWrite: Promise<void> = Promise.resolve();

  constructor(options: TunnelOptions) {
    this.#options = options;
    this.#nextId = options.isDialer ? 1 : 2;
    this.closed = this.#closing.promise;
    this.#schedulePing();
    this.#read().then(
      () => this.close("the peer closed the connection"),
      (error: unknown) => this.close(describeError(error)),
    );
  }

  /**
   * Opens a stream. `header` is sent as JSON and passed to the peer's `serve` function. If the tunnel is closed, the
   * returned stream is already reset.
   */
  open(header: unknown): TunnelStream {
    const id = this.#nextId;
    this.#nextId += 2;
    if (id >= 2 ** 32) this.close("the stream IDs are used up");
    const payload = Buffer.from(JSON.stringify(header));
    const stream = this.#addStream(id);
    if (this.#closeReason !== undefined) stream.fail(this.#closeReason);
    else if (payload.length > maxPayloadBytes) stream.fail(`the request is longer than ${maxPayloadBytes} bytes`);
    else void this.#send(frameType.open, 0, id, payload);
    return stream;
  }

  /** Resets every stream, and closes the connection. */
  close(reason: string): void {
    if (this.#closeReason !== undefined) return;
    this.#closeReason = reason;
    this.#pingTimer?.cancel();
    this.#options.connection.close();
    // Resolve `closed` before failing the streams. A caller may retry a failed stream, and must then see that the
    // tunnel is closed.
    this.#closing.resolve(reason);
    for (const stream of [...this.#streams.values()]) stream.fail(reason);
  }

  #addStream(id: number): TunnelStream {
    const stream = new TunnelStream(
      (type, channel, payload) => this.#send(type, channel, id, payload),
      () => {
        this.#streams.delete(id);
        if (this.#options.isSingleUse) this.#halfClose();
      },
    );
    this.#streams.set(id, stream);
    return stream;
  }

  /**
   * Half-closes the connection after the pending writes, so that the peer can still read everything that was sent. The
   * peer then closes the connection.
   */
  #halfClose(): void {
    if (this.#isHalfClosed) return;
    this.#isHalfClosed = true;
    void this.#lastWrite.then(() => {
      if (this.#closeReason === undefined) this.#options.connection.end();
    });
  }

  /** Queues a frame. Frames queued while a write is in flight are batched into the next write. Never throws. */
  #send(type: number, channel: number, id: number, payload: Uint8Array): Promise<void> {
    if (this.#closeReason !== undefined || this.#isHalfClosed) return Promise.resolve();
    if (this.#batch === undefined) {
      const frames: Uint8Array[] = [];
      const written = this.#lastWrite
        .then(() => {
          this.#batch = undefined;
          return this.#closeReason === undefined ? this.#options.connection.write(Buffer.concat(frames)) : undefined;
        })
        .catch((error: unknown) => this.close(describeError(error)));
      this.#batch = { frames, written };
      this.#lastWrite = written;
    }
    const head = Buffer.alloc(frameHeaderBytes);
    head.writeUInt8(type, 0);
    head.writeUInt8(channel, 1);
    head.writeUInt32BE(id, 2);
    head.writeUInt32BE(payload.length, 6);
    this.#batch.frames.push(head, payload);
    return this.#batch.written;
  }

  #schedulePing(): void {
    const { clock } = this.#options;
    this.#pingTimer = clock.schedule(untilNextTickMs(clock, pingIntervalMs), () => {
      if (++this.#pingsSinceLastInput > maxPingsWithoutInput)
        return this.close(`no response for ${(maxPingsWithoutInput * pingIntervalMs) / 1000} s`);
      void this.#send(frameType.ping, 0, 0, new Uint8Array());
      this.#schedulePing();
    });
  }

  async #read(): Promise<void> {
    let pending = Buffer.alloc(0);
    for await (const chunk of this.#options.connection.input) {
      this.#pingsSinceLastInput = 0;
      this.lastReceivedAtMs = this.#options.clock.monotonicMs();
      pending = Buffer.concat([pending, chunk]);
      while (pending.length >= frameHeaderBytes) {
        if (this.#closeReason !== undefined) return;
        const length = pending.readUInt32BE(6);
        if (length > maxPayloadBytes) throw new Error(`the peer sent a frame of ${length} bytes`);
        if (pending.length < frameHeaderBytes + length) break;
        const payload = pending.subarray(frameHeaderBytes, frameHeaderBytes + length);
        this.#receive(pending.readUInt8(0), pending.readUInt8(1), pending.readUInt32BE(2), payload);
        pending = pending.subarray(frameHeaderBytes + length);
      }
    }
  }

  /**
   * Handles a received frame. Throws if the peer violates the protocol. Frames of an unknown type or for a finished
   * stream are ignored.
   */
  #receive(type: number, channel: number, id: number, payload: Buffer): void {
    if (type !== frameType.open) {
      this.#streams.get(id)?.receive(type, channel, payload);
      return;
    }
    if (id % 2 === this.#nextId % 2 || this.#streams.has(id)) throw new Error(`the peer reused the stream ID ${id}`);
    const header: unknown = JSON.parse(payload.toString());
    const stream = this.#addStream(id);
    if (this.#streams.size > maxStreams) stream.reset(`more than ${maxStreams} streams are open`);
    else
      this.#options.serve(header, stream).then(
        () => stream.close(),
        (error: unknown) => stream.reset(describeError(error)),
      );
  }
}

/**
 * Many streams on one connection, opened by either side. Each stream has its own flow control, so a slow reader holds
 * up no other stream. A frame is its type (1 byte), a channel (1), the stream's ID (4), the payload's length (4) and
 * the payload.
 */
import { type Clock, type Timer, untilNextTickMs } from "../../env/clock.ts";
import type { RawConnection } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { frameType, maxPayloadBytes, TunnelStream } from "./tunnel_stream.ts";

export interface TunnelOptions {
  readonly connection: RawConnection;
  readonly clock: Clock;
  /** The side that dialed uses odd stream IDs, and the other side even ones. */
  readonly isDialer: boolean;
  /** If true, this side ends the connection when its first stream has finished. */
  readonly isSingleUse?: boolean;
  /** Serves a stream that the peer opened. The stream is closed when this settles, and reset if it rejects. */
  serve(header: unknown, stream: TunnelStream): Promise<void>;
}

const headBytes = 10;
const maxStreams = 2048;
const pingEveryMs = 2500;
/** Counted in pings rather than in time, so that a pause of this process is not mistaken for peer silence. */
const maxSilentPings = 4;

export class Tunnel {
  /** Resolves with the reason when the tunnel has closed. */
  readonly closed: Promise<string>;
  /** When data last arrived from the peer, on the monotonic clock. A live peer sends a ping every 2.5 s. */
  lastHeardMs = Number.NEGATIVE_INFINITY;
  readonly #options: TunnelOptions;
  readonly #closing = Promise.withResolvers<string>();
  readonly #streams = new Map<number, TunnelStream>();
  #reason: string | undefined;
  #hasEnded = false;
  #nextId: number;
  #silentPings = 0;
  #pinger: Timer | undefined;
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

  /** `header` is JSON for the peer's `serve`. On a closed tunnel, the stream is reset from the start. */
  open(header: unknown): TunnelStream {
    const id = this.#nextId;
    this.#nextId += 2;
    if (id >= 2 ** 32) this.close("the stream IDs are used up");
    const payload = Buffer.from(JSON.stringify(header));
    const stream = this.#add(id);
    if (this.#reason !== undefined) stream.fail(this.#reason);
    else if (payload.length > maxPayloadBytes) stream.fail(`the request is longer than ${maxPayloadBytes} bytes`);
    else void this.#send(frameType.open, 0, id, payload);
    return stream;
  }

  /** Resets every stream, and closes the connection. */
  close(reason: string): void {
    if (this.#reason !== undefined) return;
    this.#reason = reason;
    this.#pinger?.cancel();
    this.#options.connection.close();
    // Resolve this first, so that a caller that retries a failed stream sees that the tunnel is closed.
    this.#closing.resolve(reason);
    for (const stream of [...this.#streams.values()]) stream.fail(reason);
  }

  #add(id: number): TunnelStream {
    const stream = new TunnelStream(
      (type, channel, payload) => this.#send(type, channel, id, payload),
      () => {
        this.#streams.delete(id);
        if (this.#options.isSingleUse) this.#end();
      },
    );
    this.#streams.set(id, stream);
    return stream;
  }

  /** A half-close, so that the peer still reads everything that was sent. The peer then closes the connection. */
  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    void this.#lastWrite.then(() => {
      if (this.#reason === undefined) this.#options.connection.end();
    });
  }

  /** Frames that are sent while a write is in flight share the next write. Never rejects. */
  #send(type: number, channel: number, id: number, payload: Uint8Array): Promise<void> {
    if (this.#reason !== undefined || this.#hasEnded) return Promise.resolve();
    if (this.#batch === undefined) {
      const frames: Uint8Array[] = [];
      const written = this.#lastWrite
        .then(() => {
          this.#batch = undefined;
          return this.#reason === undefined ? this.#options.connection.write(Buffer.concat(frames)) : undefined;
        })
        .catch((error: unknown) => this.close(describeError(error)));
      this.#batch = { frames, written };
      this.#lastWrite = written;
    }
    const head = Buffer.alloc(headBytes);
    head.writeUInt8(type, 0);
    head.writeUInt8(channel, 1);
    head.writeUInt32BE(id, 2);
    head.writeUInt32BE(payload.length, 6);
    this.#batch.frames.push(head, payload);
    return this.#batch.written;
  }

  #schedulePing(): void {
    const { clock } = this.#options;
    this.#pinger = clock.schedule(untilNextTickMs(clock, pingEveryMs), () => {
      if (++this.#silentPings > maxSilentPings)
        return this.close(`no response for ${(maxSilentPings * pingEveryMs) / 1000} s`);
      void this.#send(frameType.ping, 0, 0, new Uint8Array());
      this.#schedulePing();
    });
  }

  async #read(): Promise<void> {
    let pending = Buffer.alloc(0);
    for await (const chunk of this.#options.connection.input) {
      this.#silentPings = 0;
      this.lastHeardMs = this.#options.clock.monotonicMs();
      pending = Buffer.concat([pending, chunk]);
      while (pending.length >= headBytes) {
        if (this.#reason !== undefined) return;
        const length = pending.readUInt32BE(6);
        if (length > maxPayloadBytes) throw new Error(`the peer sent a frame of ${length} bytes`);
        if (pending.length < headBytes + length) break;
        const payload = pending.subarray(headBytes, headBytes + length);
        this.#receive(pending.readUInt8(0), pending.readUInt8(1), pending.readUInt32BE(2), payload);
        pending = pending.subarray(headBytes + length);
      }
    }
  }

  /** Throws if the peer breaks the protocol. Frames of an unknown type, or for a finished stream, are ignored. */
  #receive(type: number, channel: number, id: number, payload: Buffer): void {
    if (type !== frameType.open) {
      this.#streams.get(id)?.receive(type, channel, payload);
      return;
    }
    if (id % 2 === this.#nextId % 2 || this.#streams.has(id)) throw new Error(`the peer reused the stream ID ${id}`);
    const header: unknown = JSON.parse(payload.toString());
    const stream = this.#add(id);
    if (this.#streams.size > maxStreams) stream.reset(`more than ${maxStreams} streams are open`);
    else
      this.#options.serve(header, stream).then(
        () => stream.close(),
        (error: unknown) => stream.reset(describeError(error)),
      );
  }
}

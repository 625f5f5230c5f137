/** One stream of a tunnel (tunnel.ts): a header, one reply, and then bytes in both directions. */

export const frameType = { open: 1, reply: 2, data: 3, end: 4, reset: 5, window: 6, ping: 7 } as const;
export const maxPayloadBytes = 256 * 1024;
/** The flow-control window: the maximum bytes in flight, and therefore the maximum that a receiver buffers. */
const windowBytes = 512 * 1024;
const chunkBytes = 64 * 1024;

export interface Chunk {
  /**
   * Identifies the kind of data, such as stdout or stderr. Chunks arrive in the order they were written, even across
   * channels.
   */
  readonly channel: number;
  readonly bytes: Uint8Array;
}

type Send = (type: number, channel: number, payload: Uint8Array) => Promise<void>;

export class TunnelStream {
  readonly #send: Send;
  readonly #onFinished: () => void;
  readonly #resetController = new AbortController();
  readonly #reply = Promise.withResolvers<unknown>();
  readonly #received: Chunk[] = [];
  #stateChange = Promise.withResolvers<void>();
  #sendWindow = windowBytes;
  #receiveWindow = windowBytes;
  #hasSentEnd = false;
  #hasReceivedEnd = false;

  constructor(send: Send, onFinished: () => void) {
    this.#send = send;
    this.#onFinished = onFinished;
    this.#reply.promise.catch(() => undefined);
  }

  /** Aborted if either side resets the stream, or the tunnel closes. */
  get signal(): AbortSignal {
    return this.#resetController.signal;
  }

  /**
   * Resolves with the peer's reply, or rejects if the stream is reset first. Only the side that opened the stream gets
   * a reply.
   */
  get peerReply(): Promise<unknown> {
    return this.#reply.promise;
  }

  /** Sends `value` as the JSON reply. Called by the side that serves the stream. */
  reply(value: unknown): void {
    if (!this.signal.aborted) void this.#send(frameType.reply, 0, Buffer.from(JSON.stringify(value)));
  }

  /**
   * Yields the peer's data. Throws if the stream is reset before the peer has half-closed it. If the iteration finishes
   * without an error, the data is therefore complete.
   */
  async *chunks(): AsyncGenerator<Chunk> {
    let unacknowledged = 0;
    for (;;) {
      const chunk = this.#received.shift();
      if (chunk === undefined) {
        if (this.#hasReceivedEnd) return;
        this.signal.throwIfAborted();
        await this.#stateChange.promise;
        continue;
      }
      yield chunk;
      unacknowledged += chunk.bytes.length;
      if (unacknowledged < windowBytes / 4 || this.#hasReceivedEnd || this.signal.aborted) continue;
      const windowUpdate = Buffer.alloc(4);
      windowUpdate.writeUInt32BE(unacknowledged);
      this.#receiveWindow += unacknowledged;
      unacknowledged = 0;
      void this.#send(frameType.window, 0, windowUpdate);
    }
  }

  /**
   * Sends data, and resolves when it has been handed to the connection. A write of up to 64 KiB arrives as one chunk.
   * Throws if the stream has been reset.
   */
  async write(bytes: Uint8Array, channel = 0): Promise<void> {
    for (let at = 0; at < bytes.length; at += chunkBytes) {
      const piece = bytes.subarray(at, at + chunkBytes);
      while (this.#sendWindow < piece.length && !this.signal.aborted) await this.#stateChange.promise;
      this.signal.throwIfAborted();
      this.#sendWindow -= piece.length;
      await this.#send(frameType.data, channel, piece);
    }
  }

  /**
   * Writes the bytes and half-closes the stream. For a short message, the data and the end frame are sent in one write.
   */
  async writeLast(bytes: Uint8Array): Promise<void> {
    const isSentAtOnce = bytes.length <= Math.min(chunkBytes, this.#sendWindow);
    const written = this.write(bytes);
    if (!isSentAtOnce) await written;
    this.end();
    await written;
  }

  /** Half-closes the stream: this side sends no more data. */
  end(): void {
    if (this.#hasSentEnd || this.signal.aborted) return;
    this.#hasSentEnd = true;
    void this.#send(frameType.end, 0, new Uint8Array());
    if (this.#hasReceivedEnd) this.#onFinished();
  }

  /**
   * Half-closes the stream, and also stops the peer from writing. The peer can still read the data that was already
   * sent.
   */
  close(): void {
    this.end();
    this.reset("the stream was closed");
  }

  /** Aborts the stream in both directions. Does nothing if both sides have already half-closed it. */
  reset(reason: string): void {
    if (this.signal.aborted || (this.#hasSentEnd && this.#hasReceivedEnd)) return;
    void this.#send(frameType.reset, 0, Buffer.from(reason.slice(0, 4096)));
    this.fail(reason);
  }

  /** Called by the tunnel to reset the stream without notifying the peer. */
  fail(reason: string): void {
    const error = new Error(reason);
    this.#onFinished();
    this.#reply.reject(error);
    this.#resetController.abort(error);
    this.#notify();
  }

  /** Called by the tunnel for each frame. Throws if the peer violates the protocol. */
  receive(type: number, channel: number, payload: Buffer): void {
    if (type === frameType.reply) this.#reply.resolve(JSON.parse(payload.toString()));
    else if (type === frameType.reset) this.fail(payload.toString());
    else if (type === frameType.window) this.#sendWindow += payload.readUInt32BE(0);
    else if (type === frameType.data && payload.length > 0) {
      this.#receiveWindow -= payload.length;
      if (this.#receiveWindow < 0) throw new Error("the peer sent more than its window allows");
      this.#received.push({ channel, bytes: payload });
    } else if (type === frameType.end) {
      this.#hasReceivedEnd = true;
      this.#reply.reject(new Error("the stream ended without a reply"));
      if (this.#hasSentEnd) this.#onFinished();
    }
    this.#notify();
  }

  #notify(): void {
    this.#stateChange.resolve();
    this.#stateChange = Promise.withResolvers();
  }
}

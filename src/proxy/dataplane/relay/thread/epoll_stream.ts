import { ptr } from "bun:ffi";
import { abi } from "../../../../env/real/linux_abi.ts";
import type { Stream, StreamEvents } from "../stream.ts";
import {
  EPOLLERR,
  EPOLLHUP,
  EPOLLIN,
  EPOLLOUT,
  EPOLLPRI,
  EPOLLRDHUP,
  type EventLoop,
  type Watcher,
} from "./event_loop.ts";
import { enableKeepAlive, resetOnClose } from "./socket_options.ts";
import { errno, lastError, libc } from "./system_calls.ts";

/**
 * The read buffer that all streams in the thread share. Sharing is safe because each stream's data is written or copied
 * before the next stream reads.
 */
const buffer = new ArrayBuffer(256 * 1024);
const bufferPointer = ptr(buffer);

/** A connected socket. epoll events are edge-triggered, so this class tracks whether there is more to read. */
export class EpollStream implements Stream, Watcher {
  events: StreamEvents | undefined;
  hasWritten = false;
  readonly #loop: EventLoop;
  /** Negative once the socket is closed. */
  #fd: number;
  #queue: Uint8Array[] | undefined;
  #hasInput = false;
  /**
   * Whether to keep reading until EAGAIN. Normally a read that does not fill the buffer means that nothing is left, so
   * reading stops there. But a read can also be cut short by a FIN, an error or TCP urgent data. epoll reports those
   * only once, so stopping would miss them.
   */
  #mustReadUntilEmpty = false;
  #hasReceivedEof = false;
  #isPaused = false;
  #isReadScheduled = false;
  /** What to do once the write queue is empty. */
  #afterFlush: "halfClose" | "close" | undefined;

  constructor(loop: EventLoop, fd: number) {
    this.#loop = loop;
    this.#fd = fd;
  }

  handleEvents(eventMask: number): void {
    if (eventMask & (EPOLLRDHUP | EPOLLHUP | EPOLLERR | EPOLLPRI)) this.#mustReadUntilEmpty = true;
    if (eventMask & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) this.#hasInput = true;
    if (eventMask & EPOLLOUT && this.#queue !== undefined) this.#flush(this.#queue);
    this.#read();
    if (!(eventMask & EPOLLERR)) return;
    // The connection was reset. First deliver the data that arrived before the RST. Stop early if the consumer pauses
    // this stream.
    while (this.#mayRead) this.#read();
    this.#closeAndNotify(new Error("the connection was reset"));
  }

  get #mayRead(): boolean {
    return this.#hasInput && !this.#isPaused && !this.#hasReceivedEof && this.#fd >= 0;
  }

  /**
   * Reads one chunk. Further reads wait for the next loop iteration, so that a continuous sender cannot starve other
   * connections.
   */
  #read(): void {
    if (!this.#mayRead) return;
    const count = libc.recv(this.#fd, bufferPointer, buffer.byteLength, 0);
    if (count > 0) {
      this.#hasInput = count === buffer.byteLength || this.#mustReadUntilEmpty;
      this.events?.data(new Uint8Array(buffer, 0, count));
      this.#readLater();
    } else if (count === 0) {
      this.#hasReceivedEof = true;
      this.events?.ended();
    } else if (errno() === abi.EAGAIN) this.#hasInput = false;
    else this.#closeAndNotify(lastError("read"));
  }

  #readLater(): void {
    if (!this.#mayRead || this.#isReadScheduled) return;
    this.#isReadScheduled = true;
    this.#loop.defer(() => {
      this.#isReadScheduled = false;
      this.#read();
    });
  }

  write(chunk: Uint8Array): boolean {
    this.hasWritten = true;
    const written = this.#queue === undefined ? this.#send(chunk) : 0;
    if (written === chunk.length) return true;
    if (this.#fd < 0) return false;
    this.#queue ??= [];
    this.#queue.push(new Uint8Array(chunk.subarray(written)));
    return false;
  }

  /** Returns the number of bytes that the kernel accepted. */
  #send(chunk: Uint8Array): number {
    if (this.#fd < 0 || chunk.length === 0) return 0;
    const count = libc.send(this.#fd, chunk, chunk.length, abi.MSG_NOSIGNAL);
    if (count >= 0) return count;
    if (errno() === abi.EAGAIN) return 0;
    const error = lastError("write");
    this.reset();
    // Defer the event, so that it is not delivered inside the caller's `write`.
    this.#loop.defer(() => this.events?.closed(error));
    return 0;
  }

  #flush(queue: Uint8Array[]): void {
    for (let chunk = queue.shift(); chunk !== undefined; chunk = queue.shift()) {
      const written = this.#send(chunk);
      if (written === chunk.length) continue;
      queue.unshift(chunk.subarray(written));
      return;
    }
    this.#queue = undefined;
    if (this.#afterFlush === "close") this.close();
    else if (this.#afterFlush === "halfClose") this.halfClose();
    else this.events?.drained();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#readLater();
  }

  halfClose(): void {
    if (this.#queue !== undefined) this.#afterFlush ??= "halfClose";
    else if (this.#fd >= 0) libc.shutdown(this.#fd, abi.SHUT_WR);
  }

  close(): void {
    if (this.#queue === undefined) this.#closeAndNotify(undefined);
    else this.#afterFlush = "close";
  }

  enableKeepAlive(): void {
    if (this.#fd >= 0) enableKeepAlive(this.#fd);
  }

  reset(): void {
    if (this.#fd < 0) return;
    resetOnClose(this.#fd);
    this.#release();
  }

  #closeAndNotify(error: Error | undefined): void {
    if (this.#fd < 0) return;
    this.#release();
    this.events?.closed(error);
  }

  #release(): void {
    this.#loop.closeDescriptor(this.#fd);
    this.#fd = -1;
    this.#queue = undefined;
  }
}

import type { DeadlineItem, Deadlines } from "../deadlines.ts";
import type { UpstreamEvents, UpstreamRequest, UpstreamRequestHead } from "../interfaces.ts";
import type { Headers } from "../messages/head.ts";
import type { LiveBackend } from "../routing/live_route.ts";
import type { Wire } from "../transport/wire.ts";
import type { ConnectCallbacks, Endpoint, EndpointConnection } from "../upstream/endpoints.ts";

/** The maximum number of bytes to buffer for a slow mirror. If it is exceeded, the mirrored request is abandoned. */
const maxBufferedBytes = 256 << 10;

/** A mirrored request, whose response is discarded. It never delays the original request. */
export class Mirror implements UpstreamEvents, ConnectCallbacks, DeadlineItem {
  deadlineMs: number;
  /** This request's index in the `Deadlines` array, or -1 if no timeout is running. */
  deadlineIndex = -1;
  readonly #deadlines: Deadlines;
  readonly #head: UpstreamRequestHead;
  #connecting: { cancel(): void } | undefined;
  #upstreamRequest: UpstreamRequest | undefined;
  #bufferedChunks: Uint8Array[] = [];
  #bufferedBytes = 0;
  #isPaused = false;
  #isEndPending = false;
  #isFinished = false;

  /** The mirrored request is abandoned if it has not finished by `deadlineMs`. */
  constructor({ balancer }: LiveBackend, head: UpstreamRequestHead, deadlines: Deadlines, deadlineMs: number) {
    this.deadlineMs = deadlineMs;
    this.#deadlines = deadlines;
    deadlines.watch(this);
    this.#head = head;
    // The client address is empty, because mirrored requests need no session affinity.
    const endpoint: Endpoint | undefined = balancer.pick("");
    const idleConnection = endpoint?.takePooledConnection(/* canRetry */ true);
    if (idleConnection !== undefined) this.connected(idleConnection);
    else if (endpoint !== undefined) this.#connecting = endpoint.connect(this);
    else this.#markFinished();
  }

  connected(connection: EndpointConnection): void {
    this.#connecting = undefined;
    this.#upstreamRequest = connection.request(this.#head, this);
    if (this.#isFinished) this.#upstreamRequest.cancel();
    else this.upstreamWritable();
  }

  data(bytes: Uint8Array, from: number, to: number): void {
    if (this.#isFinished) return;
    this.#bufferedChunks.push(bytes.subarray(from, to));
    this.#bufferedBytes += to - from;
    if (this.#bufferedBytes > maxBufferedBytes) this.stop();
    else if (!this.#isPaused) this.upstreamWritable();
  }

  finish(): void {
    this.#isEndPending = true;
    if (!this.#isPaused) this.upstreamWritable();
  }

  /** Abandons the mirrored request, for example because the original request was not completed. */
  stop(): void {
    this.#markFinished();
    this.#connecting?.cancel();
    this.#upstreamRequest?.cancel();
    this.#upstreamRequest = undefined;
  }

  onExpired(): void {
    this.stop();
  }

  /** Sends as much of the buffered body as the backend accepts. */
  upstreamWritable(): void {
    const upstreamRequest = this.#upstreamRequest;
    if (upstreamRequest === undefined) return;
    this.#isPaused = false;
    while (this.#bufferedChunks.length > 0 && !this.#isPaused) {
      const part = this.#bufferedChunks.shift();
      if (part === undefined) break;
      this.#bufferedBytes -= part.length;
      this.#isPaused = !upstreamRequest.send(part, 0, part.length);
    }
    if (this.#bufferedChunks.length > 0 || !this.#isEndPending) return;
    this.#isEndPending = false;
    upstreamRequest.finish(undefined);
  }

  connectFailed(): void {
    this.#markFinished();
  }

  /** Marks the mirrored request as finished and drops its buffered data. */
  #markFinished(): void {
    this.#deadlines.unwatch(this);
    this.#isFinished = true;
    this.#bufferedChunks = [];
  }

  upstreamFailed(): void {
    this.#upstreamRequest = undefined;
    this.#markFinished();
  }

  responseEnded(): void {
    this.#upstreamRequest = undefined;
    this.#markFinished();
  }

  switchedProtocols(_headers: Headers, _upgrade: string, wire: Wire): void {
    wire.reset();
    this.upstreamFailed();
  }

  informationalResponse(): void {}
  responseStarted(): void {}
  responseData(): void {}
}

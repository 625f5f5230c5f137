/** Keeps back the responses of apps with `--sync-writes` until a flush. See "The output gate" in DESIGN.md. */
import { Buffer } from "node:buffer";
import type { Timer } from "../../../env/clock.ts";
import type { HttpBackend, SyncedService } from "../../../ingress/http_state.ts";
import { type Flush, Flushes } from "../../flushes.ts";
import type { SharedListenerState } from "./edge/edge.ts";
import { serviceOf } from "./hold_queues.ts";
import type { Headers } from "./messages/fields.ts";
import { noBody } from "./messages/head.ts";

type Shared = Pick<SharedListenerState, "clock" | "settings" | "connectionBudget" | "warnRateLimited">;

const readMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
/** The parts of the proxy's connections and buffers at which new requests are refused. */
const shares = { app: 1 / 8, total: 1 / 4 };
/** The requests that an app is still working on get this much room, because their writes may be stored already. */
const maxLoad = 2;
/** A piece of a response is passed on at this size or age. If the response ends first, one flush covers all of it. */
const maxPiece = { bytes: 64 << 10, ageMs: 20 };

interface Usage {
  responses: number;
  bytes: number;
}

export class OutputGates {
  readonly #shared: Shared;
  readonly #flush: Flush;
  readonly #total: Usage = { responses: 0, bytes: 0 };
  #byService = new Map<string, AppGate>();

  constructor(shared: Shared, flush: Flush) {
    this.#shared = shared;
    this.#flush = flush;
  }

  /** A request keeps the gate that it was forwarded with. */
  configure(services: readonly SyncedService[]): void {
    const gates = new Map([...this.#byService.values()].map((gate) => [gate.app, gate]));
    const gateOf = (app: string) => {
      const gate = gates.get(app) ?? new AppGate(app, this.#shared, this.#flush, this.#total);
      gates.set(app, gate);
      return gate;
    };
    this.#byService = new Map(services.map(({ service, app }) => [service, gateOf(app)]));
  }

  /** Returns undefined if the response does not have to wait. */
  gateFor(backend: HttpBackend, method: string): AppGate | undefined {
    return this.#byService.size === 0 || readMethods.has(method) ? undefined : this.#byService.get(serviceOf(backend));
  }
}

export class AppGate {
  readonly app: string;
  readonly shared: Shared;
  readonly flushes: Flushes;
  readonly #own: Usage = { responses: 0, bytes: 0 };
  readonly #total: Usage;

  constructor(app: string, shared: Shared, flush: Flush, total: Usage) {
    this.app = app;
    this.shared = shared;
    this.flushes = new Flushes(app, flush, shared.clock);
    this.#total = total;
  }

  /** 1 if a share is used up. An app without waiting responses always has room, so that no other app can block it. */
  get load(): number {
    if (this.#own.responses === 0) return 0;
    const { settings, connectionBudget } = this.shared;
    const maxResponses = Math.min(settings.maxConnections, connectionBudget.limit);
    const partOf = ({ responses, bytes }: Usage) =>
      Math.max(responses / maxResponses, bytes / settings.maxBufferedBytes);
    return Math.max(partOf(this.#own) / shares.app, partOf(this.#total) / shares.total);
  }

  charge(responses: number, bytes: number): void {
    for (const usage of [this.#own, this.#total]) {
      usage.responses += responses;
      usage.bytes += bytes;
    }
  }
}

/** The exchange of a gated response. */
export interface GateOutput {
  start(): void;
  send(bytes: Uint8Array): void;
  end(trailers: Headers | undefined): void;
  fail(): void;
  /** Called when `isWaiting` or `isFull` may have changed. */
  changed(): void;
}

/** Stands between a backend's response and the exchange, which therefore logs only what the client was sent. */
export class GatedResponse {
  readonly #gate: AppGate;
  readonly #forwardedAtMs: number;
  readonly #output: GateOutput;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  /** At 0, the client would take what is buffered for the whole response, so only the end may release it. */
  #missingBytes: number;
  #hasStarted = false;
  #isCancelled = false;
  #pieceTimer: Timer | undefined;
  #wait: Timer | undefined;

  constructor(
    gate: AppGate,
    forwardedAtMs: number,
    { status, headers, length }: { readonly status: number; readonly headers: Headers; readonly length: number },
    output: GateOutput,
  ) {
    this.#gate = gate;
    this.#forwardedAtMs = forwardedAtMs;
    this.#output = output;
    const hasBody = length !== noBody && status !== 204 && status !== 304;
    this.#missingBytes = hasBody ? (length < 0 ? Number.POSITIVE_INFINITY : length) : 0;
    this.#buffered(headers.reduce((sum, text) => sum + text.length, 0));
    this.#passOnSoon();
  }

  get isWaiting(): boolean {
    return this.#wait !== undefined;
  }

  /** Whether the backend must pause. */
  get isFull(): boolean {
    return this.#bytes >= maxPiece.bytes && this.#missingBytes > 0;
  }

  data(bytes: Uint8Array): void {
    // Copied, because a view would keep the socket's whole read buffer.
    this.#parts.push(new Uint8Array(bytes));
    this.#missingBytes -= bytes.length;
    this.#buffered(bytes.length);
    if (this.isFull) this.#passOn();
    else this.#passOnSoon();
    this.#output.changed();
  }

  end(trailers: Headers | undefined): void {
    this.#missingBytes = 0;
    this.#pieceTimer?.cancel();
    this.#waitForFlush(() => {
      this.#sendBuffered();
      if (!this.#isCancelled) this.#output.end(trailers);
    });
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#pieceTimer?.cancel();
    this.#stopWaiting();
    this.#parts = [];
    this.#buffered(-this.#bytes);
  }

  #buffered(bytes: number): void {
    this.#bytes += bytes;
    this.#gate.charge(0, bytes);
  }

  #passOnSoon(): void {
    this.#pieceTimer ??= this.#gate.shared.clock.schedule(maxPiece.ageMs, () => this.#passOn());
  }

  #passOn(): void {
    this.#pieceTimer?.cancel();
    this.#pieceTimer = undefined;
    if (this.#missingBytes <= 0 || this.isWaiting) return;
    if (this.#hasStarted) this.#sendBuffered();
    else this.#waitForFlush(() => this.#missingBytes > 0 && this.#sendBuffered());
  }

  #sendBuffered(): void {
    const body = Buffer.concat(this.#parts);
    this.#parts = [];
    this.#buffered(-this.#bytes);
    if (!this.#hasStarted) this.#output.start();
    this.#hasStarted = true;
    if (body.length > 0 && !this.#isCancelled) this.#output.send(body);
  }

  /** Replaces an earlier wait, whose flush may not cover what the app has written since. */
  #waitForFlush(release: () => void): void {
    this.#stopWaiting();
    if (this.#gate.load >= maxLoad) {
      this.#fail("too many responses are waiting for the standby");
      return;
    }
    this.#gate.charge(1, 0);
    this.#wait = this.#gate.flushes.wait(this.#forwardedAtMs, (problem) => {
      this.#stopWaiting();
      if (problem === undefined) release();
      else this.#fail(problem);
      this.#output.changed();
    });
    this.#output.changed();
  }

  #stopWaiting(): void {
    if (this.#wait === undefined) return;
    this.#wait.cancel();
    this.#wait = undefined;
    this.#gate.charge(-1, 0);
  }

  #fail(cause: string): void {
    const { app, shared } = this.#gate;
    shared.warnRateLimited("a request failed because its writes could not be confirmed", { app, cause });
    this.#output.fail();
  }
}

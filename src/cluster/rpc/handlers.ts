/** The server side of node RPC: runs the registered handlers and encodes their responses. */
import type { Clock } from "../../env/clock.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import { dataFrameChunks, encodeFrame, frameType } from "../../protocols/download_frames.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";
import type { Download, Operation, OperationContext, OperationHandlers } from "./operation.ts";
import { encodeMessage, heartbeatMs, serializeError } from "./wire.ts";

/** The maximum number of queued progress reports. If the caller reads too slowly, the oldest reports are dropped. */
const maxQueuedReports = 256;

type Responder = (request: NodeOperationRequest) => AsyncIterable<Uint8Array>;

export class NodeRpcServer implements OperationHandlers {
  readonly #nodeName: string;
  readonly #clock: Clock;
  readonly #stopSignal: AbortSignal;
  readonly #responders = new Map<string, Responder>();
  readonly #alwaysAvailable = new Set<string>();
  #unavailableReason: string | undefined = "it is still starting; try again in a moment";

  /** Running handlers are aborted when `stopSignal` aborts. */
  constructor(nodeName: string, clock: Clock, stopSignal: AbortSignal) {
    this.#nodeName = nodeName;
    this.#clock = clock;
    this.#stopSignal = stopSignal;
  }

  /**
   * Starts accepting requests. Call this after all handlers are registered. Until then, requests get 503 (still
   * starting) instead of a misleading 501 (unsupported operation).
   */
  start(): void {
    this.#unavailableReason = undefined;
  }

  /**
   * Makes requests fail with 503 and this reason. A server that runs no kubelet calls this, because most operations
   * need the kubelet's volumes. Operations marked `isAlwaysAvailable` keep working.
   */
  disable(reason: string): void {
    this.#unavailableReason = reason;
  }

  handle<Request, Result, Progress>(
    operation: Operation<Request, Result, Progress>,
    handler: (request: Request, context: OperationContext<Progress>) => Promise<Result>,
  ): void {
    this.#register(operation, (request, signal) =>
      operationMessages(this.#clock, (report) => handler(request, { signal, report })),
    );
  }

  serve<Request>(
    download: Download<Request>,
    handler: (request: Request, signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>,
  ): void {
    this.#register(download, (request, signal) => downloadFrames(this.#clock, () => handler(request, signal)));
  }

  has(operation: string): boolean {
    return this.#responders.has(operation);
  }

  /**
   * Validates a request, and returns its response body as a lazy stream. The handler starts when the stream is first
   * read. Throws StatusError if the request is rejected.
   */
  open(request: NodeOperationRequest): AsyncIterable<Uint8Array> {
    const node = `node "${this.#nodeName}"`;
    const disabledReason = this.#alwaysAvailable.has(request.operation) ? undefined : this.#unavailableReason;
    const reason = this.#stopSignal.aborted ? "it is shutting down" : disabledReason;
    if (reason !== undefined)
      throw new StatusError(
        503,
        "ServiceUnavailable",
        `${node} cannot run the operation "${request.operation}": ${reason}`,
      );
    const respond = this.#responders.get(request.operation);
    if (respond !== undefined) return respond(request);
    const problem = `${node} does not support the operation "${request.operation}"`;
    throw new StatusError(501, "NotImplemented", `${problem}: upgrade Wherry on that node`);
  }

  #register<Request>(
    { name, allowed, request: schema, isAlwaysAvailable }: Download<Request>,
    respond: (request: Request, signal: AbortSignal) => AsyncIterable<Uint8Array>,
  ): void {
    if (this.#responders.has(name)) throw new Error(`the operation "${name}" is registered twice`);
    if (isAlwaysAvailable === true) this.#alwaysAvailable.add(name);
    this.#responders.set(name, ({ access, body, signal }) => {
      if (allowed === "servers" && access !== "servers")
        throw new StatusError(403, "Forbidden", `only the cluster's servers can run the operation "${name}"`);
      const parsed = schema.safeParse(body);
      if (parsed.success) return this.#runUntilAborted(signal, (handlerSignal) => respond(parsed.data, handlerSignal));
      const problems = parsed.error.issues.map(({ path, message }) => `${path.join(".") || "body"}: ${message}`);
      throw badRequest(`the request for the operation "${name}" is invalid: ${problems.join("; ")}`);
    });
  }

  /** Aborts the handler if the caller disconnects or stops reading, or the server stops. */
  async *#runUntilAborted(
    callerSignal: AbortSignal,
    respond: (signal: AbortSignal) => AsyncIterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    if (callerSignal.aborted) return;
    const handlerAbort = childAbortController(this.#stopSignal);
    const abort = () => handlerAbort.abort(callerSignal.reason);
    callerSignal.addEventListener("abort", abort, { once: true });
    try {
      for await (const chunk of respond(handlerAbort.signal)) {
        // After an abort, end the stream without sending this chunk, which may be an error that the abort itself
        // caused. The client reports the truncated stream as 503.
        if (handlerAbort.signal.aborted) return;
        yield chunk;
      }
    } finally {
      callerSignal.removeEventListener("abort", abort);
      handlerAbort.abort();
    }
  }
}

async function* operationMessages(
  clock: Clock,
  run: (report: (progress: unknown) => void) => Promise<unknown>,
): AsyncGenerator<Uint8Array> {
  const queue = [encodeMessage("heartbeat")];
  let isDone = false;
  let wake = () => {};
  const send = (message: Uint8Array) => {
    if (isDone) return;
    if (queue.push(message) > maxQueuedReports) queue.shift();
    wake();
  };
  void (async () => encodeMessage("result", await run((progress) => send(encodeMessage("progress", progress)))))()
    .catch((error: unknown) => encodeMessage("error", serializeError(error)))
    .then((finalMessage) => {
      send(finalMessage);
      isDone = true;
    });
  for (;;) {
    const next = queue.shift();
    if (next !== undefined) yield next;
    else if (isDone) return;
    else {
      const timer = clock.schedule(heartbeatMs, () => send(encodeMessage("heartbeat")));
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
      timer.cancel();
    }
  }
}

/**
 * Encodes a download as frames. It pulls a chunk from the handler only when the caller reads, so a slow caller applies
 * backpressure to the handler.
 */
export async function* downloadFrames(
  clock: Clock,
  open: () => Promise<AsyncIterable<Uint8Array>>,
): AsyncGenerator<Uint8Array> {
  const source = (async function* () {
    yield* await open();
  })();
  try {
    yield encodeFrame(frameType.heartbeat);
    for (;;) {
      const pending = source.next();
      pending.catch(() => undefined);
      while (!(await settlesWithin(clock, heartbeatMs, pending))) yield encodeFrame(frameType.heartbeat);
      const next = await pending;
      if (next.done) break;
      yield* dataFrameChunks(next.value);
    }
    yield encodeFrame(frameType.end);
  } catch (error) {
    yield encodeFrame(frameType.error, new TextEncoder().encode(JSON.stringify(serializeError(error))));
  } finally {
    source.return().catch(() => undefined);
  }
}

function settlesWithin(clock: Clock, limitMs: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.schedule(limitMs, () => resolve(false));
    const settled = () => {
      timer.cancel();
      resolve(true);
    };
    work.then(settled, settled);
  });
}

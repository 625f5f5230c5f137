import { type Clock, sleep } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { GrpcCallError, type GrpcChannel, GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import type { Decoded, Message } from "../../../protocols/protobuf/schema.ts";
import { StoreError } from "../../store.ts";
import type { responseHeader } from "../protocol/kv_messages.ts";
import { classifyFailure, isTooLarge } from "./errors.ts";

/** Keys that Wherry uses internally. The API server does not see them, because it lists only /registry/. */
export const internalKeys = {
  election: "/wherry/leader",
  // A marker key that is written to find out whether a watch has caught up (see watches.ts).
  fence: "/wherry/fence",
} as const;

export const utf8Bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

type Header = Decoded<typeof responseHeader>;

interface UnaryCall<Input, Response> {
  readonly path: string;
  readonly request: Message<unknown, Input>;
  readonly response: Message<Response>;
}

export interface CallOptions {
  /** A description of the operation for error messages, such as "read the keys". */
  readonly operation: string;
  /** Whether the request is read-only or idempotent. */
  readonly isIdempotent: boolean;
  readonly timeoutMs?: number;
  /** Identifies errors that a retry cannot fix. */
  readonly isPermanent?: (error: StoreError) => boolean;
}

export interface EtcdClientOptions {
  readonly channel: GrpcChannel;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly requestTimeoutMs: number;
  /** Called when the client switches to another etcd member. */
  readonly onSwitchMember: () => void;
  readonly hasSeveralEndpoints: boolean;
}

const initialBackoffMs = 20;
const maxBackoffMs = 500;
/** The timeout of one attempt of an idempotent request, after which the client tries another etcd member. */
const maxAttemptMs = 3000;
/** The minimum interval between switches to another member. */
const minSwitchIntervalMs = 1000;
/** How long etcd must be unavailable before a warning is logged. */
const outageWarningMs = 3000;

/** Calls etcd's methods, retries them until their deadline where that is safe, and converts failures to StoreError. */
export class EtcdClient {
  /** The highest revision seen in a response from etcd. */
  revision = 0;
  clusterId = 0n;
  memberId = 0n;
  readonly #options: EtcdClientOptions;
  readonly #shutdown = new AbortController();
  #switchedAtMs = Number.NEGATIVE_INFINITY;
  /** When the current outage began. Undefined if there is no outage. */
  #outageSinceMs: number | undefined;
  #isOutageLogged = false;

  constructor(options: EtcdClientOptions) {
    this.#options = options;
  }

  /**
   * Calls an etcd method. Retries until the deadline if the request is idempotent, or if etcd certainly did not apply
   * it. After an Unavailable error, the outcome is unknown.
   */
  async call<Input, Response extends { readonly header: Header | undefined }>(
    method: UnaryCall<Input, Response>,
    request: Input,
    options: CallOptions,
  ): Promise<Response> {
    const { channel } = this.#options;
    this.checkOpen();
    const bytes = method.request.encode(request);
    const result = await this.withRetries(options, async (timeoutMs) => {
      try {
        return await channel.unary(method.path, bytes, { timeoutMs });
      } catch (error) {
        throw options.isIdempotent ? error : reclassifyOversizedResponse(error, bytes.length);
      }
    });
    const response = method.response.decode(result);
    if (response.header !== undefined) this.recordHeader(response.header);
    return response;
  }

  /** Retries `work` until it succeeds, fails permanently or times out. */
  async withRetries<T>(options: CallOptions, work: (remainingMs: number) => Promise<T>): Promise<T> {
    const { clock, random, requestTimeoutMs, hasSeveralEndpoints } = this.#options;
    const attemptTimeoutMs = hasSeveralEndpoints && options.isIdempotent ? maxAttemptMs : Number.POSITIVE_INFINITY;
    const { operation, isIdempotent, timeoutMs = requestTimeoutMs, isPermanent = () => false } = options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    let remainingMs = timeoutMs;
    let errorToReport: StoreError | undefined;
    for (let waitMs = initialBackoffMs; ; waitMs = nextBackoffMs(waitMs, maxBackoffMs)) {
      this.checkOpen();
      try {
        const result = await work(Math.min(remainingMs, attemptTimeoutMs));
        this.#endOutage();
        return result;
      } catch (cause) {
        this.checkOpen();
        const { error, retry, isTimeout, isMemberUnavailable } = classifyFailure(cause, operation);
        if (isTimeout || isMemberUnavailable) this.switchMember();
        // A timeout does not replace an earlier error, because the earlier error is more informative.
        if (errorToReport === undefined || !isTimeout) errorToReport = error;
        if (error.code === "Unavailable") this.#recordOutage(errorToReport);
        else this.#endOutage();
        const jitteredMs = waitMs * (0.5 + random.fraction());
        remainingMs = Math.floor(deadlineMs - clock.monotonicMs() - jitteredMs);
        const shouldGiveUp = remainingMs <= 0 || isPermanent(error);
        if (retry === "never" || (retry === "reads" && !isIdempotent) || shouldGiveUp) throw errorToReport;
        await sleep(clock, jitteredMs, this.#shutdown.signal);
      }
    }
  }

  #endOutage(): void {
    if (this.#isOutageLogged) this.#options.log.info("etcd is responding again");
    this.#isOutageLogged = false;
    this.#outageSinceMs = undefined;
  }

  /** Logs one warning per outage, to explain why most API requests are failing. */
  #recordOutage(error: StoreError): void {
    const { clock, log } = this.#options;
    const now = clock.monotonicMs();
    this.#outageSinceMs ??= now;
    // Do not warn before etcd's first response, while `clusterId` is still 0. `openEtcdStore` logs its own warning at
    // startup.
    if (this.#isOutageLogged || this.clusterId === 0n || now - this.#outageSinceMs < outageWarningMs) return;
    this.#isOutageLogged = true;
    log.warn("etcd is not responding; requests wait for it and fail if they time out", { reason: error.message });
  }

  /** Switches to another member, because the current one does not respond or has lost quorum. */
  switchMember(): void {
    const { channel, clock, hasSeveralEndpoints, onSwitchMember: notifySwitch } = this.#options;
    const now = clock.monotonicMs();
    if (!hasSeveralEndpoints || this.isClosed || now - this.#switchedAtMs < minSwitchIntervalMs) return;
    this.#switchedAtMs = now;
    channel.switchEndpoint();
    notifySwitch();
  }

  recordHeader(header: Header): void {
    if (header.revision > this.revision) this.revision = header.revision;
    this.clusterId = header.clusterId;
    this.memberId = header.memberId;
  }

  get isClosed(): boolean {
    return this.#shutdown.signal.aborted;
  }

  checkOpen(): void {
    if (this.isClosed) throw closedError();
  }

  /** Closes the channel, which fails the calls in flight. */
  close(): void {
    this.#shutdown.abort();
    this.#options.channel.close();
  }
}

/** Every etcd server accepts requests up to this size. */
const safeRequestBytes = 256 * 1024;

/**
 * Converts a "too large" error to gRPC's Unknown code if the request was small. etcd never rejects a small request for
 * its size, so the error must refer to the response, and etcd may have applied the request. Other errors are returned
 * unchanged.
 */
function reclassifyOversizedResponse(error: unknown, requestBytes: number): unknown {
  if (!(error instanceof GrpcError) || error.code !== grpcCodes.resourceExhausted) return error;
  if (requestBytes > safeRequestBytes || !isTooLarge(error)) return error;
  return new GrpcCallError(grpcCodes.unknown, error.message, { sent: true, cause: error });
}

export function closedError(): StoreError {
  return new StoreError("Unavailable", "The store is closed");
}

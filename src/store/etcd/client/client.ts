import { type Clock, sleep } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { GrpcCallError, type GrpcChannel, GrpcError, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import type { Decoded, Message } from "../../../protocols/protobuf/schema.ts";
import { StoreError } from "../../store.ts";
import type { responseHeader } from "../protocol/kv_messages.ts";
import { failureOf, isTooLarge } from "./errors.ts";

/** Ours among the keys; the API server lists only what is under /registry/. */
export const ownKeys = {
  election: "/wherry/leader",
  fence: "/wherry/fence",
} as const;

export const keyOf = (text: string): Uint8Array => new TextEncoder().encode(text);

type Header = Decoded<typeof responseHeader>;

interface UnaryCall<Input, Response> {
  readonly path: string;
  readonly request: Message<unknown, Input>;
  readonly response: Message<Response>;
}

export interface CallOptions {
  /** For errors: "read the keys". */
  readonly what: string;
  /** It changes nothing, or the same when it is done twice. */
  readonly repeatable: boolean;
  readonly timeoutMs?: number;
  /** Failures that time does not mend. */
  readonly isHopeless?: (error: StoreError) => boolean;
}

export interface EtcdClientOptions {
  readonly channel: GrpcChannel;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly requestTimeoutMs: number;
  /** The member that was asked is left for another one. */
  readonly onLeave: () => void;
  readonly hasSeveralEndpoints: boolean;
}

const firstWaitMs = 20;
const longestWaitMs = 500;
/** What can be asked again is asked of another member after this time. */
const attemptMs = 3000;
/** A member is not left more often than this. */
const leaveEveryMs = 1000;
/** So long etcd may be missed before that is said. */
const outageWarningMs = 3000;

/** Calls of etcd's methods: tried again within their time where that is safe, failures as StoreError. */
export class EtcdClient {
  /** The newest revision that etcd has told of. */
  revision = 0;
  clusterId = 0n;
  memberId = 0n;
  readonly #options: EtcdClientOptions;
  readonly #ending = new AbortController();
  #leftAtMs = Number.NEGATIVE_INFINITY;
  /** Since when no call was answered; undefined: the last one was, or none yet. */
  #missedSinceMs: number | undefined;
  #isMissed = false;

  constructor(options: EtcdClientOptions) {
    this.#options = options;
  }

  /**
   * A request that etcd has surely not carried out is sent again until its time is over, and so is one that is repeatable. Rejected
   * with Unavailable the outcome is unknown.
   */
  async call<Input, Response extends { readonly header: Header | undefined }>(
    method: UnaryCall<Input, Response>,
    request: Input,
    options: CallOptions,
  ): Promise<Response> {
    const { channel } = this.#options;
    this.checkOpen();
    const bytes = method.request.encode(request);
    const answer = await this.again(options, async (timeoutMs) => {
      try {
        return await channel.unary(method.path, bytes, { timeoutMs });
      } catch (error) {
        throw options.repeatable ? error : inDoubt(error, bytes.length);
      }
    });
    const response = method.response.decode(answer);
    if (response.header !== undefined) this.seen(response.header);
    return response;
  }

  /** Tries `work` until it succeeds, fails for good, or the time is over. */
  async again<T>(options: CallOptions, work: (leftMs: number) => Promise<T>): Promise<T> {
    const { clock, random, requestTimeoutMs, hasSeveralEndpoints } = this.#options;
    const attemptTimeoutMs = hasSeveralEndpoints && options.repeatable ? attemptMs : Number.POSITIVE_INFINITY;
    const { what, repeatable, timeoutMs = requestTimeoutMs, isHopeless = () => false } = options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    let leftMs = timeoutMs;
    let failure: StoreError | undefined;
    for (let waitMs = firstWaitMs; ; waitMs = nextBackoffMs(waitMs, longestWaitMs)) {
      this.checkOpen();
      try {
        const answer = await work(Math.min(leftMs, attemptTimeoutMs));
        this.#noteAnswer();
        return answer;
      } catch (cause) {
        this.checkOpen();
        const { error, again, isLate, isUnreachable } = failureOf(cause, what);
        if (isLate || isUnreachable) this.leave();
        // Why it could not be done says more than that the time was over.
        if (failure === undefined || !isLate) failure = error;
        if (error.code === "Unavailable") this.#noteSilence(failure);
        else this.#noteAnswer();
        const jitteredMs = waitMs * (0.5 + random.fraction());
        leftMs = Math.floor(deadlineMs - clock.monotonicMs() - jitteredMs);
        const isOver = leftMs <= 0 || isHopeless(error);
        if (again === "never" || (again === "reads" && !repeatable) || isOver) throw failure;
        await sleep(clock, jitteredMs, this.#ending.signal);
      }
    }
  }

  #noteAnswer(): void {
    if (this.#isMissed) this.#options.log.info("etcd is responding again");
    this.#isMissed = false;
    this.#missedSinceMs = undefined;
  }

  /** Said once: the server answers hardly anything now, and this is why. */
  #noteSilence(error: StoreError): void {
    const { clock, log } = this.#options;
    const now = clock.monotonicMs();
    this.#missedSinceMs ??= now;
    // Before it has ever answered, who opens the store says so.
    if (this.#isMissed || this.clusterId === 0n || now - this.#missedSinceMs < outageWarningMs) return;
    this.#isMissed = true;
    log.warn("etcd is not responding; requests wait for it and fail if they time out", { reason: error.message });
  }

  /** The member that is asked does not answer, or has lost the others: perhaps another one is better. */
  leave(): void {
    const { channel, clock, hasSeveralEndpoints, onLeave } = this.#options;
    const now = clock.monotonicMs();
    if (!hasSeveralEndpoints || this.isClosed || now - this.#leftAtMs < leaveEveryMs) return;
    this.#leftAtMs = now;
    channel.leave();
    onLeave();
  }

  seen(header: Header): void {
    if (header.revision > this.revision) this.revision = header.revision;
    this.clusterId = header.clusterId;
    this.memberId = header.memberId;
  }

  get isClosed(): boolean {
    return this.#ending.signal.aborted;
  }

  checkOpen(): void {
    if (this.isClosed) throw closedError();
  }

  /** Calls under way fail, with the channel. */
  close(): void {
    this.#ending.abort();
    this.#options.channel.close();
  }
}

/** No server refuses a request of this size for it. */
const surelySmallBytes = 256 * 1024;

/** A small request that failed by size: the answer is too large for us, so that the request was carried out. */
function inDoubt(error: unknown, requestBytes: number): unknown {
  if (!(error instanceof GrpcError) || error.code !== grpcCodes.resourceExhausted) return error;
  if (requestBytes > surelySmallBytes || !isTooLarge(error)) return error;
  return new GrpcCallError(grpcCodes.unknown, error.message, { sent: true, cause: error });
}

export function closedError(): StoreError {
  return new StoreError("Unavailable", "The store is closed");
}

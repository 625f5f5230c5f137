/** Gets images onto this node before a pod needs them here. See "Fetching in advance" in DESIGN.md. */
import { abortAfter, type Clock, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import type { ContainerRuntime, ObservedImage, RegistryCredentials } from "../container/runtime.ts";
import type { ImageExchange } from "./exchange.ts";
import { isSameImage } from "./image_policy.ts";
import type { ImageOrigins } from "./origins.ts";
import type { ImageOffer, ImagePeers } from "./peers.ts";
import { ImagePuller } from "./puller.ts";

export interface PrefetcherOptions {
  readonly runtime: ContainerRuntime;
  readonly exchange: ImageExchange;
  readonly origins: ImageOrigins;
  readonly peers: ImagePeers;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface WantedImage {
  readonly image: string;
  /** Namespaces have their own credentials, so they do not share failures. */
  readonly namespace: string;
  /** The node that runs the image now. Its content is the one that counts. */
  readonly from?: string | undefined;
  readonly neverPulls?: boolean | undefined;
  credentials(): Promise<readonly RegistryCredentials[]>;
}

export interface PrefetchState {
  /** Completes the sentence "node n2 ...". */
  readonly problem?: string | undefined;
  readonly isFetching: boolean;
}

/** This node's image of one name, and the other node's. */
export interface ImagePair {
  readonly local: Pick<ObservedImage, "id" | "content" | "architecture">;
  readonly offer: ImageOffer;
}

/**
 * Decides what to do with a tag that both nodes have. The tag follows the other node only if it has moved there and not
 * here, so that a build on this node is never undone.
 */
export function planTag({ local, offer }: ImagePair, before: ImagePair | undefined): "keep" | "replace" | "differs" {
  if (isSameImage(local, offer) || (local.architecture ?? offer.architecture) !== offer.architecture) return "keep";
  if (before !== undefined && isSameImage(before.local, local) && !isSameImage(before.offer, offer)) return "replace";
  return offer.isPublic ? "keep" : "differs";
}

interface Entry {
  askedAtMs: number;
  running?: { readonly done: Promise<void>; readonly sinceMs: number } | undefined;
  problem?: string | undefined;
  failures: number;
  retryAtMs: number;
  lastPair?: ImagePair | undefined;
}

/** Shorter than fencing, so that a missing image is known before a failover promotes this node. */
const slowFetchMs = 20_000;
const fetchTimeoutMs = 30 * 60_000;
const [firstRetryMs, longestRetryMs] = [20_000, 10 * 60_000];
const forgetAfterMs = 3_600_000;

export class ImagePrefetcher {
  readonly #options: PrefetcherOptions;
  readonly #puller: ImagePuller;
  readonly #entries = new Map<string, Entry>();

  constructor(options: PrefetcherOptions) {
    this.#options = options;
    this.#puller = new ImagePuller(options.runtime, options.clock, options.exchange, options.origins);
  }

  /** Fetches the image if needed, and waits up to `waitMs`. The fetch outlives the call. */
  async ensure(wanted: WantedImage, waitMs: number, skipsBackOff: boolean): Promise<PrefetchState> {
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const [key, { askedAtMs }] of this.#entries) if (nowMs - askedAtMs > forgetAfterMs) this.#entries.delete(key);
    const key = `${wanted.namespace} ${wanted.from} ${wanted.image}`;
    const entry = this.#entries.get(key) ?? { askedAtMs: nowMs, failures: 0, retryAtMs: 0 };
    this.#entries.set(key, entry);
    entry.askedAtMs = nowMs;
    if (skipsBackOff) entry.retryAtMs = 0;
    entry.running ??= { sinceMs: nowMs, done: this.#run(wanted, entry) };
    const { done, sinceMs } = entry.running;
    const waited = new AbortController();
    const isFetching = await Promise.race([
      done.then(() => false),
      sleep(clock, waitMs, waited.signal).then(() => true),
    ]);
    waited.abort();
    const isSlow = isFetching && clock.monotonicMs() - sinceMs >= slowFetchMs;
    return {
      isFetching,
      problem: entry.problem ?? (isSlow ? `is still fetching the image ${wanted.image}` : undefined),
    };
  }

  /** Makes the tag refer to the image that it refers to on the node `from`. Returns the problem if that fails. */
  async replace(image: string, from: string | undefined): Promise<string | undefined> {
    const { runtime, peers } = this.#options;
    const [offer] = await peers.offers(image, from);
    if (offer === undefined) return `cannot get the image ${image}, because node ${from} does not offer it`;
    const isCurrent = async () => isSameImage((await runtime.imageStatus(image)) ?? { id: "" }, offer);
    let failure: string | undefined;
    // The first attempt may join a transfer of the earlier image.
    for (let attempt = 0; attempt < 2 && failure === undefined && !(await isCurrent()); attempt++)
      failure = await this.#transfer(image, from);
    return (await isCurrent()) ? undefined : `cannot get the image ${image}: ${failure ?? "its tag has moved again"}`;
  }

  async #run(wanted: WantedImage, entry: Entry): Promise<void> {
    entry.problem = await this.#check(wanted, entry).catch(
      (error: unknown) => `cannot get the image ${wanted.image}: ${describeError(error)}`,
    );
    entry.running = undefined;
  }

  async #check(wanted: WantedImage, entry: Entry): Promise<string | undefined> {
    const { runtime, peers, clock } = this.#options;
    const { image, from } = wanted;
    const local = await runtime.imageStatus(image);
    // Such an image is named after its content.
    if (local !== undefined && image.startsWith(builtImagePrefix)) return undefined;
    const [offer] = from === undefined ? [] : await peers.offers(image, from);
    if (local !== undefined) {
      if (offer === undefined) return undefined;
      const action = planTag({ local, offer }, entry.lastPair);
      if (action !== "replace") entry.lastPair = { local, offer };
      if (action === "keep") return undefined;
      if (action === "differs")
        return `has another image named ${image} than node ${from}. To use that of ${from}, remove this one with "docker rmi ${image}"`;
    }
    if (clock.monotonicMs() < entry.retryAtMs) return entry.problem;
    let failure = offer === undefined ? "" : await this.#transfer(image, from);
    // The registry may have other content under the name of an image that was built.
    if (failure !== undefined && offer?.isPublic !== false) failure = await this.#pull(wanted);
    entry.failures = failure === undefined ? 0 : entry.failures + 1;
    if (failure !== undefined) {
      entry.retryAtMs = clock.monotonicMs() + Math.min(firstRetryMs * 2 ** (entry.failures - 1), longestRetryMs);
      return `cannot get the image ${image}: ${failure}. Pull or build it there, or correct the workload's image or its pull secret`;
    }
    const fetched = await runtime.imageStatus(image);
    entry.lastPair = fetched && offer && { local: fetched, offer };
    return undefined;
  }

  /** Returns the cause of a failure. */
  #transfer(image: string, from: string | undefined): Promise<string | undefined> {
    return this.#withTimeLimit(async (signal) => {
      let failure = `node ${from} does not offer it`;
      const onFailure = (reason: string) => {
        failure = reason;
      };
      return (await this.#options.exchange.fetch(image, signal, onFailure, from)) === undefined ? failure : undefined;
    });
  }

  /** Returns the cause of a failure. */
  #pull({ image, neverPulls, credentials }: WantedImage): Promise<string | undefined> {
    return this.#withTimeLimit(async (signal) => {
      const container = { name: "prefetch", image, imagePullPolicy: neverPulls ? "Never" : "IfNotPresent" };
      const outcome = await this.#puller.ensure(container.name, container, () => undefined, signal, credentials);
      this.#puller.forget(container.name);
      return "image" in outcome ? undefined : (outcome.waiting.message ?? outcome.waiting.reason);
    });
  }

  async #withTimeLimit<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const timeout = abortAfter(this.#options.clock, fetchTimeoutMs);
    return work(AbortSignal.any([timeout.signal, this.#options.signal])).finally(timeout.cancel);
  }
}

/** Gets images onto this node before a pod needs them here. See "Fetching in advance" in DESIGN.md. */
import { abortAfter, type Clock, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import type { ExactImage } from "../../wherry_api/deploy/exact_images.ts";
import type { ContainerRuntime, RegistryCredentials } from "../container/runtime.ts";
import { findExactImage } from "./exact_images.ts";
import type { ImageExchange } from "./exchange.ts";
import { isSameImage } from "./image_policy.ts";
import type { ImageOrigins } from "./origins.ts";
import type { ImagePeers } from "./peers.ts";
import { ImagePuller } from "./puller.ts";

export interface PrefetcherOptions {
  readonly runtime: ContainerRuntime;
  readonly exchange: ImageExchange;
  readonly origins: ImageOrigins;
  readonly peers: ImagePeers;
  /** Calls `describe` on another node. Throws if that node does not answer. */
  describeOn(node: string, image: string): Promise<ImageIdentity | undefined>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface WantedImage {
  readonly image: string;
  /** If set, the tag is neither compared nor moved. */
  readonly exact?: ExactImage | undefined;
  /** Namespaces have their own credentials, so they do not share failures. */
  readonly namespace: string;
  /** The node that runs the image now. Its content is the one that counts. */
  readonly from?: string | undefined;
  readonly isFromDown?: boolean | undefined;
  readonly neverPulls?: boolean | undefined;
  readonly alwaysPulls?: boolean | undefined;
  credentials(): Promise<readonly RegistryCredentials[]>;
}

export interface PrefetchState {
  /** Completes the sentence "node n2 ...". */
  readonly problem?: string | undefined;
  /** True if `problem` is only a fetch that has recently begun. */
  readonly isRecentFetch?: boolean | undefined;
  readonly isFetching: boolean;
}

export interface ImageIdentity {
  readonly id: string;
  readonly content?: string | undefined;
  readonly architecture?: string | undefined;
  /** Whether the image came from the repository of its name. */
  readonly isPulled: boolean;
}

/** This node's image of one name, and the other node's. */
export interface ImagePair {
  readonly local: ImageIdentity;
  readonly remote: ImageIdentity;
}

const areBothPulled = ({ local, remote }: ImagePair) => local.isPulled && remote.isPulled;
const areComparable = ({ local, remote }: ImagePair) =>
  (local.architecture ?? remote.architecture) === (remote.architecture ?? local.architecture);
const differs = (pair: ImagePair) => areComparable(pair) && !isSameImage(pair.local, pair.remote);

/**
 * Decides what to do with a tag that both nodes have. The tag follows the other node if it has moved there and not
 * here. If that is unknown, it follows only if both images were pulled and no container here uses this one. So neither
 * a build on this node nor the update of another app is undone.
 */
export function planTag(
  now: ImagePair,
  before: ImagePair | undefined,
  isInUse: boolean,
): "keep" | "replace" | "differs" {
  const { local, remote } = now;
  if (isSameImage(local, remote)) return "keep";
  const follows =
    before === undefined
      ? areBothPulled(now) && !isInUse
      : isSameImage(before.local, local) && !isSameImage(before.remote, remote);
  if (!areComparable(now)) return follows && areBothPulled(now) ? "replace" : "keep";
  return follows ? "replace" : "differs";
}

function differenceProblem({ image, from, alwaysPulls }: WantedImage, pair: ImagePair): string | undefined {
  const cause = `has another image named ${image} than node ${from}`;
  const removal = `remove this one with "docker rmi ${image}"`;
  if (!areBothPulled(pair)) return `${cause}. To use that of ${from}, ${removal}`;
  // Such a pod starts with the registry's current image on either node.
  if (alwaysPulls) return undefined;
  return `${cause}. Pull it on both nodes, and restart the workload. If ${from} is lost, ${removal}`;
}

interface Entry {
  askedAtMs: number;
  running?: { readonly done: Promise<void>; readonly sinceMs: number } | undefined;
  problem?: string | undefined;
  failures: number;
  retryAtMs: number;
  /** What `planTag` compares with. It is not updated while the tag still has to follow. */
  lastPair?: ImagePair | undefined;
  /** The latest pair, which stands in for the other node while that does not answer. */
  seenPair?: ImagePair | undefined;
}

/** Shorter than fencing, so that a missing image is known before a failover promotes this node. */
const slowFetchMs = 20_000;
/** Until then, a fetch disarms failover but raises no finding. */
const overdueFetchMs = slowFetchMs + 60_000;
const fetchTimeoutMs = 30 * 60_000;
const firstRetryMs = 20_000;
const longestRetryMs = 10 * 60_000;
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
    const key = `${wanted.namespace} ${wanted.from} ${wanted.image} ${wanted.exact?.content}`;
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
    const fetchingForMs = isFetching ? clock.monotonicMs() - sinceMs : 0;
    if (entry.problem !== undefined || fetchingForMs < slowFetchMs) return { isFetching, problem: entry.problem };
    const isRecentFetch = fetchingForMs < overdueFetchMs;
    const slowness = isRecentFetch ? "is still fetching" : "needs more than a minute to fetch";
    return { isFetching, isRecentFetch, problem: `${slowness} the image ${wanted.image}` };
  }

  /** Identifies this node's image of that name, even if the node does not offer it. */
  async describe(image: string): Promise<ImageIdentity | undefined> {
    const found = await this.#options.runtime.imageStatus(image);
    if (found === undefined) return undefined;
    const { followsRegistry } = await this.#options.origins.policyWithSourceLookup(found, image);
    return { id: found.id, content: found.content, architecture: found.architecture, isPulled: followsRegistry };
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
    const { image, from, exact } = wanted;
    if (exact !== undefined && (await findExactImage(runtime, exact)) !== undefined) return undefined;
    // Such an image is named after its content.
    const isImmutable = image.startsWith(builtImagePrefix) || image.includes("@");
    if (isImmutable && !exact && (await runtime.imageStatus(image)) !== undefined) return undefined;
    const local = exact ? undefined : await this.describe(image);
    const remote = isImmutable || exact ? undefined : await this.#remoteImage(wanted, local, entry.seenPair);
    const pair = local && remote && { local, remote };
    entry.seenPair = pair;
    if (local !== undefined) {
      if (pair === undefined) return undefined;
      const isInUse =
        !isSameImage(local, pair.remote) &&
        (await runtime.list()).containers.some(({ state, imageId }) => state === "running" && imageId === local.id);
      const action = planTag(pair, entry.lastPair, isInUse);
      if (action !== "replace") {
        // The containers of a former holder are about to be removed, and then the tag can follow.
        if (action === "keep" || !isInUse) entry.lastPair = pair;
        entry.retryAtMs = 0;
        return action === "keep" ? undefined : differenceProblem(wanted, pair);
      }
    }
    if (clock.monotonicMs() < entry.retryAtMs) return entry.problem;
    const [offer] = from === undefined || wanted.isFromDown || exact ? [] : await peers.offers(image, from);
    let failure = offer === undefined ? `node ${from} does not offer it` : await this.#transfer(image, from);
    // The registry may have other content under the name of an image that was built.
    const mayPull = offer?.isPublic ?? (local === undefined || remote?.isPulled);
    if (failure !== undefined && mayPull) failure = await this.#pull(wanted, local !== undefined);
    const fetched = await this.describe(image);
    const outcome = fetched && remote && { local: fetched, remote };
    entry.seenPair = outcome;
    if (failure === undefined && !(outcome && differs(outcome))) {
      entry.failures = 0;
      entry.lastPair = outcome;
      return undefined;
    }
    entry.failures++;
    entry.retryAtMs = clock.monotonicMs() + Math.min(firstRetryMs * 2 ** (entry.failures - 1), longestRetryMs);
    // This pull must not count as a change by the owner, which would end the retries.
    if (fetched?.id !== local?.id) entry.lastPair = undefined;
    if (failure === undefined) return outcome && differenceProblem(wanted, outcome);
    return `cannot get the image ${image}: ${failure}. Pull or build it there, or correct the workload's image or its pull secret`;
  }

  /** Without the other node, its last answer holds until the owner removes or replaces the image here. */
  async #remoteImage(
    { image, from, isFromDown }: WantedImage,
    local: ImageIdentity | undefined,
    seen: ImagePair | undefined,
  ): Promise<ImageIdentity | undefined> {
    const remembered = seen?.local.id === local?.id ? seen?.remote : undefined;
    if (from === undefined || isFromDown) return remembered;
    return this.#options.describeOn(from, image).catch(() => remembered);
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
  #pull({ image, exact, neverPulls, credentials }: WantedImage, isPresent: boolean): Promise<string | undefined> {
    return this.#withTimeLimit(async (signal) => {
      const policy = isPresent ? "Always" : "IfNotPresent";
      const container = { name: "prefetch", image, imagePullPolicy: neverPulls ? "Never" : policy };
      const pull = [container.name, container, () => undefined, signal, credentials] as const;
      const outcome = await (exact ? this.#puller.ensureExact(exact, ...pull) : this.#puller.ensure(...pull));
      this.#puller.forget(container.name);
      return "image" in outcome ? undefined : (outcome.waiting.message ?? outcome.waiting.reason);
    });
  }

  async #withTimeLimit<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const timeout = abortAfter(this.#options.clock, fetchTimeoutMs);
    return work(AbortSignal.any([timeout.signal, this.#options.signal])).finally(timeout.cancel);
  }
}

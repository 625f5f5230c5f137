/** A builder that is started before its build has arrived. See "Starting early" in ../DESIGN.md. */
import { sleep, type Timer } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import type { BuilderJob } from "../operations.ts";
import { type ExecuteOptions, type StartedBuilder, startBuilder } from "./execute.ts";
import { diskShortageError, memoryLimitOf, type NodeResources, rankedHeadroomBytes } from "./resources.ts";

/** How long a builder waits for its build. */
const waitLimitMs = 10_000;
/** How long an unneeded builder's daemon may finish its start, because killing it then could damage the cache. */
const startGraceMs = 2000;
/** What the node must have to spare without swap, so that a builder that may go unused takes no scarce memory. */
const minSpareBytes = { toStart: 384 * 2 ** 20, onceStarted: 256 * 2 ** 20 };

const settingsOf = ({ namespaceUid, deniedAddresses, deniedIpv6Addresses, egress }: BuilderJob) => [
  namespaceUid,
  deniedAddresses,
  deniedIpv6Addresses ?? null,
  egress ?? null,
];

export class EarlyBuilder {
  readonly #options: ExecuteOptions;
  readonly #job: BuilderJob;
  /** Undefined if no builder was started. */
  readonly #starting: Promise<StartedBuilder | undefined>;
  readonly #expiry: Timer;
  readonly #ended = Promise.withResolvers<void>();
  #isWaiting = true;

  /** The builder starts after `earlierWork`, which may still use the caches. */
  constructor(options: ExecuteOptions, job: BuilderJob, earlierWork: Promise<unknown>) {
    this.#options = options;
    this.#job = job;
    this.#expiry = options.clock.schedule(waitLimitMs, () => void this.discard());
    this.#starting = earlierWork
      .then(() => this.#start())
      .catch((error: unknown) => {
        // The build starts its own builder, and reports the error if it recurs.
        options.log.debug("cannot start a builder early", { error: describeError(error) });
        return undefined;
      });
    void this.#starting.then((started) => (started === undefined ? this.discard() : undefined));
  }

  /** Resolves when a build has taken the builder, or when it has been removed. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /** Hands the builder over if it is as good as a new one for this job. Otherwise removes it. Never throws. */
  async take(job: BuilderJob): Promise<StartedBuilder | undefined> {
    const started = equalJson(settingsOf(job), settingsOf(this.#job)) ? await this.#starting : undefined;
    if (started === undefined || !(await this.#isUsable(started)) || !this.#stopWaiting()) {
      await this.discard();
      return undefined;
    }
    this.#ended.resolve();
    return started;
  }

  /** Removes the builder, unless a build has taken it. Never throws. */
  discard(): Promise<void> {
    if (this.#stopWaiting()) void this.#remove().then(this.#ended.resolve);
    return this.ended;
  }

  /** Returns true only to its first caller, which then owns the builder. */
  #stopWaiting(): boolean {
    const wasWaiting = this.#isWaiting;
    this.#isWaiting = false;
    this.#expiry.cancel();
    return wasWaiting;
  }

  async #start(): Promise<StartedBuilder | undefined> {
    const hasRoom = this.#hasRoom(await this.#options.measureResources(), minSpareBytes.toStart);
    return hasRoom && this.#isWaiting ? startBuilder(this.#options, this.#job) : undefined;
  }

  #hasRoom(resources: NodeResources, spareBytes: number): boolean {
    const hasDiskSpace = diskShortageError(this.#options.nodeName, resources) === undefined;
    return hasDiskSpace && rankedHeadroomBytes(resources) >= spareBytes;
  }

  /** A failure is left to a new builder, whose build can tell a damaged cache or a shortage from other causes. */
  async #isUsable({ builder, memory }: StartedBuilder): Promise<boolean> {
    const { measureResources, settings } = this.#options;
    const isReady = await builder.ready().then(
      () => true,
      () => false,
    );
    const resources = await measureResources();
    const limitNow = memoryLimitOf(resources, settings.memoryBytes);
    const hasLowerLimit =
      memory.bytes < limitNow.bytes || memory.bytes + memory.swapBytes < limitNow.bytes + limitNow.swapBytes;
    return isReady && this.#hasRoom(resources, minSpareBytes.onceStarted) && !hasLowerLimit;
  }

  async #remove(): Promise<void> {
    const { clock, log } = this.#options;
    const builder = (await this.#starting)?.builder;
    if (builder === undefined) return;
    const done = new AbortController();
    await Promise.race([builder.ready().catch(() => undefined), sleep(clock, startGraceMs, done.signal)]);
    done.abort();
    await builder.remove().catch((error) => log.warn("cannot remove the builder", { error: describeError(error) }));
  }
}

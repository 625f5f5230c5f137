/** Runs one build on this node, from starting its builder container to loading the image into the node's Docker. */
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { wholeMebibytes } from "../../../lib/byte_size.ts";
import { humanDuration } from "../../../lib/duration.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { type ImageExchange, normalizedTag } from "../../../node/images/exchange.ts";
import { checkedArchive } from "../context/checked_archive.ts";
import { InputsDigest } from "../context/inputs_digest.ts";
import { builtImageName, builtImagePrefix } from "../image_name.ts";
import type { BuilderJob, BuildJob, NodeBuild, Progress } from "../operations.ts";
import { BuildFailed, buildFailedError, contextDirectory } from "../protocol.ts";
import type { BuildSettings } from "../settings.ts";
import { baseImagesToCopy } from "./base_images.ts";
import { BuildLog } from "./build_log.ts";
import type { Builder, BuilderHost, UpperLayers } from "./builder.ts";
import { buildKitFailure } from "./buildkit_failure.ts";
import type { BuildCaches } from "./cache.ts";
import type { ContextUpload } from "./context_upload.ts";
import { loginSecretsOf } from "./docker_config.ts";
import { ResolvedBases } from "./resolved_bases.ts";
import {
  lowDiskError,
  type MemoryLimit,
  memoryLimitOf,
  type NodeResources,
  outOfMemoryError,
  resourceShortageError,
} from "./resources.ts";

export interface ExecuteOptions {
  readonly nodeName: string;
  readonly settings: BuildSettings;
  readonly builderHost: BuilderHost;
  readonly caches: Pick<BuildCaches, "open" | "delete" | "deleteAll" | "trim">;
  readonly runtime: Pick<ContainerRuntime, "imageStatus" | "imageAccounts" | "loadMissingLayers">;
  readonly images: Pick<ImageExchange, "offer" | "archive" | "fetch">;
  readonly clock: Clock;
  readonly log: Log;
  measureResources(): Promise<NodeResources>;
  /** Called before an image is loaded into the node's Docker. */
  onStoring(image: string, upperLayers: UpperLayers | undefined): void;
}

export interface BuildHandle {
  readonly job: BuildJob;
  readonly upload: ContextUpload;
  /** Abort this with a BuildFailed to stop the build. */
  readonly stop: AbortController;
  report(progress: Progress): void;
  /** Gets the result as soon as the image is stored, so that a deploy does not wait for the cleanup. */
  deliver(result: NodeBuild): void;
}

/** How often the node's resources are checked and new log output is sent. */
const watchIntervalMs = 250;

export interface StartedBuilder {
  readonly builder: Builder;
  readonly memory: MemoryLimit;
}

/** The caller must remove the builder, or pass it to `executeBuild`. */
export async function startBuilder(options: ExecuteOptions, job: BuilderJob): Promise<StartedBuilder> {
  const { settings, builderHost, caches } = options;
  const memory = memoryLimitOf(await options.measureResources(), settings.memoryBytes);
  const builder = await builderHost.start({
    cacheDirectory: await caches.open(job.namespaceUid),
    memoryBytes: memory.bytes,
    swapBytes: memory.swapBytes,
    deniedAddresses: job.deniedAddresses,
    deniedIpv6Addresses: job.deniedIpv6Addresses,
    egress: job.egress,
  });
  return { builder, memory };
}

/** Runs the build, and throws BuildFailed if it fails. The builder is always removed before this function finishes. */
export async function executeBuild(
  options: ExecuteOptions,
  build: BuildHandle,
  { builder, memory }: StartedBuilder,
): Promise<void> {
  const { nodeName, settings, caches, clock } = options;
  const { job, stop } = build;
  const { registryLogins = [] } = job;
  const buildLog = new BuildLog([...Object.values(job.spec.secrets), ...loginSecretsOf(registryLogins)]);
  const sendLog = () => {
    const text = buildLog.read();
    if (text !== "") build.report({ type: "log", text });
  };
  const removeBuilder = () =>
    builder.remove().catch((error) => options.log.warn("cannot remove the builder", { error: describeError(error) }));
  const timer = clock.schedule(settings.timeoutMs, () => stop.abort(timeoutError(options)));
  const watchController = childAbortController(stop.signal);
  const builderRemoved = watchResources(options, stop, watchController.signal, sendLog).then(removeBuilder);
  let isCacheUsable = true;
  try {
    stop.signal.throwIfAborted();
    const swap = memory.swapBytes > 0 ? ` and ${wholeMebibytes(memory.swapBytes)}Mi of swap` : "";
    buildLog.write(Buffer.from(`Building on ${nodeName} with ${wholeMebibytes(memory.bytes)}Mi of memory${swap}\n`));
    if (job.egress !== undefined)
      buildLog.write(Buffer.from("The namespace's NetworkPolicies limit this build's connections and image pulls\n"));
    build.report({ type: "upload" });
    const inputs = new InputsDigest();
    await builder.unpack(checkedArchive(build.upload.read(), uploadedDirectories(job), inputs));
    const offers = await offerBaseImages(options, job, stop.signal);
    // If the builder's Docker daemon fails to start, assume that the cache is corrupt. In that case `ready` throws, and
    // the flag stays false.
    isCacheUsable = false;
    await builder.ready();
    isCacheUsable = true;
    try {
      const { discardsCache, ...stored } = await buildAndStore(options, build, builder, buildLog, offers);
      isCacheUsable = !discardsCache;
      sendLog();
      build.deliver({ ...stored, inputs: inputs.of(job.spec) });
    } finally {
      if (!stop.signal.aborted) await pruneCache(options, job, builder);
    }
  } catch (error) {
    const wasStopped = stop.signal.aborted;
    const isOom = !wasStopped && (await builder.wasOomKilled().catch(() => false));
    const buildError = isOom
      ? outOfMemoryError(nodeName, memory)
      : toBuildError(nodeName, wasStopped ? stop.signal.reason : error);
    // Discard the cache if the disk is full or the builder failed to start. A failed start does not count if the build
    // was stopped or OOM-killed, because then the cache was not the cause.
    isCacheUsable = buildError.failure.reason !== "DiskFull" && (isCacheUsable || wasStopped || isOom);
    throw buildError;
  } finally {
    timer.cancel();
    watchController.abort();
    await builderRemoved;
    buildLog.end();
    sendLog();
    if (!isCacheUsable) await caches.delete(job.namespaceUid);
  }
}

export function toBuildError(nodeName: string, error: unknown): BuildFailed {
  if (error instanceof BuildFailed) return error;
  const cause = describeError(error);
  if (/no space left on device|ENOSPC/i.test(cause)) return lowDiskError(nodeName);
  return buildFailedError("BuilderFailed", `the build failed on ${nodeName}: ${cause}`);
}

function timeoutError({ nodeName, settings }: ExecuteOptions): BuildFailed {
  const limit = `its time limit of ${humanDuration(settings.timeoutMs)} on ${nodeName}`;
  return buildFailedError(
    "TimedOut",
    `the build exceeded ${limit}. To raise the limit, start that node with --build-timeout`,
  );
}

function uploadedDirectories({ spec }: BuildJob): string[] {
  const additional = spec.contexts.flatMap(({ image }, index) => (image === undefined ? contextDirectory(index) : []));
  return [contextDirectory(), ...additional];
}

/** Stops the build if the node runs short of memory or disk space. Returns when `signal` is aborted. */
async function watchResources(
  { nodeName, clock, measureResources }: ExecuteOptions,
  stop: AbortController,
  signal: AbortSignal,
  onTick: () => void,
): Promise<void> {
  while (!signal.aborted) {
    const shortage = resourceShortageError(nodeName, await measureResources());
    if (shortage !== undefined && !signal.aborted) stop.abort(shortage);
    await sleep(clock, watchIntervalMs, signal);
    onTick();
  }
}

async function buildAndStore(
  options: ExecuteOptions,
  { job, stop, report }: BuildHandle,
  builder: Builder,
  buildLog: BuildLog,
  offers: BaseOffers,
): Promise<NodeBuild & { readonly discardsCache: boolean }> {
  const { runtime, images } = options;
  const bases = new ResolvedBases();
  await removeStaleImages(options, builder, offers);
  for (const [name, nodeImage] of offers) {
    if (nodeImage === undefined) continue;
    bases.add(nodeImage.digest ?? nodeImage.content ?? nodeImage.id);
    if (nodeImage.content !== undefined && nodeImage.content === (await builder.imageDigest(name))) continue;
    const archive = await images.archive(name, nodeImage.id, stop.signal);
    if (archive !== undefined) await builder.loadImage(archive);
  }
  const result = await builder.build(job.spec, job.registryLogins ?? [], (bytes) => {
    buildLog.write(bytes);
    bases.readOutput(bytes);
  });
  buildLog.end();
  if (result === undefined) throw new BuildFailed(buildKitFailure(buildLog.tail));
  const { digest, layers = [], upperLayers, hasOutdatedCache = false, ...details } = result;
  const image = builtImageName(job.namespace, job.spec.name, digest);
  options.onStoring(image, upperLayers);
  report({ type: "storing", image });
  const archive = async (skippedLayerCount: number) =>
    skippedLayerCount > 0 && upperLayers ? upperLayers(skippedLayerCount) : builder.exportBuiltImage();
  const isNew = (await runtime.imageStatus(image)) === undefined;
  if (isNew) await runtime.loadMissingLayers({ name: image, layers, archive }, stop.signal);
  // The runtime caches these for the image's first container, which reports any failure.
  runtime
    .imageStatus(image)
    .then((stored) => stored && runtime.imageAccounts(stored.id))
    .catch(() => undefined);
  return {
    built: { image, ...details },
    layers: [...layers],
    bases: bases.digest(job.spec.dockerfile),
    // An outdated cache stays until an image changes, because only it can reproduce the images that run now.
    discardsCache: hasOutdatedCache && isNew,
  };
}

/** Prunes to half of the limit, because the cache directory also holds base images, which BuildKit does not count. */
const pruneCache = ({ settings, log }: ExecuteOptions, job: BuildJob, builder: Builder) =>
  builder
    .prune(Math.floor(settings.cacheBytes / 2), job.oldestBuildAtMs)
    .catch((error) => log.debug("cannot prune the build cache", { error: describeError(error) }));

/** By normalized name. An image that the node lacks or does not share has no offer. */
type BaseOffers = ReadonlyMap<string, BaseOffer>;
type BaseOffer = Awaited<ReturnType<ImageExchange["offer"]>>;

/** Needs no builder, so it runs while the builder's daemon starts. */
async function offerBaseImages(
  { images, runtime }: ExecuteOptions,
  job: BuildJob,
  signal: AbortSignal,
): Promise<BaseOffers> {
  const offers = new Map<string, BaseOffer>();
  for (const name of baseImagesToCopy(job.spec, job.namespace)) {
    // Fetch a missing Wherry-built base image, because it may have been built on another node.
    if (name.startsWith(builtImagePrefix) && (await runtime.imageStatus(name)) === undefined)
      await images.fetch(name, signal, () => {});
    offers.set(name, await images.offer(name));
  }
  return offers;
}

/**
 * Removes the builder's copies of images that the node has since replaced, deleted or stopped sharing. BuildKit would
 * otherwise use such a copy for as long as the cache exists.
 */
async function removeStaleImages({ images }: ExecuteOptions, builder: Builder, offers: BaseOffers): Promise<void> {
  for (const tag of await builder.imageTags()) {
    const nodeImage = offers.get(normalizedTag(tag) ?? "") ?? (await images.offer(tag));
    if (nodeImage === undefined || nodeImage.content !== (await builder.imageDigest(tag)))
      await builder.removeImage(tag);
  }
}

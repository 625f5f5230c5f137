/**
 * Sets up image builds on a node: creates the build queue and caches, and implements the RPC operations that servers
 * call.
 */

import type { BuilderHost } from "../../apps/builds/node/builder.ts";
import { BuiltImages } from "../../apps/builds/node/built_images.ts";
import { BuildCaches } from "../../apps/builds/node/cache.ts";
import { copiedFilesIn } from "../../apps/builds/node/copied_files.ts";
import { BuildQueue } from "../../apps/builds/node/queue.ts";
import { diskShortageError, type NodeResources } from "../../apps/builds/node/resources.ts";
import {
  checkImage,
  copyImage,
  downloadBuiltImage,
  listImageFiles,
  prepareBuild,
  removeCaches,
  removeImages,
  runBuild,
  startBuilderEarly,
  writeContext,
} from "../../apps/builds/operations.ts";
import { pieceBytes } from "../../apps/builds/protocol.ts";
import type { NodeRpcClient, OperationContext } from "../../cluster/rpc/operation.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import { swapRoomBytes } from "../../node/eviction/swap_room.ts";
import type { ImageExchange } from "../../node/images/exchange.ts";
import type { ImageOrigins } from "../../node/images/origins.ts";
import { hostMemory } from "../../node/metrics/host_stats.ts";
import type { Config } from "../config/config.ts";
import type { ServerEnv } from "../server_env.ts";

export interface NodeBuilds {
  /** The RPC handlers, by operation name. Each handler validates its own request body. */
  readonly operations: Readonly<
    Record<BuildOperationName, (body: unknown, context: OperationContext<unknown>) => Promise<unknown>>
  >;
  /** Streams a built image as an archive. */
  archive(body: unknown, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  /** Frees memory or disk space by stopping the running build or deleting the build caches. */
  readonly reclaim: BuildQueue["reclaim"];
}

type BuildOperationName = (
  | typeof prepareBuild
  | typeof startBuilderEarly
  | typeof runBuild
  | typeof writeContext
  | typeof copyImage
  | typeof checkImage
  | typeof listImageFiles
  | typeof removeImages
  | typeof removeCaches
)["name"];

interface Dependencies {
  readonly nodeRpc: NodeRpcClient;
  readonly runtime: ContainerRuntime;
  readonly images: ImageExchange;
  readonly origins: ImageOrigins;
  readonly cacheDirectory: string;
}

const unsupportedBuilderHost: BuilderHost = {
  whyCannotBuild: async () => "its container runtime cannot build images",
  start: () => Promise.reject(new Error("its container runtime cannot build images")),
};

export async function openNodeBuilds(
  { nodeRpc, runtime, images, origins, cacheDirectory }: Dependencies,
  config: Config,
  env: ServerEnv,
): Promise<NodeBuilds> {
  const { clock } = env;
  const measureResources = resourceMeter(runtime, config, env);
  const builtImages = new BuiltImages(runtime, nodeRpc, clock, async (pendingBytes) =>
    diskShortageError(config.nodeName, await measureResources(), pendingBytes),
  );
  images.readUpperLayers = (tag, skippedLayerCount) => builtImages.readUpperLayers(tag, skippedLayerCount);
  const queue = new BuildQueue({
    nodeName: config.nodeName,
    settings: config.builds,
    builderHost: (await env.loadBuilderHost?.()) ?? unsupportedBuilderHost,
    caches: new BuildCaches({ directory: cacheDirectory, files: env.podFiles, disks: env.diskStats, clock }),
    runtime,
    images,
    clock,
    log: env.log.with({ area: "builds" }),
    measureResources,
    onStoring: (image, upperLayers) => builtImages.markLatest(image, upperLayers),
  });
  return {
    operations: {
      "build-prepare": (body) => {
        const { namespace, key } = prepareBuild.request.parse(body);
        return queue.prepare(namespace, key);
      },
      "build-start-early": async (body, { signal }) => {
        await queue.startEarly(startBuilderEarly.request.parse(body), signal);
        return {};
      },
      "build-run": (body, context) => queue.run(runBuild.request.parse(body), context),
      "build-context": async (body) => {
        const { piece, ...sender } = writeContext.request.parse(body);
        await queue.writeContextPiece(sender, piece);
        // Report the chunk's size, so that the JavaScript garbage collector runs periodically during a large upload.
        env.collectTransferGarbage?.(pieceBytes);
        return {};
      },
      "build-copy-image": async (body, { signal }) => {
        const added = await builtImages.copy(copyImage.request.parse(body), signal);
        if (added !== undefined) await origins.recordCopy(added);
        return {};
      },
      "build-check-image": async (body) => ({ isPresent: await builtImages.has(checkImage.request.parse(body).image) }),
      "build-list-files": async (body, { signal }) => {
        const archive = await runtime.saveImage(listImageFiles.request.parse(body).image, signal);
        return { paths: await copiedFilesIn(archive) };
      },
      "build-remove-caches": async (body) => {
        await queue.deleteCaches(removeCaches.request.parse(body).keptNamespaceUids);
        return {};
      },
      "build-remove-images": async (body) => {
        const { images: names, keptIds, isNamespaceDeleted } = removeImages.request.parse(body);
        return { inUse: await builtImages.remove(names, keptIds, isNamespaceDeleted) };
      },
    },
    archive(body, signal) {
      const { image, skippedLayerCount = 0 } = downloadBuiltImage.request.parse(body);
      return builtImages.archive(image, skippedLayerCount, signal);
    },
    reclaim: (resource) => queue.reclaim(resource),
  };
}

/** Returns a function that measures the node's free memory and disk space, and never throws. */
function resourceMeter(
  runtime: ContainerRuntime,
  { dataDir, node }: Config,
  { kernelFiles, diskStats }: ServerEnv,
): () => Promise<NodeResources> {
  let imageDirectory: string | undefined;
  return async () => {
    imageDirectory ??= await runtime.imageDirectory().catch(() => undefined);
    const [nodefs, imagefs] = await Promise.all([
      diskStats.fileSystem(dataDir),
      imageDirectory === undefined ? undefined : diskStats.fileSystem(imageDirectory),
    ]);
    const { MemTotal: memoryBytes = 0, MemAvailable: availableMemoryBytes = 0 } = hostMemory(kernelFiles);
    const { thresholds } = node.eviction;
    const memory = { memoryBytes, availableMemoryBytes, swapRoomBytes: swapRoomBytes(thresholds, kernelFiles) };
    return { thresholds, ...memory, nodefs, imagefs };
  };
}

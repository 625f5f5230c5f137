/** Registers a node's RPC operations for image builds. Their code and schemas are loaded on the first call. */
import { z } from "zod";
import type { NodeRpcClient, OperationHandlers } from "../../cluster/rpc/operation.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import type { EvictionOptions } from "../../node/eviction/eviction.ts";
import type { ImageExchange } from "../../node/images/exchange.ts";
import type { ImageOrigins } from "../../node/images/origins.ts";
import type { Config } from "../config/config.ts";
import type { ServerEnv } from "../server_env.ts";
import type { NodeBuilds } from "./node_builds.ts";

export interface BuildDependencies {
  readonly handlers: OperationHandlers;
  readonly nodeRpc: NodeRpcClient;
  readonly runtime: ContainerRuntime;
  readonly origins: ImageOrigins;
  /** Returns the service that transfers images between nodes, or undefined until the kubelet runs. */
  images(): ImageExchange | undefined;
}

const operationNames = [
  "build-prepare",
  "build-start-early",
  "build-run",
  "build-context",
  "build-copy-image",
  "build-check-image",
  "build-list-files",
  "build-remove-images",
  "build-remove-caches",
] as const;

/**
 * Registers the operations. The eviction manager calls `reclaimBuilds` to stop builds and delete their caches.
 */
export function startBuilds(
  { handlers, images, ...dependencies }: BuildDependencies,
  config: Config,
  env: ServerEnv,
): { readonly reclaimBuilds: NonNullable<EvictionOptions["reclaimBuilds"]>; readonly isBuilding: () => boolean } {
  const cacheDirectory = `${config.dataDir}/build-cache`;
  let builds: Promise<NodeBuilds> | undefined;
  const load = () => {
    const exchange = images();
    if (exchange === undefined) throw new StatusError(503, "ServiceUnavailable", "the node is starting");
    builds ??= import("./node_builds.ts").then(({ openNodeBuilds }) =>
      openNodeBuilds({ ...dependencies, images: exchange, cacheDirectory }, config, env),
    );
    return builds;
  };
  // Accept any value here, because the lazily loaded handlers validate the requests.
  const anyValueSchema = z.unknown();
  const definition = {
    allowed: "servers",
    request: anyValueSchema,
    result: anyValueSchema,
    progress: anyValueSchema,
  } as const;
  let buildCount = 0;
  for (const name of operationNames)
    handlers.handle({ ...definition, name }, async (body, context) => {
      const { operations } = await load();
      if (name === "build-run") buildCount++;
      try {
        return await operations[name](body, context);
      } finally {
        if (name === "build-run") buildCount--;
      }
    });
  handlers.serve({ ...definition, name: "build-image-archive" }, async (body, signal) =>
    (await load()).archive(body, signal),
  );
  const reclaimBuilds = async (resource: "memory" | "disk") => {
    const hasNothingToReclaim = builds === undefined && (await env.podFiles.list(cacheDirectory)).length === 0;
    return !hasNothingToReclaim && (await load()).reclaim(resource);
  };
  return { reclaimBuilds, isBuilding: () => buildCount > 0 };
}

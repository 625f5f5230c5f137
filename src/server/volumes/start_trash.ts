import { NodeTrash } from "../../volumes/trash/node_trash.ts";
import { serveTrash } from "../../volumes/trash/operations.ts";
import type { VolumeContext } from "./volume_context.ts";

export function startTrash({ handlers, config, env, lifecycle }: VolumeContext): NodeTrash {
  const { clock, random, disk, diskStats } = env;
  const trash = new NodeTrash({
    clock,
    random,
    disk,
    diskStats,
    log: env.log.with({ area: "trash" }),
    directories: env.storageDirectories,
    dataDir: config.dataDir,
    baseDirectory: config.localStoragePath,
    retentionMs: config.trashRetentionMs,
    thresholds: config.node.eviction.thresholds,
  });
  serveTrash(handlers, trash, diskStats);
  lifecycle.run("trash", trash.run(lifecycle.ending));
  return trash;
}

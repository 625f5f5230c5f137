import { EventRecorder } from "../../client/events.ts";
import { NodeTrash } from "../../data/volumes/trash/node_trash.ts";
import { readTrashOf, serveTrash } from "../../data/volumes/trash/operations.ts";
import { isClaimRestored } from "../../data/volumes/trash/restored_claims.ts";
import type { VolumeContext } from "./volume_context.ts";

/** Starts this node's trash, which retains the data of deleted volumes for a while so that it can be recovered. */
export function startTrash(context: VolumeContext): NodeTrash {
  const { client, handlers, config, env, lifecycle } = context;
  const { clock, random, disk, diskStats } = env;
  const { nodeName } = config;
  const log = env.log.with({ area: "trash" });
  const events = new EventRecorder({ client, clock, log, component: "trash", host: nodeName });
  // Use the node's name as its UID, as the kubelet does in its events.
  const node = { apiVersion: "v1", kind: "Node", metadata: { name: nodeName, uid: nodeName } };
  const trash = new NodeTrash({
    clock,
    random,
    disk,
    diskStats,
    log,
    directories: env.storageDirectories,
    dataDir: config.dataDir,
    baseDirectory: config.localStoragePath,
    retentionMs: config.trashRetentionMs,
    thresholds: config.node.eviction.thresholds,
    listOnNode: (otherNode) => readTrashOf(context, otherNode),
    isClaimRestored: (entry) => isClaimRestored(client, entry),
    onPurgedEarly({ volume: { metadata, spec }, reason }, hasOtherCopy) {
      const volumeDescription = spec.claimRef?.name
        ? `claim ${spec.claimRef.namespace}/${spec.claimRef.name}`
        : metadata.name;
      const outcome = hasOtherCopy ? "Nothing is lost" : "It can no longer be undeleted";
      const message = `the ${reason} data of ${volumeDescription} was purged from the trash early, because its disk is short of space. ${outcome}`;
      events.report(node, hasOtherCopy ? "Normal" : "Warning", "TrashPurgedEarly", message);
    },
  });
  serveTrash(handlers, trash, { client, diskStats, nodeName, savedFiles: context.savedFiles });
  lifecycle.trackTask("trash", trash.run(lifecycle.stopSignal));
  return trash;
}

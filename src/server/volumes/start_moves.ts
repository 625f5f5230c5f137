import { NodeConversions } from "../../data/volumes/convert/node_conversions.ts";
import { NodeMoves } from "../../data/volumes/move/node_moves.ts";
import type { Trash } from "../../data/volumes/trash/trash.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { VolumeContext } from "./volume_context.ts";

/** Serves the RPC operations that move a volume to or from this node, or into this node's pool. */
export function startMoves(context: VolumeContext, trash: Trash): void {
  const { config, env, lifecycle } = context;
  const log = env.log.with({ area: "volume-move" });
  const unsupported = () => Promise.reject(new StatusError(501, "NotImplemented", "this node cannot copy volumes"));
  const options = {
    ...context,
    log,
    trash,
    docker: env.dockerVolumes?.(context.clusterUid),
    nodeName: config.nodeName,
    baseDirectory: config.localStoragePath,
    files: env.podFiles,
    directories: env.storageDirectories,
    loadCopier: env.loadDirectoryCopier ?? unsupported,
  };
  new NodeConversions({ ...options, pool: env.pool, findWatchdogProblem: env.findWatchdogProblem }).serve(
    context.handlers,
  );
  const moves = new NodeMoves(options);
  moves.serve(context.handlers);
  const stagingCleanup = moves.removeStaleStaging().catch((error: unknown) => {
    if (lifecycle.stopSignal.aborted) return;
    log.warn("cannot remove the partial copies of interrupted moves", { error: describeError(error) });
  });
  lifecycle.trackTask("volume moves", stagingCleanup);
}

/** The node RPC that reports whether any container on the node may still use a volume. */
import { z } from "zod";
import type { Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { PodFiles } from "../../../node/host.ts";
import { isLocalVolumeInUse } from "../../../node/volumes/local_storage.ts";

export const volumeInUseOperation: Operation<{ volumeName: string }, { isInUse: boolean }> = {
  name: "volume-use",
  allowed: "admins",
  request: z.object({ volumeName: z.string().min(1) }),
  result: z.object({ isInUse: z.boolean() }),
};

/**
 * Registers the RPC handler. Each pod's directory has a marker file for every local volume that the pod uses, and the
 * handler looks for those files. A marker is removed only after the pod's containers have exited, so even a
 * force-deleted pod is detected.
 */
export function serveVolumeUse(handlers: OperationHandlers, files: PodFiles, podsDir: string): void {
  handlers.handle(volumeInUseOperation, async ({ volumeName }) => ({
    isInUse: await isLocalVolumeInUse(files, podsDir, volumeName),
  }));
}

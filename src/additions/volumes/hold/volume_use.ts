/** The operation by which a node confirms that none of its containers can use a volume. */
import { z } from "zod";
import type { PodFiles } from "../../../node/host.ts";
import { isLocalVolumeInUse } from "../../../node/volumes/local_storage.ts";
import type { Operation, OperationHandlers } from "../../rpc/operation.ts";

export const volumeUse: Operation<{ volumeName: string }, { isInUse: boolean }> = {
  name: "volume-use",
  allowed: "admins",
  request: z.object({ volumeName: z.string().min(1) }),
  result: z.object({ isInUse: z.boolean() }),
};

/**
 * The result comes from the markers in the pods' directories. They are removed only after a pod's containers have
 * exited, so the result also covers a pod that was force-deleted from the API.
 */
export function serveVolumeUse(handlers: OperationHandlers, files: PodFiles, podsDir: string): void {
  handlers.handle(volumeUse, async ({ volumeName }) => ({
    isInUse: await isLocalVolumeInUse(files, podsDir, volumeName),
  }));
}

/** The node's side of `wherry volume adopt PATH`. See "Bind mounts" in `node/volumes/DESIGN.md`. */
import { z } from "zod";
import type { Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { PodFiles } from "../../../node/host.ts";
import { findMissingMountsIn, type MountRecorder, recordMount } from "../../../node/volumes/bind_mounts.ts";
import { restoreDirectoryName } from "../../../wherry_api/storage/host_paths.ts";

const AdoptRequest = z.object({ path: z.string().startsWith("/"), allowEmpty: z.boolean().optional() });
type AdoptRequest = z.infer<typeof AdoptRequest>;

/** Accepts the present file system of the bind mounts in `path` whose mount is missing, and returns their paths. */
export const adoptBindMountsOperation: Operation<AdoptRequest, { paths: string[] }> = {
  name: "bind-mounts-adopt",
  allowed: "admins",
  request: AdoptRequest,
  result: z.object({ paths: z.array(z.string()) }),
};

type Host = MountRecorder & { readonly files: Pick<PodFiles, "kindOf"> };

async function hasData({ files }: Host, path: string): Promise<boolean> {
  const kind = await files.kindOf(path);
  if (kind !== "directory") return kind !== undefined;
  return (await files.list(path)).some((name) => name !== restoreDirectoryName && name !== "lost+found");
}

export async function adoptBindMounts(host: Host, request: AdoptRequest): Promise<string[]> {
  const missingMounts = await findMissingMountsIn(host, request.path);
  for (const { path, mountPoint, node } of missingMounts)
    if (!request.allowEmpty && !(await hasData(host, path)))
      throw new StatusError(
        409,
        "Conflict",
        `nothing was adopted, because ${path} on node ${node} has no files. Mount its disk at ${mountPoint}, or copy the data to ${path}. To start without the data, add --allow-empty`,
      );
  for (const { path } of missingMounts) await recordMount(host, path, { replacesMissing: true });
  return missingMounts.map(({ path }) => path);
}

export function serveBindMountAdoption(handlers: OperationHandlers, host: Host): void {
  handlers.handle(adoptBindMountsOperation, async (request) => ({ paths: await adoptBindMounts(host, request) }));
}

/** Tells a deploy from another computer whether a node has the source of a bind mount. */
import { z } from "zod";
import type { Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { PodFiles } from "../../../node/host.ts";

const PathKind = z.object({ kind: z.enum(["file", "directory", "other"]).optional() });

export const pathKindOperation: Operation<{ path: string }, z.infer<typeof PathKind>> = {
  name: "path-kind",
  allowed: "admins",
  request: z.object({ path: z.string().startsWith("/") }),
  result: PathKind,
};

export function servePathKind(handlers: OperationHandlers, files: Pick<PodFiles, "kindOf">): void {
  handlers.handle(pathKindOperation, async ({ path }): Promise<z.infer<typeof PathKind>> => {
    const kind = await files.kindOf(path);
    return { kind: kind === undefined || kind === "file" || kind === "directory" ? kind : "other" };
  });
}

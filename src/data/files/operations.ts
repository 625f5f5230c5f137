/** The node operations behind `wherry files`. Servers call them after they have authorized the user. */
import { z } from "zod";
import type { Download, Operation } from "../../cluster/rpc/operation.ts";
import { FileSet } from "../../wherry_api/storage/app_files.ts";

/** An app as it exists now. Containers that were created before `sinceMs` belong to an earlier app of that name. */
export const AppScope = z.object({ namespace: z.string(), app: z.string(), sinceMs: z.number() });
export type AppScope = z.infer<typeof AppScope>;

const ListRequest = z.object({
  apps: z.array(AppScope),
  withFiles: z.boolean(),
  /** A running container is scanned again if its last scan is older than this. */
  maxAgeMs: z.number(),
  /** After this time, the node answers with what it has. The scans go on, and serve the next request. */
  waitMs: z.number(),
});
export type ListRequest = z.infer<typeof ListRequest>;

/** Leaves out containers that have neither files nor gaps. */
export const listFilesOperation: Operation<ListRequest, { readonly sets: readonly FileSet[] }> = {
  name: "list-app-files",
  allowed: "servers",
  request: ListRequest,
  result: z.object({ sets: z.array(FileSet) }),
};

/** Without `paths`, all of the set's files. */
const Selection = z.object({ scope: AppScope, id: z.string(), paths: z.array(z.string()).optional() });
export type Selection = z.infer<typeof Selection>;

/** A tar archive of regular files, named by their paths without the first slash, with their owners, modes and times. */
export const readFilesDownload: Download<Selection> = {
  name: "read-app-files",
  allowed: "servers",
  request: Selection,
};

/** `isDeclined` if another copy of the paths was restored. */
const MarkRequest = Selection.extend({ isDeclined: z.boolean().optional() });

/** Records that saved files are now in a volume. They stay in the trash until they expire. */
export const markRestoredOperation: Operation<z.infer<typeof MarkRequest>, Record<string, never>> = {
  name: "mark-app-files-restored",
  allowed: "servers",
  request: MarkRequest,
  result: z.object({}),
};

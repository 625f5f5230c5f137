/** The node operations behind `wherry files`. Servers call them after they have authorized the user. */
import { z } from "zod";
import type { Download, Operation } from "../../cluster/rpc/operation.ts";
import { FileSet } from "../../wherry_api/storage/app_files.ts";
import { FillAnswer, VolumeToFill } from "../../wherry_api/storage/kept_files.ts";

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

const UnclaimedSet = z.object({
  namespace: z.string(),
  app: z.string(),
  service: z.string(),
  createdMs: z.number(),
  expiresMs: z.number(),
  /** The places with data. */
  paths: z.array(z.string()),
  /** Why data was not saved. */
  loss: z.string().optional(),
});
export type UnclaimedSet = z.infer<typeof UnclaimedSet>;

const StoppedWorkload = z.object({ namespace: z.string(), name: z.string(), createdMs: z.number() });
export type StoppedWorkload = z.infer<typeof StoppedWorkload>;

const UnclaimedRequest = z.object({ stopped: z.array(StoppedWorkload) });

/**
 * Lists the saved data that no volume or container has got, and none is going to get. It scans nothing. The node keeps
 * the saved files of the `stopped` workloads.
 */
export const listUnclaimedOperation: Operation<
  z.infer<typeof UnclaimedRequest>,
  { readonly sets: readonly UnclaimedSet[] }
> = {
  name: "list-unclaimed-app-files",
  allowed: "servers",
  request: UnclaimedRequest,
  result: z.object({ sets: z.array(UnclaimedSet) }),
};

const PrepareFill = z.object({ scope: AppScope, service: z.string(), volumes: z.array(VolumeToFill) });
export type PrepareFill = z.infer<typeof PrepareFill>;

/** Promises the files of the service's last container to the volumes. It replaces an earlier promise. */
export const prepareFillOperation: Operation<PrepareFill, FillAnswer> = {
  name: "prepare-volume-fill",
  allowed: "servers",
  request: PrepareFill,
  result: z.object(FillAnswer.shape),
};

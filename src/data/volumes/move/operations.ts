/**
 * The RPCs that `wherry volume move` and `wherry volume adopt` send to nodes. Before a node copies or discards a
 * volume's files, it looks up their path in the Kubernetes API instead of taking it from the request.
 */
import { z } from "zod";
import type { Download, Operation } from "../../../cluster/rpc/operation.ts";

const nonEmptyString = z.string().min(1);
const VolumeRequest = z.object({ volumeName: nonEmptyString });
type VolumeRequest = z.infer<typeof VolumeRequest>;
const Empty = z.object({});

const DirectoryInspection = z.object({
  path: z.string(),
  state: z.enum(["missing", "empty", "data", "notDirectory"]),
  freeBytes: z.number(),
  /** True if the path is or contains the directory in which the node provisions its volumes. */
  containsStorage: z.boolean(),
});
export type DirectoryInspection = z.infer<typeof DirectoryInspection>;

/**
 * Reports the state and free space of a directory. `path` defaults to the directory that the node would provision for
 * the volume.
 */
export const inspectDirectoryOperation: Operation<VolumeRequest & { path?: string | undefined }, DirectoryInspection> =
  {
    name: "directory-inspect",
    allowed: "admins",
    request: VolumeRequest.extend({ path: z.string().startsWith("/").optional() }),
    result: DirectoryInspection,
  };

const CopyProgress = z.object({ bytes: z.number() });
export type CopyProgress = z.infer<typeof CopyProgress>;

/**
 * Asks the target node to copy the volume while its pods run. `id` links this request to the later `copyRemainder`
 * request.
 */
export const copyLive: Operation<VolumeRequest & { id: string }, CopyProgress, CopyProgress> = {
  name: "move-copy",
  allowed: "admins",
  request: VolumeRequest.extend({ id: nonEmptyString }),
  result: CopyProgress,
  progress: CopyProgress,
};

/**
 * Asks the target node to copy the remaining changes after the pods have stopped, verify the copy, and rename it into
 * place.
 */
export const copyRemainder: Operation<VolumeRequest & { id: string }, CopyProgress, CopyProgress> = {
  ...copyLive,
  name: "move-finish",
};

/** Asks the source or target node to move its copy to the trash, unless that copy is the volume's current directory. */
export const discardCopy: Operation<VolumeRequest, object> = {
  name: "move-discard",
  allowed: "admins",
  request: VolumeRequest,
  result: Empty,
};

/**
 * Selects what to download from the source node:
 * - "live": an archive of all files, read while the pods are running.
 * - "unchanged": a list of the entries that have not changed since the "live" download.
 * - "changes": an archive of the entries that have changed since the "live" download.
 * - "all": an archive of all files, read after the pods have stopped.
 */
const DownloadPart = z.enum(["live", "unchanged", "changes", "all"]);
export type DownloadPart = z.infer<typeof DownloadPart>;

/** Downloads a volume's files from the source node. */
export const readVolume: Download<VolumeRequest & { id: string; part: DownloadPart }> = {
  name: "move-read",
  allowed: "servers",
  request: VolumeRequest.extend({ id: nonEmptyString, part: DownloadPart }),
};

/** Returns the entry count and a metadata checksum of the volume's directory, for verifying a copy. */
export const summarizeVolume: Operation<VolumeRequest, { entries: number; digest: string }> = {
  name: "move-summarize",
  allowed: "servers",
  request: VolumeRequest,
  result: z.object({ entries: z.number(), digest: z.string() }),
};

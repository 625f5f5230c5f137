/** The node operations of a move and an adoption. A node reads a volume's path from the API, not from the request. */
import { z } from "zod";
import type { Download, Operation } from "../../rpc/operation.ts";

const name = z.string().min(1);
const OfVolume = z.object({ volumeName: name });
type OfVolume = z.infer<typeof OfVolume>;
const Empty = z.object({});

const Inspection = z.object({
  path: z.string(),
  state: z.enum(["missing", "empty", "data", "notDirectory"]),
  freeBytes: z.number(),
  /** True if the node's storage directory is at or below the path. */
  containsStorage: z.boolean(),
});
export type Inspection = z.infer<typeof Inspection>;

/** Describes a path. Without `path`, describes the directory that this node would provision for the volume. */
export const inspectDirectory: Operation<OfVolume & { path?: string | undefined }, Inspection> = {
  name: "directory-inspect",
  allowed: "admins",
  request: OfVolume.extend({ path: z.string().startsWith("/").optional() }),
  result: Inspection,
};

const Copied = z.object({ bytes: z.number() });
export type Copied = z.infer<typeof Copied>;

/** On the target: copies the volume while its pods run. `id` names this attempt on both nodes. */
export const copyLive: Operation<OfVolume & { id: string }, Copied, Copied> = {
  name: "move-copy",
  allowed: "admins",
  request: OfVolume.extend({ id: name }),
  result: Copied,
  progress: Copied,
};

/** On the target: completes and verifies the copy of a held volume, and renames it into place. */
export const copyRest: Operation<OfVolume & { id: string }, Copied, Copied> = { ...copyLive, name: "move-finish" };

/** On the source or the target: puts this node's copy into the trash, unless it is the volume's current directory. */
export const discardCopy: Operation<OfVolume, object> = {
  name: "move-discard",
  allowed: "admins",
  request: OfVolume,
  result: Empty,
};

const Part = z.enum(["live", "unchanged", "changes", "all"]);
export type Part = z.infer<typeof Part>;

/** On the source. "live" records the baseline that "unchanged" and "changes" refer to. */
export const readVolume: Download<OfVolume & { id: string; part: Part }> = {
  name: "move-read",
  allowed: "servers",
  request: OfVolume.extend({ id: name, part: Part }),
};

export const summarizeVolume: Operation<OfVolume, { entries: number; digest: string }> = {
  name: "move-summarize",
  allowed: "servers",
  request: OfVolume,
  result: z.object({ entries: z.number(), digest: z.string() }),
};

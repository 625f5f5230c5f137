/** The requests that the leader sends to a node, to turn one of its local volumes into a replicated one. */
import { z } from "zod";
import type { Operation } from "../../../cluster/rpc/operation.ts";
import { StoredVolume } from "./conversion.ts";

const VolumeRequest = z.object({ volumeName: z.string().min(1) });
const Empty = z.object({});

const Room = z.object({
  /** Why the node cannot have a pool, and the remedy. */
  unsupported: z.string().optional(),
  freeBytes: z.number(),
  watchdogProblem: z.string().optional(),
});
export type Room = z.infer<typeof Room>;

/** Reports how much more the node's pool can take. It creates no pool. */
export const poolRoomOperation: Operation<object, Room> = {
  name: "convert-room",
  allowed: "servers",
  request: Empty,
  result: Room,
};

const Copy = VolumeRequest.extend({ usedBytes: z.number() });
export type Copy = z.infer<typeof Copy>;

/** Copies the volume into the pool while its pods run. */
export const copyIntoPool: Operation<Copy, object> = {
  name: "convert-copy",
  allowed: "servers",
  request: Copy,
  result: Empty,
};

const Commit = VolumeRequest.extend({ limitBytes: z.number(), epoch: z.int().positive() });
export type Commit = z.infer<typeof Commit>;

/** Copies the changes of a held volume, verifies the copy, and makes it the volume's data in the pool. */
export const commitInPool: Operation<Commit, object> = {
  name: "convert-finish",
  allowed: "servers",
  request: Commit,
  result: Empty,
};

/** Deletes the copy of a volume that has stayed local. */
export const discardFromPool: Operation<z.infer<typeof VolumeRequest>, object> = {
  name: "convert-discard",
  allowed: "servers",
  request: VolumeRequest,
  result: Empty,
};

const Source = z.object({ source: StoredVolume, group: z.string() });
export type Source = z.infer<typeof Source>;

/** Puts the former directory of a converted volume into the trash. */
export const trashSource: Operation<Source, object> = {
  name: "convert-trash",
  allowed: "servers",
  request: Source,
  result: Empty,
};

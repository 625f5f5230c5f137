/** The requests to nodes, and what backups and restores record about a database's log. Times are RFC 3339. */
import { z } from "zod";
import type { Operation } from "../../../cluster/rpc/operation.ts";
import { VolumeLocation } from "../listing/volume_room.ts";
import { Repository } from "../repository/repository.ts";

const Series = z.string().regex(/^[0-9a-f]{16}$/);

/** Makes an item of a backup a base. */
export const WalBase = z.object({
  /** NAMESPACE/DEPLOYMENT. Unlike the item, it stays the same in an upgrade. */
  database: z.string(),
  series: Series,
  /** The last segment that was stored before the capture. The series has a later one. */
  segment: z.string(),
  /** No commit in the base is later. */
  capturedAt: z.string(),
  /** The exact name if there is one, and the reference by which a node can pull it. */
  image: z.string(),
  imageDigest: z.string().optional(),
  /** The data directory's path in the item, or "". */
  dataPath: z.string(),
  /** A superuser. */
  user: z.string(),
});
export type WalBase = z.infer<typeof WalBase>;

export const Replay = z.object({
  wal: WalBase,
  backup: z.string(),
  /** Absent for the end of the log. */
  at: z.iso.datetime().optional(),
  /** The time that the plan expects the database to have. */
  time: z.string(),
  /** True to accept the data before a missing or damaged segment. */
  stopsAtDamage: z.boolean().optional(),
});
export type Replay = z.infer<typeof Replay>;

const PodContainer = z.object({ podUid: z.string(), container: z.string() });
export type PodContainer = z.infer<typeof PodContainer>;

const Assignment = PodContainer.extend({
  ...WalBase.pick({ database: true, image: true, imageDigest: true }).shape,
  repository: Repository,
  /** The series that the leader has recorded. */
  series: Series.optional(),
  /** True if that series must not continue. */
  isEnded: z.boolean(),
  /** True for the built-in backups, which store no log whose segments are larger than 1 MB. */
  needsSmallSegments: z.boolean().optional(),
  /** The node finds the mount that has the data directory. `saved` is absent if the schedule does not save it. */
  mounts: z.array(
    z.object({
      mountPath: z.string(),
      subPath: z.string(),
      saved: z
        .object({
          item: z.string(),
          place: z.string(),
          /** The place in the previous epoch, if a switchover has ended that. */
          formerPlace: z.string().optional(),
          location: VolumeLocation,
        })
        .optional(),
    }),
  ),
});
export type Assignment = z.infer<typeof Assignment>;

const SyncRequest = z.object({ assignments: z.array(Assignment), removals: z.array(PodContainer) });
export type SyncRequest = z.infer<typeof SyncRequest>;

/** A segment that a reader has found missing or unreadable. */
const DamagedSegment = z.object({
  series: Series,
  name: z.string(),
  /** The time that the segments before it reach. */
  logEnd: z.string(),
});
export type DamagedSegment = z.infer<typeof DamagedSegment>;

const ShippingState = z.object({
  database: z.string(),
  /** The last confirmed reading, and the series that it belongs to. */
  confirmed: z.object({ series: Series, atMs: z.number() }).optional(),
  problem: z.string().optional(),
  /** The first of the newest segments that have vanished, which has ended their series. */
  lost: DamagedSegment.optional(),
});
export type ShippingState = z.infer<typeof ShippingState>;

/** Replaces all of a node's assignments. */
export const walSyncOperation: Operation<SyncRequest, ShippingState[]> = {
  name: "wal-sync",
  allowed: "servers",
  request: SyncRequest,
  result: z.array(ShippingState),
};

/** Flushes the logs of those of the pods that the node ships, within `moveFlushMs`. Returns the problems. */
export const walFlushOperation: Operation<{ podUids: string[] }, string[]> = {
  name: "wal-flush",
  allowed: "admins",
  request: z.object({ podUids: z.array(z.string()) }),
  result: z.array(z.string()),
};
/** Leaves half a second of a move's five for the request. */
export const moveFlushMs = 4500;

const SegmentRef = DamagedSegment.omit({ logEnd: true });
export type SegmentRef = z.infer<typeof SegmentRef>;

/** Returns the newest segments that the node has stored at the destination `to`. */
export const walNewestOperation: Operation<{ to: string }, SegmentRef[]> = {
  name: "wal-newest",
  allowed: "admins",
  request: z.object({ to: z.string() }),
  result: z.array(SegmentRef),
};

/** What the destination has of one series. */
const Log = z.object({
  /** The stretches of consecutive segments. There are several only if segments are missing. */
  runs: z.array(z.object({ first: z.string(), last: z.string(), end: z.string() })),
  /** The first segment that has two digests. The runs end before it. */
  conflict: z.string().optional(),
  flushProblem: z.string().optional(),
});
export type Log = z.infer<typeof Log>;

const LogRequest = z.object({ repository: Repository, series: Series });
export type LogRequest = z.infer<typeof LogRequest>;

/** Lists a series. If the node ships it, it flushes first. */
export const walListOperation: Operation<LogRequest, Log> = {
  name: "wal-list",
  allowed: "admins",
  request: LogRequest,
  result: Log,
};

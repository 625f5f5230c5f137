/** The files that an app's containers have written outside their volumes. See data/files/DESIGN.md. */
import * as z from "zod/mini";

/** What a file's content shows it to be. A journal counts as a `database`. */
export const DataKind = z.enum(["database", "picture", "document", "media", "archive"]);
export type DataKind = z.infer<typeof DataKind>;

/** A regular file. */
export const WrittenFile = z.object({
  /** Absolute and normalized, as the container sees it. */
  path: z.string(),
  bytes: z.number(),
  modifiedMs: z.number(),
  mode: z.number(),
  uid: z.number(),
  gid: z.number(),
  /** Absent if its content is of no known kind. A file with a kind is data. */
  kind: z.optional(DataKind),
  /** True if it is data without a kind, because of its directory. */
  isData: z.optional(z.boolean()),
  /** For a journal, the path of its database. They are kept, chosen and restored together. */
  journalOf: z.optional(z.string()),
  /** Whether it has not changed since the container finished starting. */
  isFromStart: z.optional(z.boolean()),
  /** The SHA-256 of a saved file, in hex. */
  digest: z.optional(z.string()),
  /** Whether it has been copied into a volume, or into a later container. */
  isRestored: z.optional(z.boolean()),
  /** Whether `--restore` has put another copy in its place. */
  isDeclined: z.optional(z.boolean()),
});
export type WrittenFile = z.infer<typeof WrittenFile>;

export const isDataFile = ({ kind, isData = false }: WrittenFile): boolean => kind !== undefined || isData;

/** The data in one place: a directory with its subdirectories, or one database. */
export const DataPlace = z.object({
  path: z.string(),
  isDatabase: z.boolean(),
  /** Whether the directory also has the image's own files, which a volume would hide. For a database, its directory. */
  isBesideCode: z.boolean(),
  /** True for a database that only the start has written. */
  isFromStart: z.optional(z.boolean()),
  /**
   * A few directories that together have its files, if some are deeper. An owner may mount a volume there.
   * In `otherPlaces`, the files, if they are few.
   */
  parts: z.optional(z.array(z.string())),
  kinds: z.array(DataKind),
  count: z.number(),
  bytes: z.number(),
});
export type DataPlace = z.infer<typeof DataPlace>;

/** What could not be looked at, or was not kept. */
export const FilesGap = z.object({
  reason: z.enum(["unsupported", "size", "entries", "time", "diskPressure", "unreadable"]),
  /** Whether data may be among it. */
  isData: z.boolean(),
  /** True if the files are still there, and only a later save would lose them. */
  isForecast: z.optional(z.boolean()),
  count: z.optional(z.number()),
  message: z.string(),
});
export type FilesGap = z.infer<typeof FilesGap>;

/** One container's files. */
export const FileSet = z.object({
  /** The first 12 digits of the container's ID. */
  id: z.string(),
  node: z.string(),
  namespace: z.string(),
  app: z.string(),
  service: z.string(),
  /** `saving` has stopped, and is not saved yet. */
  state: z.enum(["running", "saving", "saved"]),
  /** Whether it has the files that a restore replaced, and not a container's. */
  isReplaced: z.optional(z.boolean()),
  startedMs: z.number(),
  stoppedMs: z.optional(z.number()),
  expiresMs: z.optional(z.number()),
  /** The paths that `--restore` has copied into a volume. They are no longer part of `places`. */
  restoredCount: z.optional(z.number()),
  /** Whether a restart would put files back. For a stopped container, only if it is its service's last on the node. */
  hasFilesToPutBack: z.optional(z.boolean()),
  /** Whether a later container has got all of the files, also those that the gaps count. */
  isPutBack: z.optional(z.boolean()),
  /** True if the answer could not wait for a new scan. */
  isLooking: z.optional(z.boolean()),
  places: z.array(DataPlace),
  /** The directories with the newest files that are not data, and were written after the start. */
  otherPlaces: z.optional(z.array(DataPlace)),
  gaps: z.array(FilesGap),
  /** Sorted by path. Absent in a summary. */
  files: z.optional(z.array(WrittenFile)),
});
export type FileSet = z.infer<typeof FileSet>;

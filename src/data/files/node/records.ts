/** What a node stores about containers and their saved files, and how it describes them to others. */
import { posix } from "node:path";
import * as z from "zod/mini";
import { type Disk, DiskError } from "../../../env/disk.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type DataPlace, FilesGap, WrittenFile } from "../../../wherry_api/storage/app_files.ts";
import { VolumeToFill } from "../../../wherry_api/storage/kept_files.ts";
import { isInSkippedDirectory } from "./content.ts";
import { parentOf } from "./paths.ts";

export const FoundFile = z.extend(WrittenFile, {
  isFromStart: z.boolean(),
  /** Whether a package manager has installed it. */
  isInstalled: z.optional(z.boolean()),
  /** Present for data. */
  place: z.optional(z.object({ path: z.string(), isBesideCode: z.boolean() })),
});
export type FoundFile = z.infer<typeof FoundFile>;

/** A directory, or a symbolic link if it has a `target`. */
const TreeEntry = z.object({
  path: z.string(),
  mode: z.number(),
  uid: z.number(),
  gid: z.number(),
  target: z.optional(z.string()),
});
export type TreeEntry = z.infer<typeof TreeEntry>;

const Origin = z.object({
  /** The container's whole ID. */
  id: z.string(),
  namespace: z.string(),
  app: z.string(),
  service: z.string(),
  createdMs: z.number(),
  startedMs: z.number(),
  isReplaced: z.optional(z.boolean()),
  /** These three decide which later container gets the files back. */
  podUid: z.optional(z.string()),
  imageId: z.optional(z.string()),
  /** Identifies the pod's template within the life of its workload. */
  version: z.optional(z.string()),
  /** The Deployment or DaemonSet. Absent if it has the service's name. */
  workload: z.optional(z.string()),
});
export type Origin = z.infer<typeof Origin>;

export const isSameService = (a: Pick<Origin, "namespace" | "app" | "service">, b: Origin): boolean =>
  a.namespace === b.namespace && a.app === b.app && a.service === b.service;

/** Exists as long as its container does. */
export const ContainerRecord = z.object({
  origin: Origin,
  /** Absent if the runtime cannot locate the layers. */
  overlay: z.optional(z.object({ directory: z.string(), lowerDirectories: z.readonly(z.array(z.string())) })),
  /** When the container had finished starting. Absent until then. */
  startEndMs: z.optional(z.number()),
  isSaved: z.optional(z.boolean()),
  /** Set if the container has got an earlier one's files. */
  putBack: z.optional(
    z.object({
      from: z.string(),
      isWhole: z.boolean(),
      /** The paths that had changed after a start. */
      inherited: z.readonly(z.array(z.string())),
      /** See `lastingPlacesOf`. */
      places: z.optional(z.readonly(z.array(z.string()))),
    }),
  ),
  /** True until the container is seen to have started. */
  isPrepared: z.optional(z.boolean()),
});
export type ContainerRecord = z.infer<typeof ContainerRecord>;

export const SetRecord = z.object({
  origin: Origin,
  stoppedMs: z.number(),
  /** The retention counts from here, because a server may have been down for longer than it. */
  savedMs: z.number(),
  files: z.readonly(z.array(FoundFile)),
  tree: z.optional(z.readonly(z.array(TreeEntry))),
  gaps: z.readonly(z.array(FilesGap)),
  /** Whether a later container has got all of the files, also those that the gaps count. */
  isPutBack: z.optional(z.boolean()),
});
export type SetRecord = z.infer<typeof SetRecord>;

/** The volumes that get a container's files, from the first container that mounts each. */
export const FillRecord = z.object({
  origin: Origin,
  volumes: z.readonly(z.array(z.extend(VolumeToFill, { isFilled: z.optional(z.boolean()) }))),
  /** The container is kept until then. */
  untilMs: z.number(),
});
export type FillRecord = z.infer<typeof FillRecord>;

/** A directory with one JSON file for each container. */
export class RecordDirectory<Item extends { readonly origin: Origin }> {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #schema: z.ZodMiniType<Item>;

  constructor(disk: Disk, path: string, schema: z.ZodMiniType<Item>) {
    this.#disk = disk;
    this.#path = path;
    this.#schema = schema;
  }

  /** Call it only at the start, because it deletes the temporary files of interrupted writes. */
  async *load(log: Log): AsyncGenerator<Item> {
    for (const name of (await this.#disk.exists(this.#path)) ? await this.#disk.list(this.#path) : [])
      try {
        if (name.endsWith(".json")) yield await this.read(name.slice(0, -".json".length));
        else await this.#disk.remove(`${this.#path}/${name}`);
      } catch (error) {
        if (error instanceof DiskError) throw error;
        log.warn("skipping a damaged record", { path: `${this.#path}/${name}`, error: describeError(error) });
      }
  }

  async read(id: string): Promise<Item> {
    return this.#schema.parse(JSON.parse(new TextDecoder().decode(await this.#disk.readFile(this.#fileOf(id)))));
  }

  async write(item: Item): Promise<void> {
    await makeDurableDirectory(this.#disk, this.#path);
    await this.#disk.writeFileAtomic(this.#fileOf(item.origin.id), new TextEncoder().encode(JSON.stringify(item)));
  }

  remove(id: string): Promise<void> {
    return this.#disk.remove(this.#fileOf(id));
  }

  #fileOf(id: string): string {
    return `${this.#path}/${id}.json`;
  }
}

export async function makeDurableDirectory(disk: Disk, path: string): Promise<void> {
  if (await disk.exists(path)) return;
  const parent = path.slice(0, path.lastIndexOf("/")) || "/";
  await makeDurableDirectory(disk, parent);
  await disk.makeDirectory(path);
  await disk.syncDirectory(parent);
}

export const totalBytesOf = (files: readonly { readonly bytes: number }[]): number =>
  files.reduce((sum, { bytes }) => sum + bytes, 0);

/** Whether the file is data or has changed after the start. A service without such a file starts from its image. */
export const needsPutBack = ({ place, isFromStart }: FoundFile): boolean => place !== undefined || !isFromStart;

/** The files that a restarted service finds again. Without its markers and keys, a start could reset the data. */
export function returningOf(files: readonly FoundFile[]): FoundFile[] {
  return files.some(needsPutBack) ? files.filter((file) => needsPutBack(file) || !file.isInstalled) : [];
}

const isInDirectoryPlace = ({ path, place }: FoundFile) => path.startsWith(`${place?.path}/`);

/**
 * The databases and directories that stay data in a container that gets `files`. Its start may merge a journal or
 * rename every file, and the result has the times of a start.
 */
export function lastingPlacesOf(files: readonly FoundFile[]): string[] {
  const paths = files.flatMap((file) => {
    const { place, kind, isFromStart } = file;
    if (place === undefined || isFromStart) return [];
    // An upload does not make data of the directory with the code.
    if (place.isBesideCode) return kind === "database" ? place.path : [];
    return isInDirectoryPlace(file) || isInSkippedDirectory(place.path) ? place.path : parentOf(place.path);
  });
  return [...new Set(paths)];
}

const maxParts = 20;
const maxNamedFiles = 3;

function partsOf(place: string, files: readonly FoundFile[]): Pick<DataPlace, "parts"> {
  const directories = [...new Set(files.map(({ path }) => path.slice(0, path.lastIndexOf("/"))))];
  const depth = place.split("/").length;
  for (let more = 4; more > 0; more--) {
    const parts = [...new Set(directories.map((one) => one.split("/", depth + more).join("/")))];
    if (parts.length <= maxParts) return parts.some((one) => one.length > place.length) ? { parts } : {};
  }
  return {};
}

/** Leaves out the files that a restore has dealt with. */
export function placesOf(files: readonly FoundFile[]): DataPlace[] {
  const data = files.filter(({ place, isRestored, isDeclined }) => place !== undefined && !isRestored && !isDeclined);
  return [...Map.groupBy(data, ({ place }) => place?.path ?? "")].map(([path, group]) => ({
    path,
    isDatabase: group.some((file) => file.kind === "database" && !isInDirectoryPlace(file)),
    isBesideCode: group.some(({ place }) => place?.isBesideCode),
    ...(group.every(({ isFromStart }) => isFromStart) && { isFromStart: true }),
    ...partsOf(path, group),
    kinds: [...new Set(group.flatMap(({ kind }) => kind ?? []))],
    count: group.filter(({ journalOf }) => journalOf === undefined).length,
    bytes: totalBytesOf(group),
  }));
}

export function otherPlacesOf(files: readonly FoundFile[]): DataPlace[] {
  const others = files
    .filter(({ place, isFromStart, isRestored, isDeclined }) => !(place || isFromStart || isRestored || isDeclined))
    .sort((a, b) => b.modifiedMs - a.modifiedMs);
  return [...Map.groupBy(others, ({ path }) => posix.dirname(path))].slice(0, maxParts).map(([path, group]) => ({
    path,
    isDatabase: false,
    isBesideCode: false,
    ...(group.length <= maxNamedFiles && { parts: group.map((file) => file.path) }),
    kinds: [],
    count: group.length,
    bytes: totalBytesOf(group),
  }));
}

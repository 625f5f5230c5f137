/** The node operations that write saved files into a volume. The server pushes the data, because no agent may pull. */
import { z } from "zod";
import type { Operation } from "../../../cluster/rpc/operation.ts";
import { WrittenFile } from "../../../wherry_api/storage/app_files.ts";
import { ContainerPath } from "../../../wherry_api/storage/restore_files_api.ts";
import { VolumeLocation } from "../../volumes/listing/volume_room.ts";
import { AppScope } from "../operations.ts";

/** What SQLite appends to a database's name. */
export const journalSuffixes = ["-wal", "-shm", "-journal", ".wal"] as const;

/** What a container has mounted at `mountPath`. */
const Mount = VolumeLocation.extend({ mountPath: z.string(), subPath: z.string().optional() });
export type Mount = z.infer<typeof Mount>;

const User = z.object({ uid: z.number(), gid: z.number(), supplementalGroups: z.array(z.number()).readonly() });
export type User = z.infer<typeof User>;

/** A path in the container, and the user whose permissions limit what is done there. */
const Target = z.object({ path: ContainerPath, user: User });
export type Target = z.infer<typeof Target>;

/** The file at a target and its journals, or why nothing can be written there. */
const Found = z.object({ files: z.array(WrittenFile), problem: z.string().optional() });
export type Found = z.infer<typeof Found>;

/** Only a file with one of the `sizes` can be a saved copy, so only that gets a digest. */
const InspectRequest = z.object({ mount: Mount, targets: z.array(Target.extend({ sizes: z.array(z.number()) })) });
export type InspectRequest = z.infer<typeof InspectRequest>;

export const inspectTargetsOperation: Operation<InspectRequest, { readonly found: readonly Found[] }> = {
  name: "inspect-restored-files",
  allowed: "servers",
  request: InspectRequest,
  result: z.object({ found: z.array(Found) }),
};

/** An empty piece creates a file, and others extend it. `file` counts the files in the next `PlaceRequest`. */
const Piece = z.object({ file: z.number().int(), base64: z.string() });
export type Piece = z.infer<typeof Piece>;
const StageRequest = z.object({ mount: Mount, pieces: z.array(Piece) });

export const stageFilesOperation: Operation<z.infer<typeof StageRequest>, Record<string, never>> = {
  name: "stage-restored-files",
  allowed: "servers",
  request: StageRequest,
  result: z.object({}),
};

/** A file and its journals, with their new paths. */
const Unit = Target.extend({ files: z.array(WrittenFile), replaces: z.boolean() });
export type Unit = z.infer<typeof Unit>;
const PlaceRequest = z.object({ mount: Mount, scope: AppScope, service: z.string(), units: z.array(Unit) });
export type PlaceRequest = z.infer<typeof PlaceRequest>;

/** `problems` has the units that were not placed, by path. `keptAs` is the saved set with the replaced files. */
const Placed = z.object({ problems: z.record(z.string(), z.string()), keptAs: z.string().optional() });
export type Placed = z.infer<typeof Placed>;

/** Always deletes what is staged, so a request without units cleans up. */
export const placeFilesOperation: Operation<PlaceRequest, Placed> = {
  name: "place-restored-files",
  allowed: "servers",
  request: PlaceRequest,
  result: Placed,
};

/** Saves files durably, and returns the ID of their set. Throws unless all are saved. */
export type KeepFiles = (files: readonly WrittenFile[]) => Promise<string>;

/** A mount on this node's disk. */
export type LocalMount = Mount & { readonly path: string };

export interface VolumeWriter {
  inspect(mount: LocalMount, targets: InspectRequest["targets"]): Promise<Found[]>;
  stage(mount: LocalMount, pieces: readonly Piece[]): Promise<void>;
  place(mount: LocalMount, units: readonly Unit[], keep: KeepFiles, signal: AbortSignal): Promise<Placed>;
}

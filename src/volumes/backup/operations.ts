/** The requests that the coordinator of a backup sends to nodes. */
import { z } from "zod";
import type { Operation } from "../operations/operation.ts";
import { Repository } from "./repository.ts";
import { Consistency } from "./tags.ts";

const LocalImage = z.object({ image: z.string(), imageId: z.string() });
export type LocalImage = z.infer<typeof LocalImage>;

const SurveyRequest = z.object({
  images: z.array(z.string()),
  /** A path on the node whose existence is to be reported. */
  file: z.string().optional(),
});
const Survey = z.object({
  /** Why the node cannot run restic. */
  resticProblem: z.string().optional(),
  /** Those of the requested images that the node has, and that came from no registry. */
  localImages: z.array(LocalImage),
  hasFile: z.boolean(),
});
export type Survey = z.infer<typeof Survey>;

export const surveyOperation: Operation<z.infer<typeof SurveyRequest>, Survey> = {
  name: "backup-survey",
  allowed: "admins",
  request: SurveyRequest,
  result: Survey,
};

const VolumeJob = z.object({
  volume: z.string(),
  /** "NAMESPACE/NAME". */
  claim: z.string().optional(),
  /** Absent for a replicated volume. */
  path: z.string().optional(),
  excludes: z.array(z.string()),
  /** Set for the image volumes of a Compose service, which its pods do not list. */
  service: z.object({ namespace: z.string(), project: z.string(), service: z.string() }).optional(),
  /** An empty directory is an error, because it is probably the mount point of a missing disk. */
  mustHaveFiles: z.boolean(),
});
export type VolumeJob = z.infer<typeof VolumeJob>;

const ItemResult = z.object({
  /** "command" is a pod's post command, and "node" a node that could not be asked for its images. */
  kind: z.enum(["volume", "dump", "image", "command", "node"]),
  /** The PersistentVolume's name, the pod's "NAMESPACE/NAME", the image's tag or the node's name. */
  name: z.string(),
  claim: z.string().optional(),
  /** Absent if nothing was saved. */
  saved: z.object({ bytes: z.number(), addedBytes: z.number(), consistency: Consistency.optional() }).optional(),
  /** Why it failed, or is inconsistent. */
  problem: z.string().optional(),
  frozenMs: z.number().optional(),
});
export type ItemResult = z.infer<typeof ItemResult>;

const BackupProgress = z.union([
  z.object({ finished: ItemResult }),
  z.object({
    /** "volume shop/data". */
    subject: z.string(),
    doneBytes: z.number(),
    totalBytes: z.number().optional(),
    elapsedSeconds: z.number(),
  }),
]);
export type BackupProgress = z.infer<typeof BackupProgress>;

const BackupRequest = z.object({
  repository: Repository,
  /** The archive's file name. */
  backup: z.string(),
  volumes: z.array(VolumeJob),
  images: z.array(LocalImage),
});
export type BackupRequest = z.infer<typeof BackupRequest>;

export const backupOperation: Operation<BackupRequest, ItemResult[], BackupProgress> = {
  name: "backup",
  allowed: "admins",
  request: BackupRequest,
  result: z.array(ItemResult),
  progress: BackupProgress,
};

const MaintenanceRequest = z.object({
  repository: Repository,
  /** Checks the repository first, and reads back this part of its data. */
  check: z.object({ part: z.int().min(1), parts: z.int().min(1).max(256) }).optional(),
  /** Forgets the snapshots of these archives, except for the last good one of each volume. */
  forget: z.array(z.string()),
  prune: z.boolean(),
});
export type MaintenanceRequest = z.infer<typeof MaintenanceRequest>;

export const maintenanceOperation: Operation<MaintenanceRequest, { forgotten: number }> = {
  name: "backup-maintenance",
  allowed: "admins",
  request: MaintenanceRequest,
  result: z.object({ forgotten: z.number() }),
};

/** Lists the archives that snapshots in the repository belong to. */
export const backupNamesOperation: Operation<{ repository: Repository }, string[]> = {
  name: "backup-names",
  allowed: "admins",
  request: z.object({ repository: Repository }),
  result: z.array(z.string()),
};

/** "volume shop/data", "dump of pod shop/db-0" or "image shop:1". */
export function describeItem({ kind, name, claim }: Pick<ItemResult, "kind" | "name" | "claim">): string {
  if (kind === "dump") return `dump of pod ${name}`;
  if (kind === "node") return `images on node ${name}`;
  return kind === "command" ? `pod ${name}` : `${kind} ${claim ?? name}`;
}

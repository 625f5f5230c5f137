/**
 * The backup schedule. `wherry backup schedule` stores it in a Secret in kube-system, and the leader takes the backups.
 * The results are recorded in a ConfigMap with the same name as the Secret.
 */

import { z } from "zod";
import type { Disk } from "../../env/disk.ts";
import type { HttpClient } from "../../env/http.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { jsonWithStoredKeys } from "../../lib/rename_keys.ts";
import { builtInObjectRef } from "../../wherry_api/storage/built_in_backups.ts";
import { BackupError } from "./backup_error.ts";
import type { Destination } from "./destination.ts";
import { directoryDestination } from "./directory.ts";
import { parseBackupName } from "./names.ts";
import { s3Destination } from "./s3.ts";

export const scheduleObjectRef = { namespace: "kube-system", name: "wherry-backup" };
/** The key in the Secret's data that holds the schedule. */
export const scheduleKey = "schedule.json";

export const VolumeSettings = z.object({
  memoryLimitBytes: z.int().positive().optional(),
  /**
   * Whether the bind mounts of Compose projects are backed up. The default is false. Schedules written by versions
   * before 0.2.1 do not have this field.
   */
  bindMounts: z.boolean().optional(),
  /** False leaves out the images that were pulled without credentials. */
  publicImages: z.boolean().optional(),
  /** The maximum duration of a pod's backup command, such as pg_dump. A pod cannot raise this limit. */
  commandLimitMs: z.int().positive().optional(),
  /** The maximum size of a backup command's output. A pod cannot raise this limit. */
  dumpLimitBytes: z.int().positive().optional(),
});
export type VolumeSettings = z.infer<typeof VolumeSettings>;

/** What sets the built-in schedule apart (volumes/backup/built_in/DESIGN.md). */
export const BuiltInSettings = z.object({
  /** The server that has the directory. */
  node: z.string(),
  /** Why nothing is written, as a clause that follows "because". */
  obstacle: z.string().optional(),
  /** Why no database's log is stored, in the same form. */
  logObstacle: z.string().optional(),
});
export type BuiltInSettings = z.infer<typeof BuiltInSettings>;

export const BackupSchedule = z.object({
  version: z.literal(1),
  /** Absent in the owner's schedule. */
  builtIn: BuiltInSettings.optional(),
  /** When the schedule was last set, in RFC 3339 format. Setting the schedule triggers an immediate backup. */
  configuredAt: z.string(),
  /** The schedule's ID, which stays the same when the schedule is changed. If absent, `configuredAt` is the ID. */
  id: z.string().optional(),
  /** The times of the recent changes that have started a backup (retention.ts). */
  changedAt: z.array(z.string()).optional(),
  /** A cron expression, as in a CronJob. */
  schedule: z.string(),
  /** The destination: a directory or an s3:// URL. */
  to: z.string(),
  /** When the leader runs restore drills, as a cron expression. */
  drill: z.string().optional(),
  /** What an app may reach in a drill. */
  drillEgress: z.array(z.string()).optional(),
  /** When `drill` was set, if that was after `configuredAt`. Setting only `drill` triggers no backup. */
  drillSetAt: z.string().optional(),
  /** The number of backups to retain. */
  keep: z.int().min(1),
  /** The retention policy. If present, it is used instead of `keep` (retention.ts). */
  retention: z
    .object({ last: z.int().min(1), daily: z.int().min(0), weekly: z.int().min(0), monthly: z.int().min(0) })
    .optional(),
  /**
   * The settings for backing up volume data. If this field is false or absent, only Kubernetes objects are backed up.
   * It is false after --no-volumes, and absent if a version before 0.1.1 wrote the schedule.
   */
  volumes: z.union([z.literal(false), VolumeSettings]).optional(),
  /** The volume settings that --no-volumes turned off. They are kept so that --volumes can restore them. */
  pausedVolumes: VolumeSettings.optional(),
  /**
   * Backups that the user has marked as deletable with `--release`. They may be pruned even if they hold the last good
   * copy of a volume or other data.
   */
  released: z.array(z.string()).optional(),
  /** Backups that this schedule did not write, but may prune because the user ran `wherry backup adopt`. */
  adopted: z
    .object({
      /** The store's cluster ID at the time of the adoption. A restore changes that ID, which cancels the adoption. */
      clusterId: z.string(),
      /** This cluster's scheduled backups count as adopted if they were taken at or before this time (RFC 3339). */
      until: z.string().optional(),
      /** Further adopted backups, by file name. */
      files: z.array(z.string()),
    })
    .optional(),
  /** The passphrase or the age public keys to encrypt backups with. */
  encryption: z.union([
    z.object({ passphrase: z.string(), workFactor: z.int().optional() }),
    z.object({ recipients: z.array(z.string()).min(1) }),
  ]),
  s3: z
    .object({
      endpoint: z.string(),
      region: z.string(),
      accessKeyId: z.string(),
      secretAccessKey: z.string(),
      sessionToken: z.string().optional(),
      addressingStyle: z.enum(["path", "virtual", "auto"]).optional(),
      caPem: z.string().optional(),
    })
    .optional(),
});
export type BackupSchedule = z.infer<typeof BackupSchedule>;

/** Returns the name of the schedule's Secret, which is also that of its state's ConfigMap. */
export const objectRefOf = ({ builtIn }: Pick<BackupSchedule, "builtIn">) =>
  builtIn ? builtInObjectRef : scheduleObjectRef;

/** Returns the schedule's ID, or else the time at which the schedule was set. */
export const scheduleIdOf = ({ id, configuredAt }: BackupSchedule) => id ?? configuredAt;

export const isSameDestination = (a: string, b: string): boolean => a.replace(/\/+$/, "") === b.replace(/\/+$/, "");

/** The results of the scheduled backups, as stored in the ConfigMap's data. */
export const BackupState = z.object({
  /**
   * A copy of `BackupSchedule.configuredAt`. It identifies the version of the schedule that these results are for.
   */
  set: z.string(),
  // The destination: a directory or an s3:// URL.
  to: z.string(),
  /** When the next backup is due. It may be in the past. */
  due: z.string(),
  /** The time of the last successful backup. */
  last: z.string().optional(),
  /** The file name of the last successful backup. */
  file: z.string().optional(),
  /** Set if the cluster was restored from the backup in `file`. The next backup is then due immediately. */
  restored: z.literal("true").optional(),
  /** Set while the destination belongs to the cluster that this one was restored from (volumes/backup/adoption.ts). */
  paused: z.literal("true").optional(),
  /** Set if the last backup found the destination on the same file system as the leader's data. */
  onDataDisk: z.literal("true").optional(),
  /** When the attempt that is in progress began. */
  running: z.string().optional(),
  /** What that attempt is saving, such as "volume shop/data: 1 GiB of 4 GiB". */
  progress: z.string().optional(),
  /** The error of the last attempt, if it failed. */
  problem: z.string().optional(),
  /** Set if that attempt failed because earlier backups are missing from the destination. */
  vanished: z.literal("true").optional(),
  /** Why the destination cannot be listed, or has lost backups, as the leader has found between two backups. */
  destinationProblem: z.string().optional(),
  /** The time of the last attempt, if it failed. */
  tried: z.string().optional(),
  /** Why old backups could not be deleted after the last backup. */
  pruneProblem: z.string().optional(),
  /** The number of old backups that the schedule must not prune, because another schedule wrote them. */
  unadopted: z.string().optional(),
  /** A heartbeat timestamp, updated every ten minutes while a long backup is in progress. */
  active: z.string().optional(),
  /** Whether the schedule saves volume data. Absent for a schedule of a version before 0.1.1. */
  volumes: z.enum(["on", "off"]).optional(),
  /** Whether the schedule also saves bind mounts. Absent for a schedule of a version before 0.2.1. */
  bindMounts: z.enum(["on", "off"]).optional(),
  /** A copy of `BackupSchedule.drill`. */
  drill: z.string().optional(),
  /** Copies of `BuiltInSettings`, in the state of the built-in backups. */
  ...BuiltInSettings.partial().shape,
  /** The time of the oldest backup that has all data of each namespace: a `Reach` as JSON. */
  reach: z.string().optional(),
  /** The time of a good backup that was taken by hand after `last`. */
  lastManual: z.string().optional(),
  /** The backups that are kept beyond the retention policy: a `KeptBackup[]` as JSON. */
  kept: z.string().optional(),
  /**
   * Describes the first problem that the last backup had with a volume, database dump or image. The item was either not
   * saved or saved inconsistently.
   */
  volumeProblem: z.string().optional(),
  /** The time of the last successful integrity check of the volume data. */
  checked: z.string().optional(),
  /**
   * The number of the last part of the volume data that passed an integrity check. The data is divided into parts, and
   * each check verifies the next part.
   */
  checkedPart: z.string().optional(),
  /** The error of the latest check of the volume data, if it failed. */
  checkProblem: z.string().optional(),
});
export type BackupState = z.infer<typeof BackupState>;
export type VolumeState = Pick<BackupState, "volumeProblem" | "checked" | "checkedPart" | "checkProblem">;

/** Whether the scheduled backup that wrote the archive still runs. It writes the archive before the volume data. */
export function isRunningBackup(archive: string, state: Pick<BackupState, "running"> | undefined): boolean {
  const name = parseBackupName(archive);
  return name?.owner !== undefined && state?.running !== undefined && name.created >= state.running;
}

/**
 * A backup that is kept although the policy would delete it. `reason` completes the sentence "It is kept because ...".
 */
const KeptBackup = z.object({
  backup: z.string(),
  reason: z.string(),
  namespace: z.string().optional(),
  /** "LogBase", "GoodBackup", "LastCopy", "ContentsUnknown" or "Future". */
  code: z.string().optional(),
});
export type KeptBackup = z.infer<typeof KeptBackup>;

export function keptBackupsOf(state: BackupState | undefined): KeptBackup[] {
  return (tryParseJsonAs(z.array(KeptBackup), state?.kept) ?? []).map((one) => ({ code: codeFromReason(one), ...one }));
}

/** How far back each namespace can go, in RFC 3339 format. */
const Reach = z.record(z.string(), z.string());
export type Reach = z.infer<typeof Reach>;

export const reachOf = (state: BackupState | undefined): Reach => tryParseJsonAs(Reach, state?.reach) ?? {};

/** Versions before 0.6.0 stored no code. */
const codeFromReason = ({ reason }: KeptBackup) => (reason.includes("it is a base for ") ? "LogBase" : undefined);

/** Those that are shown with a way to delete them. A database has dozens of bases, which expire by themselves. */
export const releasableBackupsOf = (state: BackupState | undefined): KeptBackup[] =>
  keptBackupsOf(state).filter(({ code }) => code !== "LogBase");

/**
 * Returns the schedule's non-secret settings. They are copied into the ConfigMap, so that users can read them without
 * access to the Secret.
 */
export function publicSettingsOf({ configuredAt, to, volumes, drill, builtIn }: BackupSchedule) {
  const onOrOff = (isOn: boolean) => (isOn ? ("on" as const) : ("off" as const));
  return {
    set: configuredAt,
    to,
    ...builtIn,
    ...(drill === undefined ? {} : { drill }),
    ...(volumes === undefined ? {} : { volumes: onOrOff(volumes !== false) }),
    ...(volumes && volumes.bindMounts !== undefined ? { bindMounts: onOrOff(volumes.bindMounts) } : {}),
  };
}

/** Maps field names to the older JSON keys under which they are stored, so that 0.6.0 can read the schedule. */
const scheduleJson = jsonWithStoredKeys({ configuredAt: "set", encryption: "seal", clusterId: "incarnation" });

export const serializeSchedule = (schedule: BackupSchedule): string => scheduleJson.stringify(schedule);

export function readSchedule(data: Readonly<Record<string, string>> | undefined): BackupSchedule {
  const text = Buffer.from(data?.[scheduleKey] ?? "", "base64").toString();
  try {
    return BackupSchedule.parse(scheduleJson.parse(text));
  } catch {
    // The error omits the content, because it is secret.
    throw new BackupError(
      `the Secret ${scheduleObjectRef.namespace}/${scheduleObjectRef.name} does not contain a schedule that this release can read: set it again with wherry backup schedule`,
    );
  }
}

/** Opens the destination `to`, which is a directory or an s3:// URL. */
export function destinationAt(
  to: string,
  s3Settings: BackupSchedule["s3"],
  { disk, httpClient }: { readonly disk: Disk; readonly httpClient: HttpClient },
  signal?: AbortSignal,
): Destination {
  if (!to.startsWith("s3://")) return directoryDestination(disk, to);
  if (s3Settings === undefined)
    throw new BackupError(
      `${to} needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment`,
    );
  return s3Destination(httpClient, to, s3Settings, signal);
}

/** Applies a change to the backup schedule. The CLI and the console both use it. */
import { BackupError } from "./backup_error.ts";
import { policyOf, type RetentionPolicy, retentionFields } from "./retention.ts";
import type { BackupSchedule, VolumeSettings } from "./schedule.ts";

/** The settings that a user chooses. The omitted fields are bookkeeping. */
export type ScheduleSettings = Omit<
  BackupSchedule,
  "version" | "builtIn" | "id" | "configuredAt" | "changedAt" | "drillSetAt" | "adopted" | "released"
>;

type Optional<T> = { readonly [Key in keyof T]?: T[Key] | undefined };
type BucketAccess = NonNullable<BackupSchedule["s3"]>;

/**
 * The settings to change. Absent settings keep their current values. `schedule` is the cron expression, and `to` is the
 * destination.
 */
export interface ScheduleChange
  extends Optional<Pick<BackupSchedule, "schedule" | "to" | "encryption" | "drillEgress">> {
  readonly retention?: Optional<RetentionPolicy> | undefined;
  /** The cron expression of the restore drills, or false to turn them off. */
  readonly drill?: string | false | undefined;
  /** Whether to back up volume data. */
  readonly volumes?: boolean | undefined;
  readonly volumeSettings?: Optional<VolumeSettings> | undefined;
  readonly s3?: (Optional<BucketAccess> & Pick<BucketAccess, "endpoint" | "accessKeyId">) | undefined;
}

/** The settings of the last schedule that wrote to the destination. They are the defaults of a new schedule. */
export interface PreviousScheduleSettings {
  readonly retention?: RetentionPolicy | undefined;
  readonly volumes?: VolumeSettings | undefined;
}

const defaultPolicy: RetentionPolicy = { last: 7, daily: 7, weekly: 4, monthly: 0 };

/** Returns a copy of `base`, overridden by the values in `change` that are not undefined. */
function overlay<T extends object>(base: T, change: Optional<NoInfer<T>> | undefined): T {
  return { ...base, ...Object.fromEntries(Object.entries(change ?? {}).filter(([, value]) => value !== undefined)) };
}

/**
 * Returns the schedule's settings after the change. Throws BackupError if a required setting is missing, or if a
 * setting would have no effect.
 */
export function applyChange(
  current: BackupSchedule | undefined,
  change: ScheduleChange,
  previousSettings: PreviousScheduleSettings = {},
): ScheduleSettings {
  const { schedule = current?.schedule, to = current?.to, encryption = current?.encryption } = change;
  if (schedule === undefined || to === undefined)
    throw new BackupError("the cluster has no backup schedule, so a new one needs a time and a destination");
  if (encryption === undefined) throw new BackupError("backups are encrypted, so a new schedule needs a key");
  const policy = current === undefined ? (previousSettings.retention ?? defaultPolicy) : policyOf(current);
  const { drill = current?.drill, drillEgress = current?.drillEgress } = change;
  return {
    schedule,
    to,
    ...(drill ? { drill } : {}),
    ...(drillEgress?.length ? { drillEgress } : {}),
    ...retentionFields(overlay(policy, change.retention)),
    ...volumeSettingsAfterChange(current, change, previousSettings),
    encryption,
    s3: s3SettingsAfterChange(to, change.s3, current?.s3),
  };
}

/**
 * Returns the volume settings after the change. While volume backups are off, their settings are kept in
 * `pausedVolumes`.
 */
function volumeSettingsAfterChange(
  current: BackupSchedule | undefined,
  { volumes, volumeSettings }: ScheduleChange,
  previousSettings: PreviousScheduleSettings,
): Pick<BackupSchedule, "volumes" | "pausedVolumes"> {
  // A new schedule backs up bind mounts by default. A schedule that was created before Wherry could back up bind mounts
  // does not get this default. The user must opt in there, because bind mounts can be very large (a media library, for
  // example).
  const settings =
    current === undefined
      ? overlay<VolumeSettings>({ bindMounts: true }, previousSettings.volumes)
      : current.volumes || current.pausedVolumes;
  if (volumes ?? (current === undefined || Boolean(current.volumes)))
    return { volumes: overlay(settings ?? {}, volumeSettings) };
  // Volume backups are off, so reject volume settings, which would have no effect. `bindMounts: false` is still
  // allowed, because it only turns something off.
  const { bindMounts, ...limits } = volumeSettings ?? {};
  if (bindMounts === true || Object.values(limits).some((value) => value !== undefined))
    throw new BackupError(
      "images, bind mounts and limits have no effect on a schedule that saves no volumes: add --volumes",
    );
  return {
    volumes: volumes === undefined ? current?.volumes : false,
    pausedVolumes: overlay(settings ?? {}, { bindMounts }),
  };
}

/** Returns the S3 settings after the change. Stored credentials are reused only if the endpoint is unchanged. */
function s3SettingsAfterChange(
  to: string,
  requested: ScheduleChange["s3"],
  stored: BackupSchedule["s3"],
): BackupSchedule["s3"] {
  if (!to.startsWith("s3://")) {
    if (requested !== undefined) throw new BackupError(`${to} is a directory, so it takes no S3 settings`);
    return undefined;
  }
  if (requested === undefined) {
    if (stored === undefined) throw new BackupError(`${to} needs an endpoint and keys`);
    return stored;
  }
  const { endpoint, accessKeyId, secretAccessKey } = requested;
  const storedForEndpoint = stored?.endpoint === endpoint ? stored : undefined;
  // A session token is valid only with the key it was issued for, so a new key discards the stored token.
  if (secretAccessKey !== undefined) {
    const base = {
      region: "us-east-1",
      ...storedForEndpoint,
      endpoint,
      accessKeyId,
      secretAccessKey,
      sessionToken: undefined,
    };
    return overlay<BucketAccess>(base, requested);
  }
  if (storedForEndpoint?.accessKeyId === accessKeyId) return overlay(storedForEndpoint, requested);
  throw new BackupError("the secret access key is required for a new endpoint or access key ID");
}

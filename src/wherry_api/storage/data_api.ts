/**
 * The responses of `/wherry/v1/data/`: the web console's API for volumes, backups and the trash (deleted data that can
 * still be restored). Times are RFC 3339.
 */

export const dataPath = "/wherry/v1/data";

/** A backup, restore or undelete that runs on a server. The cluster retains the latest job of each kind. */
export interface DataJob {
  readonly id: string;
  readonly kind: "backup" | "restore" | "undelete";
  /** What the job operates on, such as "namespace shop". */
  readonly subject: string;
  readonly user: string;
  readonly server: string;
  readonly startedAt: string;
  readonly updatedAt: string;
  /**
   * "incomplete" means that the job finished but partly failed; its warnings have the details. "interrupted" means that
   * the server stopped while it was running the job.
   */
  readonly state: "running" | "succeeded" | "incomplete" | "failed" | "interrupted";
  readonly progress?: { readonly text: string; readonly fraction?: number | undefined } | undefined;
  readonly lines: readonly { readonly text: string; readonly isWarning: boolean }[];
  readonly omittedLines: number;
  readonly error?: string | undefined;
}

export interface VolumeSummary {
  readonly name: string;
  /** `name` is then the path on the node. */
  readonly isBindMount?: boolean | undefined;
  readonly namespace?: string | undefined;
  readonly claim?: string | undefined;
  readonly phase: string;
  readonly storageClass?: string | undefined;
  readonly node?: string | undefined;
  readonly capacity?: string | undefined;
  readonly usedBytes?: number | undefined;
  readonly lastGoodBackup?: string | undefined;
  readonly lastBackupResult?: string | undefined;
  /** True if the destination no longer has the backups, or cannot be listed. */
  readonly isBackupMissing?: boolean | undefined;
  readonly replication?:
    | {
        readonly state: string;
        /** The node that holds the standby copy. */
        readonly standby?: string | undefined;
        readonly copyAgeSeconds?: number | undefined;
        /** Explains the current `state`, or why the volume cannot fail over. */
        readonly reason?: string | undefined;
        /** Why the volume's workloads would not start on the standby. */
        readonly standbyObstacle?: string | undefined;
      }
    | undefined;
  /** Set while an operation, such as a restore, prevents pods from using the volume. */
  readonly hold?: { readonly operation: string; readonly message: string } | undefined;
}

export interface TrashItem {
  readonly id: string;
  /** "files" are what a stopped container wrote outside its volumes. They cannot be undeleted. */
  readonly kind: "namespace" | "app" | "pvc" | "path" | "file" | "files";
  readonly namespace: string;
  readonly name: string;
  /** Why the item is in the trash: "deleted", or the name of the operation that replaced the data. */
  readonly reason: string;
  readonly deletedAt: string;
  readonly expiresAt: string;
  /** Set if the item's data is exempt from expiry. The text completes the sentence "It is kept because ...". */
  readonly keptBecause?: string | undefined;
  /** The number of saved API objects. */
  readonly objects: number;
  readonly volumes: readonly string[];
  readonly fileCount?: number;
  readonly bytes?: number | undefined;
}

export interface DataList<Item> {
  readonly items: readonly Item[];
  readonly warnings: readonly string[];
  /** True if the list was limited to the namespaces in which the user may list PVCs. */
  readonly isFiltered: boolean;
}

/**
 * How many backups to keep. `last` is the number of most recent backups. The other fields are the numbers of daily,
 * weekly and monthly backups to keep as well.
 */
export interface Retention {
  readonly last: number;
  readonly daily: number;
  readonly weekly: number;
  readonly monthly: number;
}

/** A backup schedule, without its credentials. */
export interface ScheduleSummary {
  /** A cron expression. */
  readonly schedule: string;
  /** The cron expression of the restore drills. */
  readonly drill?: string | undefined;
  /** The backup destination. */
  readonly to: string;
  readonly retention: Retention;
  /** Whether volume data is backed up. */
  readonly volumes: boolean;
  /** Whether bind mounts are backed up too. Applies only if `volumes` is true. */
  readonly bindMounts?: boolean | undefined;
  /**
   * The public keys that backups are encrypted to. Absent if backups are instead encrypted with a passphrase that is
   * stored in the cluster.
   */
  readonly recipients?: readonly string[] | undefined;
  readonly s3?: { readonly endpoint: string; readonly region: string; readonly accessKeyId: string } | undefined;
}

export interface BackupsOverview {
  readonly schedule?: ScheduleSummary | undefined;
  /** When the next scheduled backup is due. */
  readonly due?: string | undefined;
  /** The time of the last successful scheduled backup. */
  readonly last?: string | undefined;
  /** The scheduled backup that is in progress. It is not among `backups`. */
  readonly running?: { readonly since: string; readonly progress?: string | undefined } | undefined;
  /** The reasons why backups are missing or incomplete. */
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
  /** `app` is absent if the whole namespace was drilled. */
  readonly failedDrills?: readonly {
    readonly namespace: string;
    readonly app?: string | undefined;
    readonly text: string;
  }[];
  /** True if the last backup attempt failed because earlier backups have disappeared from the destination. */
  readonly hasVanished?: boolean | undefined;
  /** Newest first. */
  readonly backups: readonly {
    readonly name: string;
    readonly created: string;
    readonly bytes: number;
    readonly isScheduled: boolean;
    /** The fork or rehearsal that the backup was taken for. It then has the data of only one app. */
    readonly fork?: string | undefined;
    /** True if it was taken for continuous backups, as after a deploy. */
    readonly isExtra?: boolean | undefined;
    readonly hasVolumeData: boolean;
    /** Why the backup is kept although the retention policy alone would delete it. */
    readonly keptBecause?: string | undefined;
  }[];
}

export interface BackupContentsSummary {
  readonly namespaces: readonly string[];
  /** The objects in the requested namespace, as "PLURAL/NAME". */
  readonly objects: readonly string[];
  readonly claims: readonly {
    readonly name: string;
    readonly volume?: string | undefined;
    readonly hasData: boolean;
    /** Set for a database with continuous backups. */
    readonly hasLog?: true | undefined;
    readonly warnings: readonly string[];
  }[];
  /** Why the volume data cannot be read. */
  readonly dataProblem?: string | undefined;
}

export interface FileListing {
  readonly entries: readonly { readonly path: string; readonly type: string; readonly bytes: number }[];
  /** The number of entries that were left out because the listing is too long. */
  readonly omitted: number;
}

export interface RestorePreview {
  /** A sentence that identifies the backup's cluster and time. */
  readonly origin: string;
  readonly isOfThisCluster?: boolean | undefined;
  readonly warnings: readonly string[];
  /** The objects that the restore would create, as "PLURAL/NAME". */
  readonly created: readonly string[];
  readonly unchanged: readonly string[];
  readonly claims: readonly {
    readonly name: string;
    /**
     * What the restore would do with the claim's data. "keep" means that the cluster still has the data. "none" means
     * that the backup has no data for the claim.
     */
    readonly action: "create" | "replace" | "keep" | "none";
    /** True for a bind mount or host path. `name` then describes the path. */
    readonly isPath?: boolean | undefined;
    /** The backup that the claim's data is restored from. */
    readonly backup?: string | undefined;
    /** When that backup was taken. */
    readonly time?: string | undefined;
    /** The pods that the restore restarts. */
    readonly pods: readonly string[];
    /** Where the replaced data is moved to. */
    readonly oldData?: string | undefined;
    readonly warnings: readonly string[];
  }[];
}

/** The state that people read. A current copy is no protection if the workloads would not start beside it. */
export const shownReplicaState = ({ state, standbyObstacle }: NonNullable<VolumeSummary["replication"]>): string =>
  state === "Protected" && standbyObstacle !== undefined ? "DataOnly" : state;

/** The responses of `/wherry/v1/data/`: the console's API for volumes, the trash and backups. Times are RFC 3339. */

export const dataPath = "/wherry/v1/data";

/** A backup, restore or undelete that a server runs. The cluster retains the latest of each kind. */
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
   * "incomplete" means that the job finished, but the parts named in its warnings failed. "interrupted" means that its
   * server stopped.
   */
  readonly state: "running" | "succeeded" | "incomplete" | "failed" | "interrupted";
  readonly progress?: { readonly text: string; readonly fraction?: number | undefined } | undefined;
  readonly lines: readonly { readonly text: string; readonly isWarning: boolean }[];
  readonly omittedLines: number;
  readonly error?: string | undefined;
}

export interface VolumeSummary {
  readonly name: string;
  readonly namespace?: string | undefined;
  readonly claim?: string | undefined;
  readonly phase: string;
  readonly storageClass?: string | undefined;
  readonly node?: string | undefined;
  readonly capacity?: string | undefined;
  readonly usedBytes?: number | undefined;
  readonly lastGoodBackup?: string | undefined;
  readonly lastBackupResult?: string | undefined;
  readonly replication?:
    | {
        readonly state: string;
        readonly standby?: string | undefined;
        readonly copyAgeSeconds?: number | undefined;
        /** Why the volume is in this state, or would not fail over. */
        readonly reason?: string | undefined;
      }
    | undefined;
  readonly hold?: { readonly operation: string; readonly message: string } | undefined;
}

export interface TrashItem {
  readonly id: string;
  readonly kind: "namespace" | "pvc" | "path";
  readonly namespace: string;
  readonly name: string;
  /** "deleted", or the operation that replaced the data. */
  readonly reason: string;
  readonly deletedAt: string;
  readonly expiresAt: string;
  /** Set if the item's data does not expire. The text completes the sentence "It is kept because ...". */
  readonly keptBecause?: string | undefined;
  readonly objects: number;
  readonly volumes: readonly string[];
  readonly bytes?: number | undefined;
}

export interface DataList<Item> {
  readonly items: readonly Item[];
  readonly warnings: readonly string[];
  /** True if only the namespaces whose claims the user may list are included. */
  readonly isFiltered: boolean;
}

export interface Retention {
  readonly last: number;
  readonly daily: number;
  readonly weekly: number;
  readonly monthly: number;
}

/** A schedule without its secrets. */
export interface ScheduleSummary {
  readonly schedule: string;
  readonly to: string;
  readonly retention: Retention;
  readonly volumes: boolean;
  /** Applies only if `volumes` is true. */
  readonly bindMounts?: boolean | undefined;
  /** The public keys. Absent if backups are encrypted with a passphrase, which the cluster stores. */
  readonly recipients?: readonly string[] | undefined;
  readonly s3?: { readonly endpoint: string; readonly region: string; readonly accessKeyId: string } | undefined;
}

export interface BackupsOverview {
  readonly schedule?: ScheduleSummary | undefined;
  readonly due?: string | undefined;
  /** The schedule's last successful backup. */
  readonly last?: string | undefined;
  /** Why the cluster is not, or not completely, backed up. */
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
  /** True if the last attempt failed because the destination has lost its earlier backups. */
  readonly hasVanished?: boolean | undefined;
  /** Newest first. */
  readonly backups: readonly {
    readonly name: string;
    readonly created: string;
    readonly bytes: number;
    readonly isScheduled: boolean;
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
    readonly warnings: readonly string[];
  }[];
  /** Why the volume data cannot be read. */
  readonly dataProblem?: string | undefined;
}

export interface FileListing {
  readonly entries: readonly { readonly path: string; readonly type: string; readonly bytes: number }[];
  readonly omitted: number;
}

export interface RestorePreview {
  /** A sentence that identifies the backup's cluster and time. */
  readonly origin: string;
  readonly warnings: readonly string[];
  /** The objects that the restore would create, as "PLURAL/NAME". */
  readonly created: readonly string[];
  readonly unchanged: readonly string[];
  readonly claims: readonly {
    readonly name: string;
    /** "keep" means that the cluster still has the claim's data, and "none" that the backup has no data for it. */
    readonly action: "create" | "replace" | "keep" | "none";
    /** True for a bind mount or host path. `name` then describes the path. */
    readonly isPath?: boolean | undefined;
    /** The backup that its data comes from, and that backup's time. */
    readonly backup?: string | undefined;
    readonly time?: string | undefined;
    /** The pods that are restarted, and where the replaced data goes. */
    readonly pods: readonly string[];
    readonly oldData?: string | undefined;
    readonly warnings: readonly string[];
  }[];
}

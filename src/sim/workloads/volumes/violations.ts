import { ViolationList } from "../sequences.ts";

/**
 * The invariants of the randomized volume tests. Each key names a violation, and its value states the rule that was
 * broken. Scripts and tests depend on the keys.
 */
export const invariants = {
  "mixed-instants": "A running pod sees all of its volumes at one instant",
  "unexpected-data": "A pod starts on the last written data, or on data that a command was asked for",
  "foreign-data": "A pod never gets the data of another cluster or volume",
  "change-not-applied": "After a successful restore, undelete or rollback, the pod has the requested data",
  "two-writers": "Only one pod at a time can write to a volume",
  "failover-loses-too-much": "An automatic failover loses no more than maxLoss allows",
  "excluded-files-removed": "A restore in place keeps or names the files that are excluded from backups",
  "backup-not-saved": "A successful backup has good data of every volume",
  "dump-not-saved": "A successful backup has the dump",
  "vanished-destination-accepted": "A backup fails if the earlier backups have vanished from its destination",
  "backup-not-restorable": "Data that a backup is said to contain can be restored",
  "backup-has-wrong-data": "A backup has the data from the time when it was taken",
  "recent-backup-gone": "The newest good backups of each volume are kept, as many as --keep says",
  "periodic-backup-gone": "The last good backup of each retained day, week and month is kept",
  "dump-gone": "Good dumps are retained like good backups of a volume",
  "deleted-volume-backup-gone": "The last good backup of a deleted volume is kept",
  "unmanaged-backup-gone": "Manual backups, and those of an earlier schedule, are never pruned",
  "backup-age-too-low": "A volume's last good backup is not reported as newer than it is",
  "copy-age-too-low": "A standby's copy is not reported as newer than it is",
  "replaced-data-gone": "Data that was deleted, replaced or left behind is still on a disk",
  "newer-copy-destroyed": "A copy that is newer than an older disk survives the return of that disk",
  "deleted-data-not-listed": "The trash lists the data of a deleted claim",
  "undelete-refused": "A deletion that the trash lists can be undeleted",
  "snapshot-gone": "A snapshot is listed, with its contents, for as long as its claim exists",
  "drain-stops-app": "A drain that fails leaves the application running",
  "app-down": "Without faults, and after the advised commands, the application runs",
  "command-hangs": "Every command ends within its time limit",
  "command-fails": "Without faults, commands that only read, create or delete objects succeed",
} as const;

export type ViolationName = keyof typeof invariants;

/**
 * These violations are reported but do not stop a test, because the test's expected state still matches the cluster.
 */
const nonFatalViolations: readonly ViolationName[] = [
  "backup-age-too-low",
  "copy-age-too-low",
  "backup-not-saved",
  "dump-not-saved",
  "excluded-files-removed",
  "drain-stops-app",
  "undelete-refused",
];

export class Violations extends ViolationList<ViolationName> {
  constructor() {
    super(nonFatalViolations);
  }
}

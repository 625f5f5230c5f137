/** Finds the volumes, bind mounts, database dumps and images that are not in a recent, readable backup. */

import { includeMountsAnnotation, skipMountsAnnotation } from "../../../cluster/inventory/host_path_items.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { backupAnnotation } from "../../../wherry_api/storage/volume_backup.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import {
  backupStateOf,
  type ItemProtection,
  isBackedUpByWherry,
  listItemProtections,
  type ProtectionInput,
  type ScheduleState,
} from "./volume_protection.ts";

/**
 * The command to suggest for retrying a backup. It saves the schedule again, and saving a schedule immediately triggers
 * a backup and a verification.
 */
const retryBackupCommand = wherryCommand(["backup", "schedule", "--volumes"]);
/**
 * The time after which a verification of the backup data is overdue. A schedule verifies the data after a backup, at
 * most once a day.
 */
const verificationOverdueMs = 48 * 3_600_000;

export function volumeBackupFindings(input: ProtectionInput & { readonly nowMs: number }): Finding[] {
  const allItems = listItemProtections(input);
  const includedItems = allItems.filter(isBackedUpByWherry);
  const schedule = backupStateOf(input.backups);
  const isScheduled = schedule?.volumes === "on";
  const itemFindings = includedItems.flatMap((item) => itemFinding(item, isScheduled, input.nowMs) ?? []);
  if (schedule === undefined) return itemFindings;
  if (!isScheduled)
    return [...volumesOffFindings(schedule, includedItems), ...itemFindings, ...verificationFindings(schedule, [])];
  return [
    ...(itemFindings.length > 0 ? itemFindings : incompleteBackupFindings(schedule)),
    ...verificationFindings(schedule, includedItems),
    ...notBackedUpFindings(allItems),
  ];
}

const nameOf = ({ claim, namespace, title }: ItemProtection) =>
  claim === undefined ? `the ${title}` : `the volume ${namespace}/${claim}`;

/** Names the first item and counts the rest, such as "the PVC shop/data and 2 more". */
function namesOf([first, ...others]: readonly ItemProtection[]): string {
  return `${first && nameOf(first)}${others.length === 0 ? "" : ` and ${others.length} more`}`;
}

const findingsByBackupState = {
  failed: { id: "VolumeBackupFailed", severity: "high", text: "failed" },
  inconsistent: { id: "VolumeBackupInconsistent", severity: "medium", text: "is inconsistent" },
  overdue: { id: "VolumeBackupOverdue", severity: "high", text: "is overdue" },
} as const;

function itemFinding(item: ItemProtection, isScheduled: boolean, nowMs: number): Finding | undefined {
  const { kind, claim, backup, backupProblem = "no cause was recorded", lastGoodMs } = item;
  if (backup !== "failed" && backup !== "inconsistent" && backup !== "overdue") return undefined;
  const { id, severity, text } = findingsByBackupState[backup];
  return {
    id: kind === "dump" || kind === "image" ? "BackupIncomplete" : id,
    about: claim === undefined ? item.id : `${item.namespace}/${claim}`,
    // A failed manual backup gets low severity, because the user has already seen the error, and the finding stays
    // until the next manual backup. An image gets at most medium severity, because it can usually be rebuilt.
    severity: !isScheduled ? "low" : kind === "image" ? "medium" : severity,
    finding: `the backup of ${nameOf(item)} ${text}${backup === "overdue" ? "" : `: ${backupProblem}`}`,
    risk:
      lastGoodMs === undefined
        ? "it has no good backup, so its data is lost if its disk fails"
        : `its last good backup is ${humanDuration(nowMs - lastGoodMs)} old; later changes cannot be restored`,
    command: isScheduled
      ? `${retryBackupCommand}   # after you fix the cause; backs up now`
      : `${wherryCommand(["backup", "now", "--to", "DESTINATION"])}   # after you fix the cause`,
    autoFixable: false,
  };
}

/** Reports a schedule that does not save volume data. If the user chose that with --no-volumes, the severity is low. */
function volumesOffFindings({ volumes }: ScheduleState, items: readonly ItemProtection[]): Finding[] {
  if (items.length === 0) return [];
  const cause = volumes === "off" ? "was set with --no-volumes" : "is from an earlier release";
  const hasBindMounts = volumes === undefined && items.some(({ kind }) => kind === "bind-mount");
  return [
    {
      id: "VolumesNotBackedUp",
      severity: volumes === "off" ? "low" : "medium",
      finding: `the backup schedule ${cause}, and does not save volume data${hasBindMounts ? " or bind mounts" : ""}`,
      risk: `a restore brings back the configuration, but not the data of ${namesOf(items)}`,
      command: hasBindMounts ? `${retryBackupCommand} --bind-mounts` : retryBackupCommand,
      autoFixable: false,
    },
  ];
}

/**
 * The IDs of findings about data that scheduled backups skip. Each of these findings also tells the user how to silence
 * it if the data needs no backup.
 */
const notBackedUpFindingIds = [
  "BindMountsNotBackedUp",
  "MountsNotBackedUp",
  "HostPathsNotBackedUp",
  "StorageNotBackedUp",
] as const;
export const isNotBackedUpFinding = (findingId: string): boolean =>
  notBackedUpFindingIds.some((id) => id === findingId);

/**
 * Reports data that backups leave out. Host paths and other storage types get low severity, because they often hold
 * logs or are backed up separately.
 */
function notBackedUpFindings(allItems: readonly ItemProtection[]): Finding[] {
  const unrequested = allItems.filter(({ backup }) => backup === "not-requested");
  const unsupported = allItems.filter(({ backup }) => backup === "unsupported");
  const unsupportedPaths = unsupported.filter(({ kind }) => kind === "bind-mount" || kind === "host-path");
  const findingFor = (
    id: (typeof notBackedUpFindingIds)[number],
    items: readonly ItemProtection[],
    cause: string,
    commandFor: (first: ItemProtection) => string,
  ): Finding[] =>
    items.slice(0, 1).map((first) => ({
      id,
      severity: id === "BindMountsNotBackedUp" || id === "MountsNotBackedUp" ? "medium" : "low",
      finding: `the backups leave out ${namesOf(items)}, because ${cause}`,
      risk: "a restore does not bring that data back",
      command: commandFor(first),
      autoFixable: false,
    }));
  return [
    ...findingFor(
      "BindMountsNotBackedUp",
      unrequested.filter(({ kind }) => kind === "bind-mount"),
      "the schedule is from an earlier release",
      () => `${wherryCommand(["backup", "schedule", "--bind-mounts"])}   # or --no-bind-mounts, if they need no backup`,
    ),
    ...findingFor(
      "MountsNotBackedUp",
      unsupportedPaths,
      unsupportedPaths[0]?.backupProblem ?? "",
      ({ path = "", namespace, workload = "pod/NAME" }) =>
        `${wherryCommand(["edit", workload], namespace)}   # mount another directory, or add ${skipMountsAnnotation}: ${path} if it needs no backup`,
    ),
    ...findingFor(
      "HostPathsNotBackedUp",
      unrequested.filter(({ kind }) => kind === "host-path"),
      "host paths are saved only on request",
      ({ path = "", namespace, workload = "pod/NAME" }) =>
        `${wherryCommand(["edit", workload], namespace)}   # add the pod annotation ${includeMountsAnnotation}: ${path}, or ${skipMountsAnnotation} if it needs no backup`,
    ),
    ...findingFor(
      "StorageNotBackedUp",
      unsupported.filter((item) => !unsupportedPaths.includes(item)),
      "only local and replicated volumes are saved",
      ({ id, claim, namespace }) => {
        const target = claim === undefined ? ["pv", id.replace("volume/", "")] : ["pvc", claim];
        const line = wherryCommand(["annotate", ...target, `${backupAnnotation}=false`], claim && namespace);
        return `${line}   # once something else backs it up`;
      },
    ),
  ];
}

/** Reports a backup that failed without a failure of any item. */
function incompleteBackupFindings({ volumeProblem }: ScheduleState): Finding[] {
  if (volumeProblem === undefined) return [];
  return [
    {
      id: "BackupIncomplete",
      severity: "medium",
      finding: `the last scheduled backup is incomplete: ${volumeProblem}`,
      risk: "that part cannot be restored from this backup",
      command: `${retryBackupCommand}   # after you fix the cause; backs up now`,
      autoFixable: false,
    },
  ];
}

function verificationFindings(schedule: ScheduleState, items: readonly ItemProtection[]): Finding[] {
  const {
    to: destination,
    file = "FILE",
    set: scheduleSavedAt,
    last: lastBackupAt,
    checked: lastVerifiedAt,
    checkProblem,
  } = schedule;
  if (checkProblem !== undefined)
    return [
      {
        id: "BackupCheckFailed",
        severity: "high",
        finding: `the volume data in ${destination} cannot be read back: ${checkProblem}`,
        risk: "the backups may be damaged, and old volume data is not pruned",
        command: `${wherryCommand(["backup", "verify", `${destination.replace(/\/$/, "")}/${file}`])}   # if it is damaged, schedule backups to a new destination`,
        autoFixable: false,
      },
    ];
  const lastBackupMs = timeMs(lastBackupAt);
  const unverifiedSinceMs = timeMs(lastVerifiedAt ?? scheduleSavedAt);
  const hasData = items.some(({ lastGoodMs }) => lastGoodMs !== undefined);
  if (
    !hasData ||
    lastBackupMs === undefined ||
    unverifiedSinceMs === undefined ||
    lastBackupMs - unverifiedSinceMs < verificationOverdueMs
  )
    return [];
  return [
    {
      id: "BackupCheckOverdue",
      severity: "medium",
      finding: `the volume data in ${destination} has not been read back since ${lastVerifiedAt ?? "the schedule was set"}`,
      risk: "damage to the backups would not be noticed until a restore",
      command: `${retryBackupCommand}   # backs up and checks now`,
      autoFixable: false,
    },
  ];
}

/** Finds volumes whose data is not in a recent, readable backup. */
import { timeMs } from "../kinds/meta/timestamp.ts";
import { humanDuration } from "../lib/duration.ts";
import { command } from "./command_text.ts";
import type { Finding } from "./finding.ts";
import {
  isBackedUpByWherry,
  type ProtectionInput,
  type ScheduleState,
  scheduleOf,
  type VolumeProtection,
  volumeProtection,
} from "./volume_protection.ts";

/** Setting the schedule again starts a backup and a read-back check at once. */
const runSchedule = command(["backup", "schedule", "--volumes"]);
/** A schedule reads data back after a backup, at most once a day. */
const checkOverdueMs = 48 * 3_600_000;

export function volumeBackupFindings(input: ProtectionInput & { readonly nowMs: number }): Finding[] {
  const rows = volumeProtection(input).filter(isBackedUpByWherry);
  const schedule = scheduleOf(input.backups);
  const isScheduled = schedule?.volumes === "on";
  const ofVolumes = rows.flatMap((row) => volumeFinding(row, isScheduled, input.nowMs) ?? []);
  if (schedule === undefined) return ofVolumes;
  if (!isScheduled) return [...withoutVolumes(schedule, rows), ...ofVolumes];
  return [...(ofVolumes.length > 0 ? ofVolumes : incomplete(schedule)), ...checkFindings(schedule, rows)];
}

function volumeFinding(row: VolumeProtection, isScheduled: boolean, nowMs: number): Finding | undefined {
  const { about, backup, backupProblem = "no cause was recorded", lastGoodMs } = row;
  const common = {
    about,
    risk:
      lastGoodMs === undefined
        ? "the volume has no good backup, so its data is lost if its disk fails"
        : `its last good backup is ${humanDuration(nowMs - lastGoodMs)} old; later changes cannot be restored`,
    command: isScheduled
      ? `${runSchedule}   # after you fix the cause; backs up now`
      : `${command(["backup", "now", "--to", "DESTINATION"])}   # after you fix the cause`,
    autoFixable: false,
  };
  // Without a schedule, the user ran the backup and saw its error, and no later backup would clear the finding.
  if (backup === "failed") {
    const finding = `the backup of the PVC ${about} failed: ${backupProblem}`;
    return { id: "VolumeBackupFailed", severity: isScheduled ? "high" : "low", finding, ...common };
  }
  if (backup === "inconsistent") {
    const finding = `the backup of the PVC ${about} is inconsistent: ${backupProblem}`;
    return { id: "VolumeBackupInconsistent", severity: isScheduled ? "medium" : "low", finding, ...common };
  }
  if (backup !== "overdue") return undefined;
  const finding = `the backup of the PVC ${about} is overdue`;
  return { id: "VolumeBackupOverdue", severity: "high", finding, ...common };
}

/** A schedule with --no-volumes is the user's choice, so it is only informational. */
function withoutVolumes({ volumes }: ScheduleState, rows: readonly VolumeProtection[]): Finding[] {
  const [first, ...others] = rows;
  if (first === undefined) return [];
  const cause = volumes === "off" ? "was set with --no-volumes" : "is from an earlier release";
  const which = `the PVC ${first.about}${others.length === 0 ? "" : ` and ${others.length} more`}`;
  return [
    {
      id: "VolumesNotBackedUp",
      severity: volumes === "off" ? "low" : "medium",
      finding: `the backup schedule ${cause}, and does not save volume data`,
      risk: `a restore brings back the objects, but not the data of ${which}`,
      command: runSchedule,
      autoFixable: false,
    },
  ];
}

/** Covers dumps and images, which have no record of their own. */
function incomplete({ volumeProblem }: ScheduleState): Finding[] {
  if (volumeProblem === undefined) return [];
  return [
    {
      id: "BackupIncomplete",
      severity: "medium",
      finding: `the last scheduled backup is incomplete: ${volumeProblem}`,
      risk: "that part cannot be restored from this backup",
      command: `${runSchedule}   # after you fix the cause; backs up now`,
      autoFixable: false,
    },
  ];
}

function checkFindings(schedule: ScheduleState, rows: readonly VolumeProtection[]): Finding[] {
  const { to, file = "FILE", set, last, checked, checkProblem } = schedule;
  if (checkProblem !== undefined)
    return [
      {
        id: "BackupCheckFailed",
        severity: "high",
        finding: `the volume data in ${to} cannot be read back: ${checkProblem}`,
        risk: "the backups may be damaged, and old volume data is not pruned",
        command: `${command(["backup", "verify", `${to.replace(/\/$/, "")}/${file}`])}   # if it is damaged, schedule backups to a new destination`,
        autoFixable: false,
      },
    ];
  const [lastMs, sinceMs] = [timeMs(last), timeMs(checked ?? set)];
  const hasData = rows.some(({ lastGoodMs }) => lastGoodMs !== undefined);
  if (!hasData || lastMs === undefined || sinceMs === undefined || lastMs - sinceMs < checkOverdueMs) return [];
  return [
    {
      id: "BackupCheckOverdue",
      severity: "medium",
      finding: `the volume data in ${to} has not been read back since ${checked ?? "the schedule was set"}`,
      risk: "damage to the backups would not be noticed until a restore",
      command: `${runSchedule}   # backs up and checks now`,
      autoFixable: false,
    },
  ];
}

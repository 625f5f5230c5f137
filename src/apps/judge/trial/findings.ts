/** Tells the owner about failed trials and unfinished rollbacks, which no command may have reported. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { type Namespaces, outsideForks } from "../../../health/diagnosis/outside_forks.ts";
import { isWithinGracePeriod } from "../../../health/diagnosis/pod_view.ts";
import { fieldOf } from "../../../lib/record.ts";
import { releasesKey } from "../../model/record/keys.ts";
import { parseMarks } from "../../model/record/marks.ts";
import { parseRecord } from "../../model/record/store.ts";
import { appliedReleases, ownerTextOf, parseReleases, releaseWithOpenPath } from "../../model/releases/release.ts";
import { failedApplyText, interruptedApplyText } from "./conclusion.ts";
import { findInterruptedRelease, interruptedFinding } from "./interrupted.ts";

const reportedForMs = 24 * 3_600_000;

/** `records` are the ConfigMaps of the deployment records. Git sources and automatic updates report their own. */
function rollbackFindings(records: readonly AnyObject[], nowMs: number): Finding[] {
  return records.flatMap((record): Finding[] => {
    const releases = appliedReleases(parseReleases(fieldOf(record, "data", releasesKey)));
    const [current, previous] = releases;
    const interrupted = findInterruptedRelease(releases, nowMs);
    const app = interrupted && parseRecord(record)?.id;
    if (interrupted && app) return [interruptedFinding(app, interrupted, interrupted !== current)];
    const isRolledBack = current?.isAutomatic === true && current.outcome === "deployed";
    const newestFailed = isRolledBack ? previous : current?.notRolledBack === undefined ? undefined : current;
    const open = newestFailed === undefined ? releaseWithOpenPath(releases) : undefined;
    const failed = newestFailed ?? open;
    const hasOwnReport = newestFailed?.source !== undefined || newestFailed?.via === "auto-update";
    const isRecent = isWithinGracePeriod((open ?? current)?.at, nowMs, reportedForMs);
    const isReported = failed !== undefined && !hasOwnReport && isRecent;
    const id = isReported ? parseRecord(record)?.id : undefined;
    if (id === undefined || failed === undefined) return [];
    const result = isRolledBack
      ? `release ${current.restores} runs again`
      : failed.unreplaced
        ? `the previous version of ${failed.unreplaced.join(", ")} still runs`
        : `was not rolled back, because ${failed.notRolledBack}`;
    const unanswered = `Wherry has not seen that path work in release ${current?.number}`;
    // A deploy that reaches its end saves its log, which has the error.
    const cause =
      failed.failure ?? failed.applyFailure ?? (failed.isSaved === undefined ? interruptedApplyText : failedApplyText);
    const risk =
      isRolledBack || failed.unreplaced ? "the newest changes are not deployed" : "the failed release stays in place";
    return [
      {
        id: isRolledBack ? "ReleaseRolledBack" : "ReleaseFailed",
        about: `${id.namespace}/${id.name}`,
        severity: "medium",
        // The editors of the namespace can write these texts.
        finding:
          `release ${failed.number} of ${id.name} has failed (${id.type === "compose" ? ownerTextOf(failed, cause) : cause}), and ${open ? unanswered : result}`.replace(
            /\p{Cc}/gu,
            " ",
          ),
        risk: open ? "visitors may still get errors" : risk,
        command: appCommand("releases", id, failed.number),
        autoFixable: false,
      },
    ];
  });
}

export function unfinishedRollbackFindings(records: readonly AnyObject[]): Finding[] {
  return records.flatMap((record): Finding[] => {
    const id = parseRecord(record)?.id;
    const release = id && parseMarks(record, id).dataRollback?.release;
    if (id === undefined || release === undefined) return [];
    return [
      {
        id: "RollbackUnfinished",
        about: `${id.namespace}/${id.name}`,
        severity: "high",
        finding: `the rollback of ${id.name} to release ${release} with its data has not finished`,
        risk: "the app stays stopped, because its code and its data may not match",
        command: appCommand("rollback", id, release, "--with-data"),
        autoFixable: false,
      },
    ];
  });
}

/** What `status` and alerts report about the releases of the apps outside forks. */
export const releaseFindings = (records: readonly AnyObject[], namespaces: Namespaces | undefined, nowMs: number) =>
  outsideForks([...unfinishedRollbackFindings(records), ...rollbackFindings(records, nowMs)], namespaces);

/** Tells the owner about automatic rollbacks, which may happen after `wherry deploy` has reported success. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { wherryCommand } from "../../diagnosis/command_text.ts";
import type { Finding } from "../../diagnosis/finding.ts";
import { isWithinGracePeriod } from "../../diagnosis/pod_view.ts";
import { releasesKey } from "../record/keys.ts";
import { parseRecord } from "../record/store.ts";
import { appliedReleases, parseReleases } from "../releases/release.ts";

const reportedForMs = 24 * 3_600_000;

/** `records` are the ConfigMaps of the deployment records. A Git source reports its own rollbacks. */
export function rollbackFindings(records: readonly AnyObject[], nowMs: number): Finding[] {
  return records.flatMap((record): Finding[] => {
    const [current, failed] = appliedReleases(parseReleases(fieldOf(record, "data", releasesKey)));
    const isRecent = current?.isAutomatic && !current.source && isWithinGracePeriod(current.at, nowMs, reportedForMs);
    const id = isRecent ? parseRecord(record)?.id : undefined;
    if (id === undefined || failed === undefined || current?.outcome !== "deployed") return [];
    // The editors of the namespace can write these texts.
    const cause = failed.failure ?? "it was not applied completely";
    const finding = `release ${failed.number} of ${id.name} has failed, and release ${current.restores} runs again: ${cause}`;
    return [
      {
        id: "ReleaseRolledBack",
        about: `${id.namespace}/${id.name}`,
        severity: "medium",
        finding: finding.replace(/\p{Cc}/gu, " "),
        risk: "the newest changes are not deployed",
        command: wherryCommand(["releases", id.name, String(failed.number)], id.namespace),
        autoFixable: false,
      },
    ];
  });
}

/** Raises an alert for saved data that will expire, and for data that could not be saved. */
import { visibleText } from "../../apps/check/outside_data/advice.ts";
import { dismissedPathsOf } from "../../apps/check/outside_data/dismissed.ts";
import type { Client } from "../../client/client.ts";
import type { UnclaimedSet } from "../../data/files/operations.ts";
import { rfc3339 } from "../../env/clock.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { isWithin } from "../../wherry_api/storage/app_files_api.ts";
import { listCurrentApps } from "./current_apps.ts";

const maxNamed = 3;

/** One finding for each app. */
export async function savedDataFindings(client: Client, sets: readonly UnclaimedSet[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const namespace of new Set(sets.map((set) => set.namespace)))
    for (const { scope, record, configMap } of await listCurrentApps(client, namespace)) {
      const dismissed = dismissedPathsOf(configMap);
      const isWanted = (path: string) => !dismissed.some((directory) => isWithin(path, directory));
      const wanted = sets
        .filter((set) => set.namespace === namespace && set.app === scope.app)
        .filter(({ paths }) => (paths.length === 0 ? dismissed.length === 0 : paths.some(isWanted)));
      if (wanted.length === 0) continue;
      // An undeleted app has a new record. So has another owner's app of that name, which must not learn the paths.
      const own = wanted.filter(({ createdMs }) => createdMs >= scope.sinceMs);
      const hasEarlier = own.length < wanted.length;
      const earlier = hasEarlier ? ". An administrator can get the data from before its removal" : "";
      const flags = hasEarlier ? ["--earlier"] : [];
      const paths = [...new Set(own.flatMap((set) => set.paths))].filter(isWanted);
      const more = paths.length > maxNamed ? ` and ${paths.length - maxNamed} more` : "";
      const where = paths.length === 0 ? "" : `: ${visibleText(paths.slice(0, maxNamed).join(", "))}${more}`;
      const loss = own.find((set) => set.loss !== undefined)?.loss;
      const expiry = rfc3339(Math.min(...wanted.map(({ expiresMs }) => expiresMs))).slice(0, 10);
      findings.push({
        id: "SavedDataExpires",
        about: `${namespace}/${scope.app}`,
        severity: loss === undefined ? "medium" : "high",
        finding: `${record.id.name} no longer has data that it wrote outside its volumes${where}${earlier}`,
        risk: `the saved copy is deleted on ${expiry}${loss === undefined ? "" : `, and is incomplete: ${visibleText(loss)}`}`,
        command: `${appCommand("files", record.id, ...flags)}   # then --to DIR, --restore or --dismiss PATH`,
        autoFixable: false,
      });
    }
  return findings;
}

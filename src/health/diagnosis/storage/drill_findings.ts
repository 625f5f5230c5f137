import { type Drill, type DrilledNamespace, drillsOf, summarizeDrills } from "../../../wherry_api/storage/drills.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

const notProven = { verb: "has not proven its backup", risk: "the backup alone may not bring it back" };
const kinds = {
  failed: { id: "DrillFailed", severity: "high", verb: "failed", risk: "its backup may not bring it back" },
  skipped: { id: "DrillSkipped", severity: "medium", verb: "was skipped", risk: "its newest backup is untested" },
  "not-proven": { id: "DrillNotProven", severity: "medium", ...notProven },
  "needs-outside": { id: "DrillNeedsOutside", severity: "low", ...notProven },
} as const;

/** Namespaces without pods are left out, because no later drill would clear the finding of a removed app. */
export function drillFindings(
  namespaces: readonly DrilledNamespace[] | undefined,
  pods: readonly { readonly metadata: { readonly namespace?: string | undefined } }[],
): Finding[] {
  const inUse = new Set(pods.map(({ metadata }) => metadata.namespace));
  const drills = (namespaces ?? []).filter(({ metadata }) => inUse.has(metadata.name)).flatMap(drillsOf);
  return summarizeDrills(drills).flatMap(({ title, last, lastRun }): Finding[] => {
    const { namespace, app, result, reason }: Drill = lastRun?.result === "failed" ? lastRun : last;
    if (result === "passed") return [];
    const { verb, ...kind } = kinds[result];
    const finding = `the restore drill of ${title} ${verb}: ${reason}`;
    const command = wherryCommand(["backup", "drill", app ?? namespace], title.includes("/") ? namespace : undefined);
    return [{ ...kind, about: title, finding, command, autoFixable: false }];
  });
}

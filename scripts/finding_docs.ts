/** Generates docs/reference/findings.md from the catalog of findings: `bun scripts/finding_docs.ts`. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type FindingEntry, type FindingId, findingCatalog } from "../src/health/diagnosis/findings/finding_catalog.ts";
import { isShownIn } from "../src/health/diagnosis/findings/finding_places.ts";

export const findingsPath = join(import.meta.dirname, "../docs/reference/findings.md");

function section([topic, entries]: [string, Readonly<Record<string, FindingEntry>>]): string {
  const rows = Object.entries(entries).map(([id, { condition, severity, remedy }]) => {
    // Safe cast: the catalog's keys are the IDs.
    const alert = isShownIn("alerts", id as FindingId) ? "Yes" : "No";
    return `| \`${id}\` | ${condition} | ${severity} | ${alert} | ${remedy} |`;
  });
  return [
    `## ${topic}`,
    "",
    "| ID | Condition | Severity | Alert | What to do |",
    "|---|---|---|---|---|",
    ...rows,
  ].join("\n");
}

export function findingsPage(): string {
  return `# Findings and alerts

<!-- Generated from src/health/diagnosis/findings/finding_catalog.ts by \`bun scripts/finding_docs.ts\`. Do not edit. -->

This page lists every problem that [\`wherry doctor\`](../guides/troubleshooting.md), the console and
[alerts](../guides/monitoring.md#alerts) report. Each report includes a command that fixes or investigates the problem.
The IDs are stable, so scripts and an alert's \`ignore\` list can use them.

- **High** means data loss or an outage, now or soon. **Medium** means that one more failure would cause that. **Low** is
  informational, and is sent as an alert only with \`minSeverity: low\`.
- Only \`wherry doctor\` checks [the local host](#the-local-host), and reports \`TrashKeepsData\`.
- Only administrators see the findings about restic, pools and kept data, because those come from the nodes.

${Object.entries(findingCatalog).map(section).join("\n\n")}
`;
}

if (import.meta.main) writeFileSync(findingsPath, findingsPage());

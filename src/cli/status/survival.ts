/** The "Survival" section of `wherry status`: one line if every app survives the loss of a server. */
import { z } from "zod";
import { type ApiConnection, query } from "../../client/rest/api_connection.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import {
  appTitle,
  promiseTexts,
  type SurvivalGap,
  survivalPath,
  survivalSummary,
} from "../../wherry_api/cluster/survival.ts";
import { printable } from "../output/table.ts";

// A later release may know more parts.
const Gaps = z.object({ part: z.custom<SurvivalGap["part"]>(), problem: z.string(), remedy: z.string() }).array();
const Report = z.object({
  gaps: Gaps,
  apps: z
    .object({
      namespace: z.string(),
      name: z.string(),
      survives: z.boolean(),
      gaps: Gaps,
      promise: z.string().optional(),
      conditions: z.string().array(),
      domainConditions: z.number().optional(),
    })
    .array(),
});

const maxAppsShown = 10;

interface SurvivalSection {
  readonly lines: readonly string[];
  readonly report: { readonly survival?: z.infer<typeof Report>; readonly survivalError?: string };
}

/** The section is empty if the user may not read it. Never rejects. */
export async function readSurvivalSection(api: ApiConnection, isFresh: boolean): Promise<SurvivalSection> {
  try {
    const request = { method: "GET", path: survivalPath, query: query({ fresh: isFresh || undefined }) } as const;
    const survival = Report.parse(await api.json(request));
    return survival.apps.length === 0 ? noSection : { lines: survivalLines(survival), report: { survival } };
  } catch (error) {
    if (error instanceof StatusError && error.code < 500) return noSection;
    const survivalError = error instanceof Error ? error.message : String(error);
    return { lines: [`Survival:\tcannot be checked: ${printable(survivalError)}`], report: { survivalError } };
  }
}

const noSection: SurvivalSection = { lines: [], report: {} };

function survivalLines({ gaps, apps }: z.infer<typeof Report>): string[] {
  // Gaps with the same remedy share its line.
  const linesOf = (subject: string, own: readonly SurvivalGap[]) =>
    [...Map.groupBy(own, ({ remedy }) => remedy)].flatMap(([remedy, group]) => [
      ...group.map(({ problem }) => `\t${printable(`${subject}${problem}`)}`),
      `\t  ${printable(remedy)}`,
    ]);
  const withGaps = apps.filter((app) => app.gaps.length > 0);
  const hiddenCount = withGaps.length - maxAppsShown;
  return [
    `Survival:\t${printable(survivalSummary(apps))}`,
    ...promiseLines(apps),
    ...linesOf("", gaps),
    ...withGaps.slice(0, maxAppsShown).flatMap((app) => linesOf(`${appTitle(app)}: `, app.gaps)),
    ...(hiddenCount > 0 ? [`\t${hiddenCount} more apps: run wherry status -o json`] : []),
  ];
}

/** The apps with the same promise share a line. An app without failover has a gap, which says so. */
function promiseLines(apps: z.infer<typeof Report>["apps"]): string[] {
  return (["inSync", "unprotected", "lastSeconds"] as const).flatMap((promise) => {
    const titles = apps.filter((app) => app.promise === promise).map(appTitle);
    return titles.length === 0 ? [] : `\t${printable(titles.join(", "))}: ${promiseTexts[promise]}`;
  });
}

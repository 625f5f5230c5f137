/** The lines of `wherry status` on data outside volumes. They never change its verdict. */
import { visibleText } from "../../apps/check/outside_data/advice.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import { FilesSummary, type FilesTarget, filesRequest } from "../../wherry_api/storage/app_files_api.ts";
import type { Cli } from "../cli.ts";

const maxAppsShown = 5;

/** Returns undefined if the server does not say. The live view accepts an earlier look. */
export async function readOutsideData(
  cli: Cli,
  target: Partial<FilesTarget>,
  { isFresh }: { readonly isFresh: boolean },
) {
  const { api } = await cli.session();
  const request = filesRequest("summary", target, { maxAgeMs: isFresh ? (target.app ? 0 : 5000) : 60_000 });
  return FilesSummary.safeParse(await api.json(request).catch(() => undefined)).data;
}

const shownOf = (summary: FilesSummary | undefined) => ({
  apps: summary?.apps.filter(({ notices }) => notices.length > 0) ?? [],
  unsupported: summary?.unsupported ?? [],
});

export function outsideDataReport(summary: FilesSummary | undefined) {
  const { apps, unsupported } = shownOf(summary);
  return {
    ...(apps.length > 0 && { outsideData: apps }),
    ...(unsupported.length > 0 && { savesNoFiles: unsupported }),
  };
}

export function outsideDataLines(summary: FilesSummary | undefined): string[] {
  const { apps, unsupported } = shownOf(summary);
  const lines = apps.slice(0, maxAppsShown).flatMap((app) => {
    const isLosing = app.notices.some(({ code }) => code === "DataOutsideVolumes" || code === "DataBesideCode");
    // A command that is ready to paste would hide the warning about a database.
    const dismiss = isLosing && appCommand("files", app, "--dismiss", "PATH");
    return [
      ...app.notices.flatMap(({ text, advice, command }) => [
        `Warning:\t${text}`,
        `\t${advice}`,
        ...command.split("\n").map((line) => `\t  ${line}`),
      ]),
      ...(dismiss ? [`\tIf the app can do without a path's files, run: ${dismiss}`] : []),
    ];
  });
  const others = apps.slice(maxAppsShown).map(({ name }) => name);
  if (others.length > 0) lines.push(`\tThe same goes for ${others.join(", ")}: run wherry status APP`);
  const [first] = unsupported;
  if (first !== undefined)
    lines.push(`Note:\ton ${unsupported.map(({ node }) => node).join(", ")}, ${visibleText(first.message)}`);
  return lines;
}

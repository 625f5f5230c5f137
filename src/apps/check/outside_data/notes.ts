/** A deploy's notes on the data outside an app's volumes. See "Asking" in data/files/DESIGN.md. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { withinTime } from "../../../env/clock.ts";
import { type AppRef, appCommand } from "../../../health/diagnosis/command_text.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { type Note, textsOf } from "../../../wherry_api/deploy/note.ts";
import {
  type AppData,
  type DataNotice,
  FilesSummary,
  filesRequest,
  isWithin,
} from "../../../wherry_api/storage/app_files_api.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Preview } from "../../plan/facts/preview_types.ts";
import { type AdvisedApp, adviseOn } from "./advice.ts";

/** Has a new look taken. Undefined if that fails, or if `app` is. */
export async function askForData(
  api: RestClient,
  app: AppRef | undefined,
  waitMs: number,
): Promise<FilesSummary | undefined> {
  if (app === undefined) return undefined;
  const request = filesRequest("summary", { namespace: app.namespace, app: app.name }, { maxAgeMs: 0, waitMs });
  return FilesSummary.safeParse(await api.json(request).catch(() => undefined)).data;
}

/** The longest that a deploy waits for an answer. A node gets less, so that a dead one does not silence the others. */
const maxDelayMs = 150;
const briefWaitMs = 70;

/** Asks now. The returned function waits only briefly, and else returns the answer to `earlier`, if that has come. */
export function askInBackground(
  { api, clock }: Pick<DeployContext, "api" | "clock">,
  app: AppRef | undefined,
  earlier?: Promise<FilesSummary | undefined>,
): () => Promise<FilesSummary | undefined> {
  const asked = askForData(api, app, briefWaitMs);
  return async () => {
    const summary = await withinTime(clock, maxDelayMs, asked);
    return summary?.apps.length ? summary : Promise.race([earlier, undefined]);
  };
}

export const appOf = ({ project: name, namespace }: Bundle): AppRef | undefined =>
  name === undefined ? undefined : { name, namespace };

const textOf = ({ text, advice, command }: DataNotice) =>
  `${text}. ${advice}${command.includes("\n") ? `\n${command}`.replaceAll("\n", "\n    ") : ` ${command}`}`;

const riskNotes = (summary: FilesSummary | undefined): Note[] =>
  (summary?.apps[0]?.notices ?? []).flatMap((one) =>
    one.code === "DataAtRisk" ? { type: "note", code: one.code, text: textOf(one) } : [],
  );

/** Says once, and as soon as `data` knows it, that data will not be saved: a build leaves the time to interrupt. */
export function withEarlyRiskNote(context: DeployContext, data: Promise<FilesSummary | undefined>): DeployContext {
  let count = 0;
  const report: DeployContext["report"] = (event) =>
    event.type === "note" && event.code === "DataAtRisk" && count++ > 0 ? undefined : context.report(event);
  void data.then((summary) => Promise.all(riskNotes(summary).map(report))).catch(() => undefined);
  return { ...context, report };
}

/** Returns a note each on the data that cannot be saved, that will be lost, and that a volume can take afterwards. */
export function dataNotes(summary: FilesSummary, notices: readonly DataNotice[]): Note[] {
  const {
    apps: [app],
    retentionMs,
  } = summary;
  const lost = notices.filter(({ code }) => code === "DataOutsideVolumes" || code === "DataBesideCode");
  const restorable = notices.find(({ code }) => code === "DataToRestore");
  const notes = riskNotes(summary);
  if (app !== undefined && lost.length > 0) {
    const fate =
      retentionMs === 0
        ? "It is not saved, because --trash-retention is 0"
        : `It is saved for ${humanDuration(retentionMs)} when its container stops, if there is room. To list it, run: ${appCommand("files", app)}`;
    notes.push({ type: "note", code: "DataOutsideVolumes", text: [...lost.map(textOf), fate].join("\n  ") });
  }
  if (restorable !== undefined && retentionMs > 0) {
    const advice = "To copy it into the volume when the app has started, run:";
    notes.push({ type: "note", code: "DataToRestore", text: textOf({ ...restorable, advice }) });
  }
  return notes;
}

/** The app as a deploy of `bundle` will leave it. */
export const plannedApp = (app: AppData, { owner, services, isDockerfileApp }: Bundle): AdvisedApp => ({
  ...app,
  owner,
  services,
  isDockerfileApp: isDockerfileApp ?? app.isDockerfileApp,
});

/** Covers the services whose containers the plan replaces. With `mayBuild`, a build may replace the others too. */
export function withDataNotes(
  preview: Preview,
  bundle: Bundle,
  summary: FilesSummary | undefined,
  mayBuild = false,
): Preview {
  const [app] = summary?.apps ?? [];
  if (summary === undefined || app === undefined) return preview;
  const { services = [], codedNotes = [] } = preview;
  const replaced = services.flatMap(({ name, keepsRunning }) => (keepsRunning && !mayBuild ? [] : name.split(", ")));
  const settled = [...preview.hazards.flatMap(({ dismisses }) => dismisses ?? []), ...(preview.filledPaths ?? [])];
  const isSettled = (path: string) => settled.some((directory) => isWithin(path, directory));
  const data = [...app.data, ...(app.otherFiles ?? [])].filter(
    ({ service, path, parts = [path] }) => replaced.includes(service) && !isSettled(path) && !parts.every(isSettled),
  );
  const notes = [...codedNotes, ...dataNotes(summary, adviseOn(plannedApp(app, bundle), data))];
  return { ...preview, notes: textsOf(notes), codedNotes: notes };
}

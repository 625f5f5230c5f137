/** The two plans of a deploy: one of its files, and one with its exact images. */

import type { AppRef } from "../../../health/diagnosis/command_text.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { type ApprovedPlan, approvePlan, confirmPlan, requireApproved } from "../../apply/apply.ts";
import { checkBundle } from "../../check/preview.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { type Bundle, deploymentIdOf } from "../../model/bundle.ts";
import { readHistory } from "../../model/passwords/history.ts";
import { passwordChangeFinding } from "../../model/passwords/unfinished.ts";
import { requireNoDataRollback } from "../../model/record/marks.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import type { App } from "./app.ts";

/** Plans before anything is built or pulled. */
export async function planFiles(context: DeployContext, { bundle, options, plan, build }: App): Promise<ApprovedPlan> {
  const id = deploymentIdOf(bundle);
  if (id !== undefined) await requireNoDataRollback(context, id, options.allow);
  if (id?.type === "compose") await warnOfPasswordChange(context, id, bundle);
  const awaitsBuild = build !== undefined && Boolean(bundle.builtTags?.length);
  return approvePlan(context, awaitsBuild ? { ...bundle, awaitsBuild } : bundle, options, plan);
}

/** Says nothing in the deploy that gives the app the pending password. */
async function warnOfPasswordChange(context: DeployContext, app: AppRef, { definition }: Bundle): Promise<void> {
  const history = await readHistory(context.api, app).catch(ignoreForbiddenOrNotFound);
  for (const { variable, pending, accounts } of history ?? []) {
    if (pending === undefined || definition?.settings.variables?.[variable] === pending) continue;
    const { finding, command } = passwordChangeFinding(app, accounts[0]?.service ?? "");
    await context.report(noteOf`PasswordChangeUnfinished: ${finding}: ${command}`);
  }
}

/** Keeps the reviewed plan if the build and the tags have changed nothing. */
export async function planWithImages(
  context: DeployContext,
  reviewed: ApprovedPlan,
  { bundle, options }: Pick<App, "bundle" | "options">,
): Promise<ApprovedPlan> {
  const checked = await checkBundle(context, bundle, options, reviewed);
  // The user has approved a plan with placeholders and tags. A change in the cluster before the next line fails that
  // check, and a later one makes the new digest stale, so none goes unnoticed.
  if (options.digest !== undefined && options.digest !== checked.preview.digest) await confirmPlan(context, reviewed);
  const digest = options.digest && checked.preview.digest;
  return { ...requireApproved(checked, digest), bundle, options: { ...options, digest } };
}

/** Applies a deploy's plan. */

import {
  type ApplyResult,
  type ApprovedPlan,
  applyPlan,
  approvePlan,
  type ReleaseListener,
} from "../../apply/apply.ts";
import { LockExpiredError } from "../../apply/workloads/lock.ts";
import type { askForData } from "../../check/outside_data/notes.ts";
import { judge } from "../../judge/trial/apply_bundle.ts";
import type { ObjectEvent } from "../../judge/trial/unreplaced.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { App } from "./app.ts";

/** Applies the plan, and once more if the command has stalled for so long that its lock has expired. */
export async function apply(
  context: DeployContext,
  app: App,
  plan: ApprovedPlan,
  trial: ReleaseListener,
  applied: ObjectEvent[],
  data: ReturnType<typeof askForData>,
) {
  const report: DeployContext["report"] = (event) => {
    if (event.type === "object") applied.push(event);
    // The trial's conclusion is the error then, and has the Job's last output too.
    const isRepeated = event.type === "error" && event.code === "JobFailed" && app.trial !== undefined;
    return context.report(isRepeated ? { type: "progress", text: event.text } : event);
  };
  const attempt = (signal = context.signal, current = plan): Promise<ApplyResult> =>
    applyPlan({ ...context, report, signal }, current, judge, trial, data).catch(async (error: unknown) => {
      if (!(error instanceof LockExpiredError)) throw error;
      await context.report({ type: "progress", text: `${error.message}. Repeating the deploy` });
      // The first attempt has passed these checks, and they would reject its own changes.
      const options = { ...plan.options, digest: undefined, onChecked: undefined };
      return attempt(signal, await approvePlan({ ...context, signal }, plan.bundle, options));
    });
  const applying = app.attach?.(attempt) ?? attempt();
  return app.watch?.(applying) ?? applying;
}

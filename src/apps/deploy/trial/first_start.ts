import type { DeployContext } from "../context.ts";
import type { DeploymentId } from "../record/record.ts";
import { readSettings } from "../settings/saved.ts";
import type { RolloutIssue, Trial } from "./rules.ts";

/** Returns one more line for the failure of a generated app that has never run, if Wherry has chosen its version. */
export async function firstStartAdvice(
  { api }: Pick<DeployContext, "api">,
  id: DeploymentId | undefined,
  { fallback }: Pick<Trial, "fallback">,
  { code, object }: RolloutIssue,
): Promise<string> {
  const hasExited = (code === "Crash" || code === "JobFailed") && /^(web$|release)/.test(object.name);
  if (id === undefined || fallback !== undefined || !hasExited) return "";
  // An error here must not take the place of the deploy's own.
  const advice = (await readSettings(api, id).catch(() => undefined))?.detected?.versionAdvice;
  return advice === undefined ? "" : `\n${advice}`;
}

/** Tells the owner about a deploy that ended between its release command and its last change. Pure. */

import { appCommand } from "../../../health/diagnosis/command_text.ts";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { isWithinGracePeriod } from "../../../health/diagnosis/pod_view.ts";
import { type AppOrigin, redeployAdvice } from "../../../health/diagnosis/redeploy_advice.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { Release, StartedCommand } from "../../model/releases/release.ts";

/** Nobody marks the release of `compose up` as failed. Its release command has reached its default limit by then. */
const abandonedAfterMs = 30 * 60_000;

/** `releases` are the applied ones, newest first. Git sources and automatic updates finish their own deploys. */
export function findInterruptedRelease(releases: readonly Release[], nowMs: number): Release | undefined {
  const [current, previous] = releases;
  const release = current?.isAutomatic && current.outcome === "deployed" ? previous : current;
  if (release?.startedCommand === undefined || release.isApplied || release.isVariableChange) return undefined;
  if (release.source !== undefined || release.via === "auto-update" || release.failureCode === "JobFailed")
    return undefined;
  // A deploy that reaches its end says whether it has saved its objects.
  const hasNoEnd = release.isSaved === undefined || release.failureCode === "Interrupted";
  const isOver = release.outcome === "failed" || !isWithinGracePeriod(release.at, nowMs, abandonedAfterMs);
  return hasNoEnd && isOver && release.failure === undefined && release.outcome !== "deployed" ? release : undefined;
}

export function interruptedFinding(id: DeploymentId, release: Release, isRolledBack: boolean): Finding {
  const { number, via, startedCommand } = release;
  const origin = originOf(startedCommand);
  // The files of a deploy that did not end were never saved.
  const isOfConsole = via === "console" && origin.type !== "image";
  const again = isOfConsole ? "deploy its files again in the console" : "deploy again";
  const flags = isRolledBack && via === "cli" ? ", with the same flags" : "";
  return {
    id: "ReleaseInterrupted",
    about: `${id.namespace}/${id.name}`,
    severity: "medium",
    finding: `the deploy of release ${number} of ${id.name} was interrupted after its release command had started, so the previous version runs on data that this migration may have changed. To finish the deploy, ${again}${flags}`,
    risk: `the previous version may fail on the migrated data. For the migration's output, run: ${appCommand("logs", { ...id, name: `${id.name}/${startedCommand?.service}` })}`,
    command: isOfConsole ? "wherry console" : (redeployAdvice({ ...id, origin }).command ?? ""),
    autoFixable: false,
  };
}

function originOf({ image, directory }: Partial<StartedCommand> = {}): AppOrigin {
  return image === undefined ? { type: "directory", directory } : { type: "image", image };
}

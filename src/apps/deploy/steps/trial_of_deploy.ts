/** Connects a deploy to its trial. */

import { sleep } from "../../../env/clock.ts";
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import type { ApplyResult, ApprovedPlan } from "../../apply/apply.ts";
import { type Conclusion, failedApplyText } from "../../judge/trial/conclusion.ts";
import { changedObjects } from "../../judge/trial/open.ts";
import type { ObjectEvent } from "../../judge/trial/unreplaced.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import { keyOf, refOf } from "../../model/objects/manifest.ts";
import { workloadKindOf } from "../../model/readiness/workloads.ts";
import type { App } from "./app.ts";

/** How long Ctrl-C waits for the writes after the last workload's, without which the release is not complete. */
const lastWritesMs = 5000;

/** The trial starts before the release's first change, so that it is decided even if the caller is gone by then. */
export function prepareTrial(
  context: DeployContext,
  { trial, options }: App,
  plan: ApprovedPlan,
  applied: readonly ObjectEvent[],
) {
  const { bundle } = plan.inputs;
  const detached = new AbortController();
  const ended = Promise.withResolvers<void>();
  let isApplied = false;
  const end = (isComplete: boolean) => {
    isApplied = isComplete;
    ended.resolve();
  };
  const finishWrites = async () => {
    const workloads = changedObjects(plan).filter(workloadKindOf);
    if (workloads.every((one) => applied.some(({ object }) => keyOf(object) === keyOf(one))))
      await Promise.race([ended.promise, sleep(context.clock, lastWritesMs)]);
  };
  let following: Promise<Conclusion> | undefined;
  const start = (release: number | undefined) => {
    if (trial === undefined) return;
    const { timeoutMs, rollsBack } = trial;
    const objects = bundle.manifests.filter((one) => options.only?.(one) !== false).map(refOf);
    following = trial.follow({ id: deploymentIdOf(bundle), release, objects, timeoutMs, rollsBack }, detached.signal);
    // `conclude` reports the error, unless the apply has thrown one first.
    following.catch(() => undefined);
    if (release === undefined) return;
    const command = appCommand("releases", { name: deploymentIdOf(bundle)?.name ?? "", namespace: bundle.namespace });
    const notes = () => [
      isApplied
        ? `the server goes on judging release ${release}. To follow it, run: ${command}`
        : `release ${release} was interrupted before its last change, so the server marks it as failed${rollsBack ? ", and may roll it back" : ""}. A release command that has started goes on. To finish the deploy, run it again`,
    ];
    const forget = context.onInterrupt?.(notes, finishWrites);
    detached.signal.addEventListener("abort", () => forget?.());
  };
  const conclude = async ({ isComplete, errors, release }: ApplyResult): Promise<Conclusion | undefined> => {
    if (following === undefined && isComplete) start(undefined);
    const first = await following;
    if (first?.outcome === "failed" && first.cause === "stalled") start(release);
    const conclusion = await following;
    if (trial === undefined || isComplete) return conclusion;
    const { code = "ApplyFailed", text: message = failedApplyText } = errors[0] ?? {};
    if (conclusion?.outcome !== "failed") return { outcome: "failed", code, message, logLines: [] };
    return conclusion.cause === "incomplete" ? { ...conclusion, code, message } : conclusion;
  };
  return { start, end, conclude, detach: () => detached.abort() };
}

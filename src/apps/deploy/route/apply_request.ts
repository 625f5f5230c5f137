/** Builds and applies a deploy request. */

import { defaultTrialTimeoutMs } from "../../judge/rollback/follow_trial.ts";
import { continuationText, failureDetails } from "../../judge/trial/conclusion.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { Release } from "../../model/releases/release.ts";
import { deployApp } from "../deploy_app.ts";
import type { ApplyEvent, PolicyChange } from "../protocol/protocol.ts";
import type { FollowTrial } from "../steps/app.ts";
import type { LoadedRequest } from "./load_request.ts";
import { type BuildPlan, runBuilds } from "./uploaded_builds.ts";

export interface RequestToApply extends LoadedRequest {
  readonly user: string;
  readonly commit: Release["commit"];
  /** The digest of the preview that the user saw. */
  readonly digest: string | undefined;
  readonly policy: PolicyChange;
  readonly pulls: boolean | undefined;
  readonly send: (event: ApplyEvent) => void;
  readonly follow: FollowTrial;
}

/** Returns whether the deploy succeeded. Throws if it is rejected, or if a build fails. */
export async function applyRequest(context: DeployContext, loaded: RequestToApply): Promise<boolean> {
  const { user, commit, bundle, buildPlan, digest, follow, policy, pulls } = loaded;
  const build = async (plan: BuildPlan) => {
    const { images, log } = await runBuilds(context, plan, loaded.send);
    return { bundle: await loaded.bundleWith(images), buildLog: log };
  };
  const { conclusion, hasConversionFailed } = await deployApp(context, {
    bundle,
    policy,
    images: { pulls },
    options: { ...loaded.options, digest, release: { via: "console", user, commit } },
    build:
      buildPlan && (buildPlan.servicesToBuild.length > 0 || loaded.hasAnswers) ? () => build(buildPlan) : undefined,
    trial: { timeoutMs: defaultTrialTimeoutMs, rollsBack: true, follow },
  });
  if (conclusion?.outcome === "failed") {
    const text = [conclusion.message, ...failureDetails(conclusion)].join("\n");
    await context.report({ type: "error", code: conclusion.code ?? "Unknown", text });
    return false;
  }
  for (const text of conclusion?.warnings ?? []) await context.report({ type: "note", code: "TrialWarning", text });
  const continuation = continuationText(conclusion?.continues);
  if (continuation !== undefined) await context.report({ type: "progress", text: continuation });
  return !hasConversionFailed;
}

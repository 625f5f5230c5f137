/** Builds and applies a deploy request, and saves its files for later editing. */

import { describeError } from "../../../env/log.ts";
import type { DeployContext, DeployEvent } from "../context.ts";
import { deployApp, type FollowTrial } from "../deploy_app.ts";
import { describeRbacDenial } from "../failure_text.ts";
import { refOf } from "../manifest.ts";
import type { Preview } from "../preview.ts";
import { continuationText, defaultTrialTimeoutMs, failureDetails } from "../trial/run.ts";
import { addToHistory } from "./history.ts";
import type { LoadedRequest } from "./load_request.ts";
import type { ApplyEvent, DeployRequest } from "./protocol.ts";
import { saveFiles, withoutOneTimeOptions } from "./saved_files.ts";
import { type BuildPlan, runBuilds } from "./uploaded_builds.ts";

export interface RequestToApply extends LoadedRequest {
  readonly request: DeployRequest;
  readonly user: string;
  /** The digest of the preview that the user saw. */
  readonly digest: string | undefined;
  readonly send: (event: ApplyEvent) => void;
  readonly follow: FollowTrial;
}

/** Returns whether the deploy succeeded. Throws if it is rejected, or if a build fails. */
export async function applyRequest(context: DeployContext, loaded: RequestToApply): Promise<boolean> {
  const { savedFilesRef, user } = loaded;
  const events: DeployEvent[] = [];
  const report = (event: DeployEvent) => {
    events.push(event);
    return context.report(event);
  };
  let isOk = false;
  try {
    isOk = await buildAndApply({ ...context, report }, loaded);
    return isOk;
  } catch (error) {
    events.push({ type: "error", text: describeError(error) });
    throw error;
  } finally {
    const entry = { at: new Date(context.clock.now()).toISOString(), user, isOk };
    // Ignore errors: the history is optional, so lacking permission to write Secrets must not fail the deploy.
    if (savedFilesRef !== undefined)
      await addToHistory(context.api, savedFilesRef, entry, events).catch(() => undefined);
  }
}

async function buildAndApply(context: DeployContext, loaded: RequestToApply): Promise<boolean> {
  const { savedFilesRef, user, bundle, buildPlan, digest, follow } = loaded;
  const request = withoutOneTimeOptions({ ...loaded.request, host: loaded.host, builds: buildPlan?.reused });
  const onChecked = async ({ changes }: Preview) => {
    if (savedFilesRef === undefined) return;
    const orphans = changes.filter(({ action }) => action === "orphan").map(({ object }) => object);
    const objects = bundle.project === undefined ? [...bundle.manifests.map(refOf), ...orphans] : [];
    await saveFiles(context.api, savedFilesRef, request, objects).catch((error: unknown) => {
      const text = `the files are not saved for later editing: ${describeRbacDenial(error) ?? describeError(error)}`;
      return context.report({ type: "note", text });
    });
  };
  // A record in another namespace would expose the files to users who may not read them.
  const release = {
    via: "console",
    user,
    request: savedFilesRef?.namespace === bundle.namespace ? request : undefined,
  } as const;
  const build = async (plan: BuildPlan) => {
    const { images, log, builds } = await runBuilds(context, plan, loaded.send);
    Object.assign(request, { builds });
    return { bundle: await loaded.bundleWith(images), buildLog: log };
  };
  const { conclusion } = await deployApp(context, {
    bundle,
    options: { ...loaded.options, digest, onChecked, release },
    build: buildPlan?.servicesToBuild.length ? () => build(buildPlan) : undefined,
    trial: { timeoutMs: defaultTrialTimeoutMs, rollsBack: true, follow },
  });
  if (conclusion?.outcome === "failed") {
    await context.report({ type: "error", text: [conclusion.message, ...failureDetails(conclusion)].join("\n") });
    return false;
  }
  for (const text of conclusion?.warnings ?? []) await context.report({ type: "note", text });
  if (conclusion?.continues) await context.report({ type: "progress", text: continuationText(conclusion.continues) });
  return true;
}

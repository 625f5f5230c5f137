/** Builds and applies a deploy request, and saves its files for later editing. */

import { describeError } from "../../../env/log.ts";
import { applyBundle, requireApproved } from "../apply.ts";
import { ServiceBuildFailed } from "../builds/build_services.ts";
import type { DeployContext, DeployEvent } from "../context.ts";
import { describeRbacDenial } from "../failure_text.ts";
import { refOf } from "../manifest.ts";
import { checkBundle, type Preview, preview } from "../preview.ts";
import { awaitReleaseOrRollBack, type Conclusion } from "../releases/conclude.ts";
import { type ReleaseOrigin, recordFailedBuild } from "../releases/recorder.ts";
import { addToHistory } from "./history.ts";
import type { LoadedRequest } from "./load_request.ts";
import type { ApplyEvent, DeployRequest } from "./protocol.ts";
import { saveFiles, withoutOneTimeOptions } from "./saved_files.ts";
import { runBuilds } from "./uploaded_builds.ts";

export interface RequestToApply extends LoadedRequest {
  readonly request: DeployRequest;
  readonly user: string;
  /** The digest of the preview that the user saw. */
  readonly digest: string | undefined;
  readonly send: (event: ApplyEvent) => void;
}

const rolloutTimeoutMs = 300_000;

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
  const { savedFilesRef, user, options } = loaded;
  const origin = { via: "console", user } as const;
  const { bundle, digest, builds, buildLog } = await withBuiltImages(context, loaded, origin);
  const request = withoutOneTimeOptions({ ...loaded.request, host: loaded.host, builds });
  const onChecked = async ({ changes }: Preview) => {
    if (savedFilesRef === undefined) return;
    const orphans = changes.filter(({ action }) => action === "orphan").map(({ object }) => object);
    const objects = bundle.project === undefined ? [...bundle.manifests.map(refOf), ...orphans] : [];
    await saveFiles(context.api, savedFilesRef, request, objects).catch((error: unknown) => {
      const text = `the files are not saved for later editing: ${describeRbacDenial(error) ?? describeError(error)}`;
      return context.report({ type: "note", text });
    });
  };
  // `request` contains the user's files. Store it in the release record only if that record is in the namespace where
  // the files are saved. A record in another namespace would expose the files to users who may not read them.
  const release = { ...origin, buildLog, request: savedFilesRef?.namespace === bundle.namespace ? request : undefined };
  const hasBuilds = loaded.buildPlan !== undefined;
  const result = await applyBundle(context, bundle, {
    waitsForOldPodsToStop: !hasBuilds,
    ...options,
    digest,
    onChecked,
    release,
  });
  if (!hasBuilds) return result.isOk;
  // Like `wherry deploy`, wait until the built code runs, and roll back if it does not.
  const { variables } = request;
  const conclusion = await awaitReleaseOrRollBack(context, bundle, result, {
    ...origin,
    variables,
    timeoutMs: rolloutTimeoutMs,
  });
  if (conclusion.outcome === "failed") await context.report({ type: "error", text: describeFailure(conclusion) });
  return conclusion.outcome === "deployed";
}

function describeFailure(failure: Extract<Conclusion, { outcome: "failed" }>): string {
  const { message, logLines, rolledBackTo, noRollbackReason } = failure;
  const lines = [message, ...logLines.map((line) => `  ${line}`)];
  if (rolledBackTo !== undefined) lines.push(`The app was rolled back to release ${rolledBackTo}.`);
  if (noRollbackReason !== undefined) lines.push(`The deploy was not rolled back, because ${noRollbackReason}.`);
  return lines.join("\n");
}

/**
 * Runs the request's builds, and returns the bundle with the built images, together with its preview digest. The user
 * approved a preview that had placeholders for these images. This function checks that the approved preview is still up
 * to date, both before and after the builds.
 */
async function withBuiltImages(context: DeployContext, loaded: RequestToApply, origin: ReleaseOrigin) {
  const { bundle, digest, options, buildPlan } = loaded;
  if (!buildPlan?.servicesToBuild.length) return { bundle, digest, builds: buildPlan?.reused, buildLog: undefined };
  const requireCurrentPreview = async () => requireApproved(await checkBundle(context, bundle, options), digest);
  await requireCurrentPreview();
  const { images, log, builds } = await runBuilds(context, buildPlan, loaded.send).catch(async (error: unknown) => {
    if (error instanceof ServiceBuildFailed && error.failure.reason !== "Superseded")
      await recordFailedBuild(context, bundle, { ...origin, buildLog: error.log });
    throw error;
  });
  const built = { bundle: await loaded.bundleWith(images), builds, buildLog: log };
  if (digest === undefined) return { ...built, digest };
  // Preview the bundle with the built images first, and only then recheck the preview that the user approved. In this
  // order, no change to the cluster goes unnoticed. A change before the recheck fails the recheck. A later change makes
  // `finalPreview.digest` stale, so applying the bundle fails.
  const finalPreview = await preview(context, built.bundle, options);
  await requireCurrentPreview();
  return { ...built, digest: finalPreview.digest };
}

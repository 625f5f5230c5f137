/** What is special about the rollback of a release that its visitors' errors have failed. */
import { sleep } from "../../../env/clock.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { exactImagesAnnotation } from "../../../wherry_api/deploy/exact_images.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { CrashCount } from "../../model/readiness/crashes.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { readContent } from "../../model/releases/content.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import type { Release } from "../../model/releases/release.ts";
import { advanceCurrentTrial, unattendedTimeoutMs } from "../trial/driver.ts";
import { outsideCauseText } from "../trial/visitors/step.ts";
import type { RollbackOutcome } from "./automatic_rollback.ts";

type Context = Pick<DeployContext, "api" | "clock" | "signal">;

/** How long a deploy waits for visitors to ask for the path again. */
const maxWaitMs = 25_000;
const pollMs = 2000;

/** Otherwise a stranger who provokes errors could keep a version from ever being deployed. */
export async function refuseSecondRollback(context: Context, id: DeploymentId): Promise<RollbackOutcome | undefined> {
  const releases = await readAppliedReleases(context, id);
  const [current] = releases;
  const failedPath = current?.failureCode === "RequestsFail" ? current.visitors?.failedPath : undefined;
  if (current === undefined || failedPath === undefined) return undefined;
  const withdrawn = releases.filter(({ visitors }, index) => visitors?.failedPath && releases[index - 1]?.isAutomatic);
  const version = await readVersion(context, id, current);
  for (const release of withdrawn)
    if (version !== undefined && equalJson(version, await readVersion(context, id, release)))
      return {
        obstacle: `visitors' errors have already rolled back the same images, files and variables, in release ${release.number}`,
      };
  return failedPath.isInherited ? { obstacle: "the path already failed before this deploy" } : undefined;
}

/** Returns the release's objects, with each image named by its contents, because every build has a tag of its own. */
async function readVersion({ api }: Context, id: DeploymentId, { number, images }: Release): Promise<unknown> {
  const content = await readContent(api, id, number).catch(ignoreForbiddenOrNotFound);
  if (content === undefined) return undefined;
  const contents = images.map(({ image, exact, id: imageId }) => exact?.content ?? imageId ?? image);
  const withoutNames = (key: string, value: unknown) => {
    const index = images.findIndex(({ image }) => image === value);
    if (key === exactImagesAnnotation) return undefined;
    return index < 0 ? value : contents[index];
  };
  return JSON.parse(JSON.stringify(content.objects, withoutNames));
}

/** `text` is the sentence to add to the failure of the release that has just been rolled back, if any. */
export async function readOutsideCause(context: Context, id: DeploymentId) {
  const [current, withdrawn] = await readAppliedReleases(context, id);
  const failedPath = current?.isAutomatic ? withdrawn?.visitors?.failedPath : undefined;
  return { isKnown: !failedPath || failedPath.afterRollback !== undefined, text: textOf(failedPath?.afterRollback) };
}

const textOf = (state: string | undefined) => (state === "fails" ? outsideCauseText : undefined);

/** Follows the restored release until the path that failed the withdrawn one has answered, or has failed again. */
export async function awaitOutsideCause(context: Context, id: DeploymentId) {
  const { clock, signal } = context;
  const endMs = clock.monotonicMs() + maxWaitMs;
  const timing = { appliedAtMs: clock.now(), timeoutMs: unattendedTimeoutMs, crashes: new CrashCount() };
  for (;;) {
    const { isKnown, text } = await readOutsideCause(context, id);
    if (isKnown || clock.monotonicMs() >= endMs || signal?.aborted) return text;
    await sleep(clock, pollMs, signal);
    await advanceCurrentTrial(context, id, timing);
  }
}

/**
 * Stops services for a while, so that a one-shot step, an import or an upgrade has their data to itself. If the command
 * dies, ../execute/abandoned_stops.ts starts them again. See "Stopping writers" in apps/DESIGN.md.
 */
import { readAnyList } from "../../../client/rest/object.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { lastImagesAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { waitForObject } from "../../model/api/wait.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isFinished, stopPatch } from "../../model/objects/stopped.ts";
import { isOwnedBy } from "../../model/objects/usage.ts";
import { isKind } from "../../model/objects/workloads.ts";
import { patchWorkload, waitUntilStopped } from "./run_steps.ts";

const scheduledRunMinutes = 5;

export interface StopOptions<Writer> {
  /** Further schedules whose runs must end first. They are not suspended. */
  readonly awaitedSchedules?: readonly LiveObject[];
  /** Called once no scheduled command runs. */
  readonly beforeServices?: () => Promise<void>;
  /** Called before each stop. Returns the annotations that are written with it. */
  readonly prepare?: (writer: Writer) => Promise<Readonly<Record<string, string>>>;
}

/** Resolves when the writers' pods are gone. The schedules come first, so that the services serve while a run ends. */
export async function stopWriters<Writer extends LiveObject>(
  context: DeployContext,
  writers: readonly Writer[],
  { awaitedSchedules = [], beforeServices, prepare }: StopOptions<Writer> = {},
): Promise<void> {
  const stop = async (writer: Writer) => {
    const patch = stopPatch(writer.object);
    // With the images of an earlier `stop`, this would count as a user's stop (../../judge/rollback/stops.ts).
    const annotations = { ...patch?.metadata?.annotations, [lastImagesAnnotation]: null, ...(await prepare?.(writer)) };
    await patchWorkload(context, writer, { ...patch, metadata: { annotations } });
  };
  const schedules = writers.filter((one) => isKind(one, "CronJob"));
  const services = writers.filter((one) => !schedules.includes(one));
  for (const one of schedules) await stop(one);
  for (const one of new Set([...schedules, ...awaitedSchedules])) await waitForRuns(context, one);
  await beforeServices?.();
  for (const one of services) await stop(one);
  for (const one of services) await waitUntilStopped(context, one);
}

async function waitForRuns(context: DeployContext, { namespace, name, object }: LiveObject): Promise<void> {
  const runs = (await readAnyList(context.api, jobKind, namespace, {})).items.filter(
    (job) => !isFinished(job) && isOwnedBy(job, object),
  );
  for (const { metadata } of runs) {
    const run = { kind: jobKind, namespace, name: metadata?.name ?? "" };
    const end = `wherry delete job/${run.name} -n ${namespace} --cascade=foreground`;
    const text = `waiting for the scheduled command ${name} to end, for up to ${scheduledRunMinutes} minutes. To end it now, run: ${end}`;
    await context.report({ type: "progress", text });
    if (!(await waitForObject(context, run, scheduledRunMinutes * 60_000, (now) => !now || isFinished(now))))
      throw new Error(
        `it was not applied, because the scheduled command ${name} still uses its data. Deploy again when that has ended, or end it with: ${end}`,
      );
  }
}

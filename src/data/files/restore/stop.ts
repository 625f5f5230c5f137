/** Keeps an app away from its volumes while files are restored. See "Stopping writers" in apps/deploy/DESIGN.md. */
import type { DeployContext } from "../../../apps/deploy/context.ts";
import { endPauses } from "../../../apps/deploy/databases/pause.ts";
import { resumeAfterSteps } from "../../../apps/deploy/execute/resume.ts";
import { patchWorkload } from "../../../apps/deploy/execute/run_steps.ts";
import { stopWriters } from "../../../apps/deploy/execute/stop_writers.ts";
import type { LiveObject } from "../../../apps/deploy/manifest.ts";
import { hasExited } from "../../../apps/deploy/plan/exited.ts";
import { writableVolumeKeys } from "../../../apps/deploy/plan/usage.ts";
import { projectRecordName } from "../../../apps/deploy/record/keys.ts";
import { observeRemoval } from "../../../apps/deploy/record/observe.ts";
import {
  containersOf,
  isActive,
  isKind,
  isServiceOf,
  isTopLevelWorkload,
  projectOf,
} from "../../../apps/deploy/record/workloads.ts";
import { withRetries } from "../../../apps/deploy/retries.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { storagePathsOverlap } from "../../../kinds/core/pod/writable_data.ts";
import {
  lastImagesAnnotation,
  stoppedByDeploy,
  stoppedForAnnotation,
} from "../../../wherry_api/deploy/compose_label.ts";
import type { AppScope } from "../operations.ts";
import type { Step } from "./plan.ts";

/** No workload has this kind, so the step has ended for the next holder of the lock. */
const marks = { [lastImagesAnnotation]: stoppedByDeploy, [stoppedForAnnotation]: "Restore/files" };

/** Starts the writers again, also if `work` fails or `cancel` aborts. The caller must hold the deploy lock. */
export async function withWritersStopped<T>(
  context: DeployContext,
  { namespace, app }: AppScope,
  steps: readonly Step[],
  cancel: AbortSignal,
  work: () => Promise<T>,
): Promise<T> {
  await endPauses(context, { namespace, name: app });
  const observed = await observeRemoval(context.api, { namespace, project: app });
  const services = new Set(steps.map(({ service }) => service));
  const storagePaths = [...new Set(steps.map(({ destination }) => destination.storagePath))];
  // No spec names an image's volume.
  const writes = ({ object }: LiveObject) =>
    containersOf(object).some(({ name = "" }) => services.has(name)) ||
    storagePathsOverlap(writableVolumeKeys(object), storagePaths);
  const isRunning = (one: LiveObject) =>
    isActive(one) &&
    (isKind(one, "CronJob") || (isTopLevelWorkload(one) && isServiceOf(app, one) && !hasExited(observed, one.object)));
  const writers = observed.objects.filter((one) => projectOf(one) === app && isRunning(one) && writes(one));
  const names = writers.flatMap((one) => (isKind(one, "CronJob") ? [] : one.name)).join(", ");
  const say = (verb: string) => names && context.report({ type: "progress", text: `${verb} ${names}` });
  // The leader watches the records, so this makes it start the writers if this server dies.
  const record = { kind: configMapKind, namespace, name: projectRecordName(app) };
  const markRecord = (value: string | null) =>
    patchWorkload(context, record, { metadata: { annotations: { [stoppedForAnnotation]: value } } });
  await markRecord(`${marks[stoppedForAnnotation]} ${context.clock.now()}`);
  try {
    await say("stopping");
    await stopWriters({ ...context, signal: cancel }, writers, { prepare: async () => marks });
    return await work();
  } finally {
    await say("starting");
    for (const one of writers) await withRetries(context, () => resumeAfterSteps({ ...context, report() {} }, one));
    await markRecord(null);
  }
}

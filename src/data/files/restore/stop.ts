/** Keeps an app away from its volumes while files are restored. See "Stopping writers" in apps/DESIGN.md. */

import { endPauses } from "../../../apps/apply/databases/pause.ts";
import { resumeAfterSteps } from "../../../apps/apply/workloads/resume.ts";
import { patchWorkload } from "../../../apps/apply/workloads/run_steps.ts";
import { stopWriters } from "../../../apps/apply/workloads/stop_writers.ts";
import { observeRemoval } from "../../../apps/check/observe/observe.ts";
import type { DeployContext } from "../../../apps/model/api/context.ts";
import { withRetries } from "../../../apps/model/api/retries.ts";
import type { LiveObject } from "../../../apps/model/objects/manifest.ts";
import { writableVolumeKeys } from "../../../apps/model/objects/usage.ts";
import {
  containersOf,
  isActive,
  isKind,
  isServiceOf,
  isTopLevelWorkload,
  projectOf,
} from "../../../apps/model/objects/workloads.ts";
import { projectRecordName } from "../../../apps/model/record/keys.ts";
import { hasExited } from "../../../apps/plan/facts/exited.ts";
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

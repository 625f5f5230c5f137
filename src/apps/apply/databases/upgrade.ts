/** The steps of a major upgrade of PostgreSQL. See DESIGN.md. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import { databasesPath } from "../../../wherry_api/deploy/database_api.ts";
import { hasContinuousBackupMark, pauseAnnotation } from "../../../wherry_api/deploy/databases.ts";
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { unprotectedNote } from "../../../wherry_api/storage/continuous_backup.ts";
import { type CheckedPlan, liveObject } from "../../check/dry_run.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { applyObject, createObject } from "../../model/api/objects.ts";
import { waitForObject } from "../../model/api/wait.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { type Manifest, refOf } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { isPodReady } from "../../model/objects/workload_status.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import { containerStatuses } from "../../model/releases/pods.ts";
import { withAnnotation } from "../../model/settings/failover_mark.ts";
import type { Upgrade } from "../../plan/facts/plan.ts";
import { deleteAndWait } from "../workloads/deletion.ts";
import { flushLog } from "../workloads/flush.ts";
import type { Judge } from "../workloads/judge.ts";
import { lastLogLines } from "../workloads/last_log_lines.ts";
import { awaitOutcome, judgeWorkload, workloadOutcome } from "../workloads/outcome.ts";
import { patchWorkload } from "../workloads/run_steps.ts";
import { waitForOldVolumeWriters } from "../workloads/writers.ts";
import { type PausedApp, stopAll, withPause } from "./pause.ts";
import { droppedSettingMark, upgradeJob } from "./upgrade_job.ts";

export interface UpgradeOptions {
  readonly readyTimeoutMs?: number | undefined;
  /** Gets how long the app was stopped. */
  readonly onUpgraded?: ((stopMs: number) => void) | undefined;
}

export const interruptedUpgradeNote =
  "the server starts the app again within a minute, with all of its data. To finish the upgrade, deploy again";

/** Ctrl-C or a stop ends a copy earlier. */
const copyTimeoutMs = 24 * 3_600_000;
/** A standby that has confirmed nothing for this long takes over no more, so it cannot undo a part of the copy. */
const standbyLimitMs = 75_000;

/** Returns the Deployment's UID once it has `manifest`. If it throws before the commit, the old version runs again. */
export async function upgradeDatabase(
  context: DeployContext,
  { observed, plan }: CheckedPlan,
  manifest: Manifest,
  upgrade: Upgrade,
  judge: Judge,
  { readyTimeoutMs = 300_000, onUpgraded }: UpgradeOptions,
): Promise<string | undefined> {
  const { api, clock } = context;
  const { service, from, to, newClaim } = upgrade;
  const live = liveObject(observed, manifest);
  const id = plan.record?.id;
  if (live === undefined || id === undefined) throw new Error("it was not upgraded, because it does not run");
  const say = (text: string) => context.report({ type: "progress", text });
  const pauseId = Math.floor(clock.now()).toString(36);
  const job = upgradeJob(`${manifest.name.slice(0, 40)}-upgrade-${pauseId}`, manifest, live, upgrade);
  const claims = plan.steps.flatMap((step) =>
    step.type === "apply" && isKind(step.manifest, "PersistentVolumeClaim") && step.manifest.name === newClaim
      ? step.manifest
      : [],
  );
  const writing = { manager: context.manager, warn: () => undefined };
  await createObject(api, job, { ...writing, dryRun: "server" });
  const checkApp = await judge.prepareUpgradeCheck(context, observed, id, projectOf(manifest), readyTimeoutMs);
  const oldClaim = upgrade.deletesOldClaim ? upgrade.oldClaim : undefined;
  const request = { type: "upgrade", id: pauseId, job: job.name, oldClaim, newClaim } as const;
  const startMs = clock.monotonicMs();
  let isCommitting = false;

  const work = async (paused: PausedApp) => {
    // Without the flush, the last orders would be in neither version's log.
    await flushLog(context, { ...manifest, object: live });
    await stopAll(context, [{ ...manifest, object: live }]);
    for (const claim of claims)
      await createObject(api, claim, { ...writing, annotations: { [pauseAnnotation]: pauseId } });
    const created = { ...job, object: await createObject(api, job, writing) };
    await waitForOldVolumeWriters(context, created, undefined);
    // An undo from now on finds the Job, and a deleted Job cannot be resumed.
    await paused.update("preparing");
    await say(`copying the data of ${service} from PostgreSQL ${from} to ${to}`);
    await patchWorkload(context, job, { spec: { suspend: false } });
    await waitForCopy(context, created, readyTimeoutMs);
    const awaitStandby = hasFailoverMark(manifest.object) ? askForRound(context, created) : undefined;
    for (const line of await lastLogLines(context, refOf(job), {}, 100))
      if (line.startsWith(droppedSettingMark))
        await context.report(noteOf`SettingDropped: the new version no longer has the setting ${line.split("=")[1]}`);
    await checkApp();
    await awaitStandby?.();
    await requireServing(context, created);
    await deleteAndWait(context, created);
    isCommitting = true;
    await paused.update("committed", async (current) => {
      const { object } = await applyObject(context, manifest, {
        ...writing,
        dryRun: "server",
        live: current,
        resetsEnvSources: true,
      });
      return withAnnotation(object, stoppedKey);
    });
    await say(`${service} has its data in PostgreSQL ${to}. Starting ${id.name}`);
  };
  await withPause(context, id, service, request, work).catch((error: unknown) => {
    context.signal?.throwIfAborted();
    if (isCommitting) throw new Error(`its upgrade was interrupted at its end: ${describeError(error)}. Deploy again`);
    const cause = describeError(error);
    throw new Error(`it was not upgraded, and keeps PostgreSQL ${from} with its data, because ${cause}`);
  });
  const stopMs = clock.monotonicMs() - startMs;
  onUpgraded?.(stopMs);
  const unprotected = hasContinuousBackupMark(manifest.object)
    ? `. ${unprotectedNote}`
    : ". Take a backup, because the earlier ones have the previous version";
  const storage = newClaim === undefined ? upgrade.storage : `the volume ${newClaim}`;
  await context.report(
    noteOf`DatabaseUpgraded: ${service} is upgraded to PostgreSQL ${to}, after a stop of ${humanDuration(stopMs)}. It stays on ${storage}, also in a rollback${unprotected}`,
  );
  return live.metadata?.uid;
}

const hasEnded = (pod: AnyObject) => isFinished(pod) || containerStatuses(pod).some((one) => one.state?.terminated);

/** Resolves when the new version serves the copy. */
async function waitForCopy(context: DeployContext, job: LiveObject, startTimeoutMs: number) {
  const deadlineMs = context.clock.monotonicMs() + startTimeoutMs;
  const podOf = async () => (await judgeWorkload(context, job))?.pods[0];
  const start = async () => ((await podOf()) === undefined ? "pending" : workloadOutcome(context, job));
  const outcome = await awaitOutcome(context, start, deadlineMs);
  if (outcome !== "ok")
    throw new Error(
      `the copy has not started${outcome === "pending" ? `. See: wherry describe job ${job.name} -n ${job.namespace}` : `: ${outcome.problem}`}`,
    );
  const pod = { kind: podKind, namespace: job.namespace, name: (await podOf())?.metadata.name ?? job.name };
  if (!(await waitForObject(context, pod, copyTimeoutMs, (one) => !one || isPodReady(one) || hasEnded(one), true)))
    throw new Error(`the copy has not finished within ${humanDuration(copyTimeoutMs)}`);
  await requireServing(context, job);
}

/** Has the Job's volumes sent to their standby. The returned function waits for that, while it watches the Job. */
function askForRound(context: DeployContext, job: LiveObject): () => Promise<void> {
  const { api, clock, signal } = context;
  const deadlineMs = clock.monotonicMs() + standbyLimitMs;
  let isConfirmed = false;
  const ask = async () => {
    const pod = (await judgeWorkload(context, job))?.pods[0]?.metadata.name ?? job.name;
    const query = Object.entries({ namespace: job.namespace ?? "", pod });
    await api.json({ method: "POST", path: `${databasesPath}/replicate`, query });
    isConfirmed = true;
  };
  // After a failure, the time limit gives the same guarantee.
  ask().catch(() => undefined);
  return async () => {
    if (!isConfirmed) await context.report({ type: "progress", text: "waiting until the standby has the copy" });
    for (; !isConfirmed && clock.monotonicMs() < deadlineMs; await sleep(clock, 500, signal)) {
      signal?.throwIfAborted();
      await requireServing(context, job);
    }
  };
}

async function requireServing(context: DeployContext, job: LiveObject): Promise<void> {
  const [pod] = (await judgeWorkload(context, job))?.pods ?? [];
  if (pod !== undefined && isPodReady(pod) && !hasEnded(pod)) return;
  if (pod === undefined || pod.metadata.deletionTimestamp)
    throw new Error("the copy was stopped from outside, as by a reboot or a drain of its server");
  const lines = await lastLogLines(context, refOf(job), {});
  for (const line of lines) await context.report({ type: "progress", text: `  ${line}` });
  // Later errors follow from the first, such as a broken pipe.
  const [cause] = lines.flatMap((line) => /\berror: +(.*)/i.exec(line)?.[1] ?? []);
  throw new Error(`the copy has failed${cause === undefined ? "" : `: ${cause}`}`);
}

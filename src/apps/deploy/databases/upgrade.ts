/** The steps of a major upgrade of PostgreSQL. See DESIGN.md. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import { databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { hasContinuousBackupMark, pauseAnnotation } from "../../../wherry_api/deploy/databases.ts";
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { unprotectedNote } from "../../../wherry_api/storage/continuous_backup.ts";
import type { DeployContext } from "../context.ts";
import { type CheckedPlan, liveObject } from "../dry_run.ts";
import { deleteAndWait } from "../execute/deletion.ts";
import { awaitOutcome, judgeWorkload, workloadOutcome } from "../execute/outcome.ts";
import { patchWorkload, startWorkload } from "../execute/run_steps.ts";
import { isFinished } from "../execute/stopped.ts";
import { waitForOldVolumeWriters } from "../execute/writers.ts";
import { type Manifest, type ObjectRef, refOf } from "../manifest.ts";
import { applyObject, createObject } from "../objects.ts";
import type { ClusterSnapshot, LiveObject, Upgrade } from "../plan/plan.ts";
import { dependenciesOf, podTemplateOf, selects } from "../plan/usage.ts";
import { baselineOf, keptBaseline, probeAdvice } from "../readiness/baseline.ts";
import { readinessOf } from "../readiness/judge.ts";
import { readSite } from "../readiness/site.ts";
import { readWorkloads } from "../readiness/workloads.ts";
import type { DeploymentId } from "../record/record.ts";
import { containersOf, isKind, isServiceOf, projectOf } from "../record/workloads.ts";
import { readReleases } from "../releases/ledger.ts";
import { containerStatuses } from "../releases/pods.ts";
import { withAnnotation } from "../settings/failover_mark.ts";
import { judgeCopy } from "../trial/copy.ts";
import { lastLogLines } from "../trial/last_log_lines.ts";
import { failureText } from "../trial/rules.ts";
import { waitForObject } from "../wait.ts";
import { isPodReady, isStatusCurrent, replicaCountsOf } from "../workload_status.ts";
import { type PausedApp, stopAll, withPause } from "./pause.ts";
import { upgradeJob } from "./upgrade_job.ts";

export interface UpgradeTimes {
  readonly copyMs: number;
  /** How long the app was stopped. */
  readonly stopMs: number;
}

export interface UpgradeOptions {
  readonly readyTimeoutMs?: number | undefined;
  /** The time limit for copying a database's data in a major upgrade (default: a day). */
  readonly copyTimeoutMs?: number | undefined;
  readonly onUpgraded?: ((times: UpgradeTimes) => void) | undefined;
}

/** A failover goes back this far at most, so an earlier commit could end on a standby with a part of the data. */
export const standbyLagMs = 75_000;

/** Returns the Deployment's UID once it has `manifest`. If it throws before the commit, the old version runs again. */
export async function upgradeDatabase(
  context: DeployContext,
  { observed, plan }: CheckedPlan,
  manifest: Manifest,
  upgrade: Upgrade,
  { readyTimeoutMs = 300_000, copyTimeoutMs = 24 * 3_600_000, onUpgraded }: UpgradeOptions,
): Promise<string | undefined> {
  const { api, clock } = context;
  const { service, from, to, newClaim } = upgrade;
  const [live, id] = [liveObject(observed, manifest), plan.record?.id];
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
  const judge = await observeBeforePause(context, observed, id, projectOf(manifest), readyTimeoutMs);
  const oldClaim = upgrade.deletesOldClaim ? upgrade.oldClaim : undefined;
  const request = { type: "upgrade", id: pauseId, job: job.name, oldClaim, newClaim } as const;
  const startMs = clock.monotonicMs();
  let stage: "stopping" | "copying" | "committing" = "stopping";

  const work = async (paused: PausedApp) => {
    // Without the flush, the last orders would be in neither version's log.
    if (hasContinuousBackupMark(live))
      await api
        .json(databaseRequest("flush", { namespace: id.namespace, app: id.name, service }))
        .catch((error: unknown) =>
          say(`the last minute of the log of ${service} may not be stored: ${describeError(error)}`),
        );
    await stopAll(context, [{ ...manifest, object: live }]);
    for (const claim of claims)
      await createObject(api, claim, { ...writing, annotations: { [pauseAnnotation]: pauseId } });
    const created = { ...job, object: await createObject(api, job, writing) };
    await waitForOldVolumeWriters(context, created, undefined);
    // An undo from now on finds the Job, and a deleted Job cannot be resumed.
    await paused.update("preparing");
    stage = "copying";
    await say(`copying the data of ${service} from PostgreSQL ${from} to ${to}`);
    const copyStartMs = clock.monotonicMs();
    await patchWorkload(context, job, { spec: { suspend: false } });
    await waitForCopy(context, created, readyTimeoutMs, copyTimeoutMs);
    const copyMs = clock.monotonicMs() - copyStartMs;
    await judge(paused.stopped);
    if (hasFailoverMark(manifest.object)) {
      await say("waiting until a failover can no longer undo the copy");
      await sleep(clock, Math.max(0, copyStartMs + copyMs + standbyLagMs - clock.monotonicMs()), context.signal);
    }
    await requireServing(context, created);
    await deleteAndWait(context, created);
    stage = "committing";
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
    const isReady = (one: AnyObject | undefined) =>
      !one || (isStatusCurrent(one) && replicaCountsOf(one).available > 0);
    await waitForObject(context, manifest, readyTimeoutMs, isReady, true);
    return copyMs;
  };
  const copyMs = await withPause(context, id, service, request, work).catch((error: unknown) => {
    context.signal?.throwIfAborted();
    if (stage === "committing")
      throw new Error(`its upgrade was interrupted at its end: ${describeError(error)}. Deploy again`);
    const leftover =
      stage === "copying" && newClaim === undefined
        ? ` If ${upgrade.storage} has a partial copy now, empty it before the next attempt.`
        : "";
    throw new Error(
      `it was not upgraded, and keeps PostgreSQL ${from} with its data.${leftover} The cause: ${describeError(error)}`,
    );
  });
  const stopMs = clock.monotonicMs() - startMs;
  onUpgraded?.({ copyMs, stopMs });
  const unprotected = hasContinuousBackupMark(manifest.object)
    ? `. ${unprotectedNote}`
    : ". Take a backup, because the earlier ones have the previous version";
  await context.report({
    type: "note",
    text: `${service} is upgraded to PostgreSQL ${to}, after a stop of ${humanDuration(stopMs)}${unprotected}`,
  });
  return live.metadata?.uid;
}

const hasEnded = (pod: AnyObject) =>
  isFinished(pod) || containerStatuses(pod).some((one) => fieldOf(one, "state", "terminated"));

/** Resolves when the new version serves the copy. */
async function waitForCopy(context: DeployContext, job: LiveObject, startTimeoutMs: number, timeoutMs: number) {
  const deadlineMs = context.clock.monotonicMs() + startTimeoutMs;
  const podOf = async () => (await judgeWorkload(context, job))?.pods[0];
  const start = async () => ((await podOf()) === undefined ? "pending" : workloadOutcome(context, job));
  const outcome = await awaitOutcome(context, start, deadlineMs);
  if (outcome !== "ok")
    throw new Error(
      `the copy has not started${outcome === "pending" ? `. See: wherry describe job ${job.name} -n ${job.namespace}` : `: ${outcome.problem}`}`,
    );
  const pod = { kind: podKind, namespace: job.namespace, name: (await podOf())?.metadata.name ?? job.name };
  if (!(await waitForObject(context, pod, timeoutMs, (one) => !one || isPodReady(one) || hasEnded(one), true)))
    throw new Error(`the copy has not finished within ${humanDuration(timeoutMs)}`);
  await requireServing(context, job);
}

async function requireServing(context: DeployContext, job: LiveObject): Promise<void> {
  const [pod] = (await judgeWorkload(context, job))?.pods ?? [];
  if (pod === undefined || !isPodReady(pod) || hasEnded(pod))
    throw await failure(context, "the copy has failed", refOf(job));
}

const failure = async (context: DeployContext, text: string, workload: ObjectRef) =>
  new Error([text, ...(await lastLogLines(context, workload, {}))].join("\n  "));

/** The returned function starts the stopped services that listen, compares them with now, and stops them again. */
async function observeBeforePause(
  context: DeployContext,
  observed: ClusterSnapshot,
  id: DeploymentId,
  project: string | undefined,
  timeoutMs: number,
) {
  const { api, clock } = context;
  const listeners = listenersOf(observed, project);
  const workloads = (await readWorkloads(api, listeners.map(refOf), clock.now())).filter(
    (one) => readinessOf(one, clock.now()).stage === "ready",
  );
  const refs = workloads.map(({ ref }) => ref);
  const site = await readSite(api, refs, workloads, { isAsked: () => true });
  const baseline = baselineOf(site, keptBaseline(await readReleases(api, id)));
  return async (stopped: readonly LiveObject[]) => {
    const judged = stopped.filter((one) => refs.some(({ kind, name }) => isKind(one, kind) && name === one.name));
    if (judged.length === 0) return;
    const text = `checking ${judged.map(({ name }) => name).join(", ")} with the new version, without visitors`;
    await context.report({ type: "progress", text });
    for (const target of judged)
      await startWorkload(context, { type: "start", target, replacesPods: false }, new Map());
    const { own } = await judgeCopy(context, { objects: judged.map(refOf), baseline, timeoutMs, servesForMs: 5000 });
    const issue = own.find(({ isFailing }) => isFailing) ?? own[0];
    if (issue !== undefined)
      throw await failure(
        context,
        `the app fails with the new version: ${failureText(issue).replace(probeAdvice, "")}`,
        issue.object,
      );
    await stopAll(context, judged);
  };
}

/** The services with a port, and those that they depend on. A port of the host cannot be closed to visitors. */
function listenersOf({ objects }: ClusterSnapshot, project: string | undefined): LiveObject[] {
  const usesHost = ({ object }: LiveObject) =>
    podTemplateOf(object)?.spec.hostNetwork ||
    containersOf(object).some(({ ports }) => ports?.some(({ hostPort }) => hostPort));
  const services = objects.filter((one) => isServiceOf(project, one) && !isKind(one, "Job") && !usesHost(one));
  const withPorts = objects.filter((one) => isKind(one, "Service") && listAt(one.object, "spec", "ports").length > 0);
  const found = new Set(services.filter((one) => withPorts.some(({ object }) => selects(object, one.object))));
  for (const { object } of found)
    for (const one of services) if (Object.hasOwn(dependenciesOf(object), one.name)) found.add(one);
  return [...found];
}

/** Decides whose answers speak about a release, and from when. This module does no I/O. */
import { timeMs } from "../../../../kinds/meta/timestamp.ts";
import { keyOf, type ObjectRef } from "../../../model/objects/manifest.ts";
import { isStopped } from "../../../model/objects/stopped.ts";
import { lastApplied } from "../../../model/patch/last_applied.ts";
import { hasListened } from "../../../model/readiness/baseline.ts";
import type { CrashVerdict } from "../../../model/readiness/crashes.ts";
import { readinessOf } from "../../../model/readiness/judge.ts";
import type { Site } from "../../../model/readiness/site.ts";
import type { LiveWorkload } from "../../../model/readiness/workloads.ts";
import type { Trial } from "../../../model/releases/open_trial.ts";
import { baselineOfTrial, type Release } from "../../../model/releases/release.ts";

export interface AppState {
  readonly trial: Trial;
  readonly workloads: readonly LiveWorkload[];
  readonly site: Site;
  /** Undefined if nobody counts the crashes. */
  readonly crashes: CrashVerdict | undefined;
  readonly nowMs: number;
}

/** An old pod gets visitors for up to three seconds after its successor has become ready. */
const routingDelayMs = 5000;

const isSame = (a: ObjectRef | undefined, b: ObjectRef) => a !== undefined && keyOf(a) === keyOf(b);
const hasDomain = ({ site }: AppState, ref: ObjectRef) => site.domains.some(({ workload }) => isSame(workload, ref));
const portChecksOf = ({ site }: AppState, ref: ObjectRef) =>
  site.ports.flatMap(({ workload, checks }) => (isSame(workload, ref) ? checks : []));

function changedWorkloads({ trial, workloads }: AppState): LiveWorkload[] {
  return workloads.filter(({ ref }) => ref.kind !== "CronJob" && trial.workloads.some((one) => isSame(one, ref)));
}

/** Whether the app's other services can call it, as nginx calls PHP-FPM. */
function isBackend(app: AppState, { ref }: LiveWorkload): boolean {
  // A worker has the ports of its web server's image, and never listens.
  const listens = portChecksOf(app, ref).some(({ result }) => result === "open");
  return (listens || hasListened(baselineOfTrial(app.trial), ref)) && !hasDomain(app, ref);
}

/** The workloads behind the app's domains, by the name of their Service. */
export function routedWorkloads({ site }: AppState): Map<string, ObjectRef> {
  return new Map(
    site.domains.flatMap(({ check, workload }) => (check.service && workload ? [[check.service.name, workload]] : [])),
  );
}

/** Those of `routedWorkloads` whose answers may come from new pods. */
export function judgedWorkloads(app: AppState): Map<string, ObjectRef> {
  const changed = changedWorkloads(app);
  const hasNewBackend = changed.some((one) => isBackend(app, one));
  return new Map(
    [...routedWorkloads(app)].filter(([, routed]) => hasNewBackend || changed.some(({ ref }) => isSame(routed, ref))),
  );
}

/** The workload to name for a Service's errors. If the deploy has not changed it, that is a backend that it has. */
export function blamedWorkload(app: AppState, service: string): ObjectRef | undefined {
  const routed = routedWorkloads(app).get(service);
  const changed = changedWorkloads(app);
  const blamed = changed.find(({ ref }) => isSame(routed, ref)) ?? changed.find((one) => isBackend(app, one));
  return blamed?.ref ?? routed ?? app.trial.workloads[0];
}

/** False while a service starts or is stopped, because an app answers with errors without its database. */
export function isSettled(app: AppState): boolean {
  const { workloads, crashes, trial, nowMs } = app;
  const isAwaited = crashes?.starters?.some(
    ({ excuses, untilMs }) => untilMs >= nowMs && excuses.some((ref) => hasDomain(app, ref)),
  );
  const runs = (workload: LiveWorkload) => {
    const { ref, object } = workload;
    const { stage } = readinessOf(workload, nowMs);
    if (stage === "idle")
      return ref.kind === "CronJob" || !isStopped(object) || isStopped(lastApplied(object) ?? object);
    const checks = portChecksOf(app, ref);
    const isSilent = checks.length > 0 && checks.every(({ result }) => result !== "open");
    return stage === "completed" || (stage === "ready" && !(isSilent && hasListened(baselineOfTrial(trial), ref)));
  };
  return !isAwaited && workloads.every(runs);
}

/** From when answers count. A service may have been restarted between two steps. */
export function countedFromMs({ workloads, nowMs }: AppState, settledAtMs: number): number {
  const starts = workloads.map((one) => readinessOf(one, nowMs));
  return Math.max(
    settledAtMs,
    ...starts.map((one) => (one.stage === "ready" ? one.stableSinceMs + routingDelayMs : 0)),
  );
}

const createdAtMs = (pod: NonNullable<LiveWorkload["currentPods"]>[number]) =>
  timeMs(pod.metadata.creationTimestamp) ?? 0;

/** Whether the release has left all services as they were. A one-shot step may have run again. */
export const changesNoService = ({ changes }: Release): boolean =>
  !changes.some(({ object }) => /^(Deployment|StatefulSet|DaemonSet|Pod)\//.test(object));

/**
 * Returns when visitors first met the release, or undefined if it has started no pod. That is when its first pod became
 * ready, unless a one-shot step or the restart of a backend could disturb the old version before.
 */
export function switchTimeMs(app: AppState, release: Release, previous: Release | undefined): number | undefined {
  // A trial that continues has begun with the previous release, whose pods are not new if they have been judged.
  const startedAtMs = Math.max(
    timeMs(app.trial.startedAt) ?? 0,
    previous?.visitors?.failedPath ? (previous.visitors.settledAtMs ?? 0) : 0,
  );
  const changed = changedWorkloads(app);
  const newPodsOf = ({ currentPods = [] }: LiveWorkload) =>
    currentPods.filter((pod) => createdAtMs(pod) >= startedAtMs);
  const pods = changed.flatMap(newPodsOf);
  if (pods.length === 0) return undefined;
  const readyTimes = changed
    .filter(({ ref }) => hasDomain(app, ref))
    .flatMap(newPodsOf)
    .flatMap(({ status }) => timeMs(status.conditions?.find(({ type }) => type === "Ready")?.lastTransitionTime) ?? []);
  const mayDisturb = changed.some((one) => isBackend(app, one) || readinessOf(one, app.nowMs).stage === "completed");
  if (!mayDisturb && readyTimes.length > 0) return Math.min(...readyTimes);
  // The release's own time is by its client's clock.
  return Math.max(startedAtMs, Math.min(timeMs(release.at) ?? 0, ...pods.map(createdAtMs)));
}

/**
 * Returns the switch times of the releases that the first one builds on, and that have not passed: those whose trial it
 * continues or resumes, and a fallback that was still on trial. Any of them may have broken a path.
 */
export function earlierSwitchTimes([release, ...older]: readonly Release[]): number[] {
  const times: number[] = [];
  let trial = release?.trial;
  for (const one of older) {
    if (one.trial === undefined || (one.trial.startedAt !== trial?.startedAt && one.number !== trial?.fallback))
      continue;
    trial = one.trial;
    // The release may have been replaced before a step had stored its switch.
    const switchedAtMs = one.visitors?.switchedAtMs ?? timeMs(trial.startedAt);
    if (switchedAtMs !== undefined) times.push(switchedAtMs);
  }
  return times;
}

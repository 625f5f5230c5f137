/** How a trial opens, and how it is decided. See DESIGN.md. */

import { humanDuration } from "../../../lib/duration.ts";
import { isAboutHostRelease } from "../../../wherry_api/networking/host_record.ts";
import { hasProblem } from "../../diagnosis/diagnosis.ts";
import { isStopped } from "../execute/stopped.ts";
import { keyOf, type ObjectRef } from "../manifest.ts";
import { lastApplied } from "../patch/last_applied.ts";
import type { Change } from "../preview.ts";
import { hasFailed, readinessOf, startupGraceMs } from "../readiness/judge.ts";
import type { AppDomain, ClosedPort, Site } from "../readiness/site.ts";
import { type LiveWorkload, workloadKindOf } from "../readiness/workloads.ts";
import type { Release, StoredTrial } from "../releases/release.ts";

export interface Trial extends StoredTrial {
  /** The release on trial. Undefined if the deploy could not be recorded. */
  readonly release?: number | undefined;
  /** The workloads, Services and routes whose failure is the release's fault. */
  readonly workloads: ObjectRef[];
}

/** Something that is failing, or not ready yet. */
export interface RolloutIssue {
  readonly object: ObjectRef;
  readonly isFailing: boolean;
  readonly message: string;
  /** True if a Job or a pod has failed and will not be retried. */
  readonly isFinal?: boolean | undefined;
}

export interface Observation extends Site {
  readonly workloads: readonly LiveWorkload[];
  /** What else the caller has found, such as a host or a port that is taken. */
  readonly issues: readonly RolloutIssue[];
}

export interface Timing {
  readonly nowMs: number;
  readonly appliedAtMs: number;
  /** How long the app may take to serve. */
  readonly timeoutMs: number;
}

export interface Judgement {
  readonly state: "starting" | "serving" | "passed" | "failed";
  /** The issues that are the release's fault, the worst first. */
  readonly own: readonly RolloutIssue[];
  /** Those of unchanged workloads, and of domains that did not answer before the deploy either. */
  readonly others: readonly RolloutIssue[];
  /** The issues that are only a closed port of a ready pod. */
  readonly closedPorts: readonly RolloutIssue[];
  readonly warnings: readonly string[];
  /** How long the pods on trial have been ready without a restart. */
  readonly stableMs: number;
}

/** How long a release must serve to pass, because a container can crash soon after it has become ready. */
export const minTrialMs = 60_000;

/** How long a service that does not listen yet may be the reason for another service's errors. */
const slowStartMs = 180_000;

export const failureText = ({ object, message }: RolloutIssue): string => `${object.kind} ${object.name}: ${message}`;

export const includesRef = (refs: readonly ObjectRef[] | undefined, ref: ObjectRef): boolean =>
  refs?.some((one) => keyOf(one) === keyOf(ref)) === true;

/** Returns `earlier`, and the workloads, Services and routes that the deploy changes. */
export function watchedObjects(earlier: readonly ObjectRef[], changes: readonly Change[]): ObjectRef[] {
  const isWatched = (object: ObjectRef) =>
    workloadKindOf(object) || /^(Service|Ingress|[A-Z]+Route)$/.test(object.kind);
  const changed = changes.flatMap(({ object, action, rerun }) =>
    isWatched(object) && (rerun || /^(create|change|replace)$/.test(action)) ? object : [],
  );
  return [...new Map([...earlier, ...changed].map((one) => [keyOf(one), one])).values()];
}

export const trialOfRelease = (namespace: string, { number, at, onTrial = [], trial }: Release): Trial => ({
  startedAt: at,
  ...trial,
  release: number,
  workloads: onTrial.map((one) => ({ ...one, namespace })),
});

/**
 * Returns the trial of the release that replaces `previous`. It falls back to `previous` if that is known to work.
 * Otherwise it continues the trial of `previous`, with the same fallback and any migration since then.
 */
export function openTrial(
  previous: Release | undefined,
  fresh: Omit<StoredTrial, "fallback">,
  { isPreviousServing, changesPods }: { readonly isPreviousServing: boolean; readonly changesPods: boolean },
): StoredTrial {
  const isDeployed = previous?.outcome === "deployed";
  const isProven = isDeployed && changesPods && (isPreviousServing || previous.trial?.fallback === undefined);
  if (previous?.trial === undefined || isProven)
    return { ...fresh, fallback: isDeployed ? previous.number : undefined };
  return { ...previous.trial, reruns: fresh.reruns };
}

/** Without a trial, no issue is the release's own, and `state` means nothing. */
export function judgeTrial(trial: Trial | undefined, observation: Observation, timing: Timing): Judgement {
  const { nowMs, appliedAtMs, timeoutMs } = timing;
  const isWatched = (ref: ObjectRef | undefined) => ref !== undefined && includesRef(trial?.workloads, ref);
  const isLate = nowMs >= appliedAtMs + timeoutMs;
  const isPastGrace = nowMs >= appliedAtMs + startupGraceMs;
  const failIfLate = (issue: RolloutIssue): RolloutIssue =>
    issue.isFailing || !isLate
      ? issue
      : { ...issue, isFailing: true, message: `not ready after ${humanDuration(timeoutMs)} (${issue.message})` };
  const portIssue = ({ workload, message, isLoopback }: ClosedPort) =>
    failIfLate({ object: workload, message, isFailing: isLoopback && isPastGrace });
  const [own, others, closedPorts]: [RolloutIssue[], RolloutIssue[], RolloutIssue[]] = [[], [], []];
  const warnings: string[] = [];
  const [notServing, idle]: [ObjectRef[], ObjectRef[]] = [[], []];
  const starting: ObjectRef[] = [];
  let stableSinceMs = 0;
  for (const issue of observation.issues) (isWatched(issue.object) ? own : others).push(issue);
  for (const workload of observation.workloads) {
    const { ref: object, health, rollout } = workload;
    const { stage, failure, obstacle, stableSinceMs: sinceMs } = readinessOf(workload, nowMs);
    const closedPort = observation.closedPorts.find((one) => keyOf(one.workload) === keyOf(object));
    const issues = isWatched(object) ? own : others;
    if (stage !== "ready" || failure !== undefined) notServing.push(object);
    if (stage === "idle") idle.push(object);
    const isNew = (isWatched(object) || sinceMs > appliedAtMs) && nowMs - sinceMs < slowStartMs;
    const isSilent = stage === "ready" && isNew && !includesRef(observation.listening, object);
    if (stage === "pending" || stage === "started" || isSilent) starting.push(object);
    if (isWatched(object) && stage !== "completed") stableSinceMs = Math.max(stableSinceMs, sinceMs);
    if (failure !== undefined) {
      const issue = { object, message: failure.message, isFailing: hasFailed(failure, appliedAtMs) };
      issues.push(
        failure.type === "final" ? { ...issue, isFinal: true } : isWatched(object) ? failIfLate(issue) : issue,
      );
    } else if (obstacle?.isNodeLost && !isWatched(object))
      issues.push({ object, isFailing: true, message: obstacle.problem });
    else if (stage === "pending" || stage === "started") {
      const isOverdue = isWatched(object) || (health !== undefined && hasProblem(health.state));
      const issue = { object, isFailing: false, message: health?.reason ?? rollout?.reason ?? "its pods are starting" };
      issues.push(closedPort ? portIssue(closedPort) : isOverdue ? failIfLate(issue) : issue);
    } else if (closedPort !== undefined && isWatched(object)) closedPorts.push(portIssue(closedPort));
  }
  const domainIssues: RolloutIssue[] = [];
  const hasUserStop = observation.workloads.some(
    ({ ref, object }) => ref.kind !== "CronJob" && isStopped(object) && !isStopped(lastApplied(object) ?? object),
  );
  for (const domain of observation.domains) {
    const { result, reason, warning } = domain.check;
    const hadAnswered = trial?.domains?.[domain.name];
    if (warning !== undefined) warnings.push(warning);
    if (result === "answered" || result === "notChecked") continue;
    // The workload is stopped on purpose, or its own issue explains this and is counted against the same party.
    const explainers = hadAnswered && !isWatched(domain.workload) ? idle : notServing;
    if (result !== "notServed" && domain.workload !== undefined && includesRef(explainers, domain.workload)) continue;
    // An app responds with errors while its database starts, or is stopped.
    const awaited =
      result === "serverError" ? starting.find((one) => keyOf(one) !== keyOf(domain.workload ?? one)) : undefined;
    const isLasting = isPastGrace && (hadAnswered === false || isDefinitive(domain));
    if (result === "serverError" && (hasUserStop || (!hadAnswered && isLasting))) warnings.push(reason);
    else if (awaited !== undefined && hadAnswered)
      domainIssues.push(failIfLate({ object: awaited, isFailing: false, message: `it is starting, and ${reason}` }));
    else if (hadAnswered === false) others.push(failIfLate(domainIssue(domain, isPastGrace && result === "notServed")));
    else {
      const isFailing = isPastGrace && (result === "notServed" || isDefinitive(domain));
      const issue = domainIssue(domain, isFailing);
      if (result === "serverError" && !hadAnswered && isLate) warnings.push(reason);
      // A deploy can break a domain through any service, such as the database.
      else
        (hadAnswered || isWatched(domain.route) || isWatched(domain.workload) ? domainIssues : others).push(
          failIfLate(issue),
        );
    }
  }
  const all = worstFirst([...own, ...domainIssues, ...closedPorts]);
  const stableMs = nowMs - stableSinceMs;
  const hasPassed = Math.min(stableMs, nowMs - appliedAtMs) >= minTrialMs;
  const state = all[0]?.isFailing ? "failed" : all.length > 0 ? "starting" : hasPassed ? "passed" : "serving";
  return { state, own: all, others: worstFirst(others), closedPorts, warnings, stableMs };
}

const worstFirst = (issues: readonly RolloutIssue[]) =>
  issues.toSorted((a, b) => Number(b.isFailing) - Number(a.isFailing));

const domainIssue = ({ workload, route, check }: AppDomain, isFailing: boolean): RolloutIssue => ({
  object: check.result === "notServed" ? route : (workload ?? route),
  message: check.reason,
  isFailing: isFailing && !isAboutHostRelease(check.reason),
});

/** Whether waiting cannot help. Apps that start slowly refuse connections, or respond with 502, 503 or 504. */
const isDefinitive = ({ check: { cause, status = 0 } }: AppDomain) =>
  cause === "notHttp" || (status >= 500 && ![502, 503, 504].includes(status));

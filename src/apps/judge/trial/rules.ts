/** How a trial opens, and how it is decided. See DESIGN.md. */

import { hasStartedWithin, startGraceMs } from "../../../health/diagnosis/closed_ports.ts";
import { hasProblem } from "../../../health/diagnosis/diagnosis.ts";
import { isWaitingToStart } from "../../../health/diagnosis/pod_view.ts";
import { unfinishedSetupFailure } from "../../../health/diagnosis/unfinished_setup.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import { databaseSetupOf, hasUnfinishedSetup } from "../../../wherry_api/deploy/database_setup.ts";
import { imagePortsOf } from "../../../wherry_api/deploy/image_ports.ts";
import { waitingToStart } from "../../../wherry_api/node/memory_short.ts";
import type { Change } from "../../check/preview.ts";
import type { FailureCode } from "../../model/objects/failure_code.ts";
import { keyOf, type ObjectRef } from "../../model/objects/manifest.ts";
import { isStopped } from "../../model/objects/stopped.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import {
  compareDomain,
  comparePorts,
  hadSocket,
  noBaseline,
  withImprovements,
} from "../../model/readiness/baseline.ts";
import { type CrashVerdict, reachablePorts } from "../../model/readiness/crashes.ts";
import {
  type Failure,
  faultOf,
  hasFailed,
  type Readiness,
  readinessOf,
  startupGraceMs,
} from "../../model/readiness/judge.ts";
import type { PodPorts, Site } from "../../model/readiness/site.ts";
import { type LiveWorkload, workloadKindOf } from "../../model/readiness/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { baselineOfTrial, type Release, type StoredTrial } from "../../model/releases/release.ts";

/** Something that is failing, or not ready yet. */
export interface RolloutIssue {
  readonly object: ObjectRef;
  readonly isFailing: boolean;
  readonly code?: FailureCode | undefined;
  readonly message: string;
  /** Only what the new version has answered, without the gate's verdict and the advice (default: `message`). */
  readonly brief?: string | undefined;
  /** True if a Job or a pod has failed and will not be retried. */
  readonly isFinal?: boolean | undefined;
  /** True if only the app's responses show it. */
  readonly isOfRequests?: boolean | undefined;
  /** True if it fails the release at the end of the grace period, and not only at the time limit. */
  readonly isDefinitive?: boolean | undefined;
}

export interface Observation extends Site {
  readonly workloads: readonly LiveWorkload[];
  /** What else the caller has found, such as a host or a port that is taken. */
  readonly issues: readonly RolloutIssue[];
  /** Undefined if nobody counts the crashes. */
  readonly crashes?: CrashVerdict | undefined;
  /** True for a rollback or a copy, which must run on whatever data there is. */
  readonly acceptsData?: boolean | undefined;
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
  /** The one of `warnings` that is a server error on a new domain. */
  readonly serverError?: RolloutIssue | undefined;
  /** Set if a node that does not respond may be the cause of `own`. The release can then neither pass nor fail. */
  readonly lostNode?: RolloutIssue | undefined;
  /** One of `others`, if no domain answered before the deploy or does now. Such a release fails, without a rollback. */
  readonly stillDown?: RolloutIssue | undefined;
  /** How long the pods on trial have been ready without a restart. */
  readonly stableMs: number;
}

/** How long a release must serve to pass, because a container can crash soon after it has become ready. */
export const minTrialMs = 60_000;

/** How long a service that does not listen yet may be the reason for another service's errors. */
const slowStartMs = 180_000;

/** How long a service that has become ready may respond wrongly. A slow start uses up the grace period. */
const warmUpMs = 15_000;

/** The default ports of web servers and frameworks. */
const usualWebPorts = [80, 3000, 4000, 5000, 8000, 8080];

/** The owner of a Compose app has written services and domains, and no objects. */
export function failureText({ object, message }: RolloutIssue, app?: Pick<DeploymentId, "type">): string {
  const noun = app?.type !== "compose" ? object.kind : object.kind === "Ingress" ? "route" : "service";
  return `${noun} ${object.name}: ${message}`;
}

export const waitText = ({ object, message }: Pick<RolloutIssue, "object" | "message">): string =>
  `waiting for ${object.name}: ${message}`;

export const limitText = (limitMs: number): string => `. Wherry waits for up to ${humanDuration(limitMs)}`;

export const graceText = ({ isDefinitive, isFailing }: RolloutIssue): string =>
  isDefinitive && !isFailing ? limitText(startupGraceMs) : "";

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
  const baseline = withImprovements(baselineOfTrial(previous.trial), fresh.baseline);
  return { ...previous.trial, baseline, reruns: fresh.reruns };
}

/** Without a trial, no issue is the release's own, and `state` means nothing. */
export function judgeTrial(trial: Trial | undefined, observation: Observation, timing: Timing): Judgement {
  const rules = rulesOf(trial, timing);
  const workloads = judgeWorkloads(rules, observation);
  const domains = judgeDomains(rules, observation, workloads);
  const { closedPorts, lost } = workloads;
  const withCode = (issue: RolloutIssue) =>
    issue.code ? issue : { ...issue, code: codeOf(issue, observation, timing) };
  const found = worstFirst([...workloads.own, ...domains.own, ...closedPorts]).map(withCode);
  // Any service can fail because another one, such as its database, is on the lost node.
  const lostNode = lost.find(({ object }) => found.length > 0 || rules.isWatched(object));
  const own = lostNode ? [lostNode, ...found.map((one) => ({ ...one, isFailing: false }))] : found;
  const stableMs = timing.nowMs - workloads.stableSinceMs;
  const stillDown = domains.stillDown && withCode(domains.stillDown);
  const hasPassed =
    Math.min(stableMs, timing.nowMs - timing.appliedAtMs) >= minTrialMs && stillDown?.isFailing !== false;
  const state = own[0]?.isFailing ? "failed" : own.length > 0 ? "starting" : hasPassed ? "passed" : "serving";
  const others = worstFirst([...workloads.others, ...domains.others]).map(withCode);
  const warnings = [...new Set([...domains.warnings, ...workloads.warnings])];
  return { state, own, others, closedPorts, warnings, serverError: domains.serverError, lostNode, stillDown, stableMs };
}

function codeOf({ object, isOfRequests }: RolloutIssue, { workloads }: Observation, { nowMs }: Timing): FailureCode {
  if (isOfRequests) return "WorseAnswer";
  const workload = workloads.find(({ ref }) => includesRef([ref], object));
  return workload ? faultOf(workload, nowMs) : "RouteRefused";
}

type Rules = ReturnType<typeof rulesOf>;

function rulesOf(trial: Trial | undefined, { nowMs, appliedAtMs, timeoutMs }: Timing) {
  const isLate = nowMs >= appliedAtMs + timeoutMs;
  const late = (text: string) => `not ready after ${humanDuration(timeoutMs)} (${text})`;
  return {
    nowMs,
    appliedAtMs,
    isLate,
    baseline: baselineOfTrial(trial),
    isPastGrace: nowMs >= appliedAtMs + startupGraceMs,
    isWatched: (ref: ObjectRef | undefined) => ref !== undefined && includesRef(trial?.workloads, ref),
    failIfLate: (issue: RolloutIssue): RolloutIssue =>
      issue.isFailing || !isLate
        ? issue
        : { ...issue, isFailing: true, message: late(issue.message), brief: issue.brief && late(issue.brief) },
  };
}

interface Findings extends Record<"own" | "others", RolloutIssue[]> {
  readonly warnings: string[];
}

/** The findings, and the states of the workloads that can explain a domain's failure. */
interface WorkloadFindings extends Findings, Record<"notServing" | "idle" | "starting" | "warmingUp", ObjectRef[]> {
  readonly closedPorts: RolloutIssue[];
  readonly lost: RolloutIssue[];
  stableSinceMs: number;
}

function judgeWorkloads(rules: Rules, observation: Observation): WorkloadFindings {
  const { nowMs, appliedAtMs, isWatched, failIfLate } = rules;
  const found: WorkloadFindings = {
    own: [],
    others: [],
    warnings: [],
    closedPorts: [],
    lost: [],
    stableSinceMs: 0,
    notServing: [],
    idle: [],
    starting: [],
    warmingUp: [],
  };
  for (const issue of observation.issues) (isWatched(issue.object) ? found.own : found.others).push(issue);
  const refused: (NonNullable<Readiness["refusal"]> & { readonly object: ObjectRef })[] = [];
  for (const workload of observation.workloads) {
    const { ref: object, health } = workload;
    const { stage, failure, obstacle, refusal, stableSinceMs: sinceMs } = readinessOf(workload, nowMs);
    const isOfWorkload = (one: { workload: ObjectRef | undefined }) =>
      one.workload && includesRef([object], one.workload);
    const pods = observation.ports.filter(isOfWorkload);
    const [port] = pods.flatMap((pod) => comparePorts(pod.isReady ? rules.baseline : noBaseline, pod) ?? []);
    const isCertain = port?.isLoopback || servesOnOtherPort(rules, workload, pods);
    const portIssue =
      port &&
      failIfLate({ object, code: "WrongPort", message: port.message, isFailing: isCertain && rules.isPastGrace });
    const isStarting = stage === "pending" || stage === "started";
    const isNew = (isWatched(object) || sinceMs > appliedAtMs) && nowMs - sinceMs < slowStartMs;
    const isListening = pods.some(({ checks }) => checks.some(({ result }) => result === "open"));
    if (stage !== "ready" || failure !== undefined) found.notServing.push(object);
    if (stage === "idle") found.idle.push(object);
    const hasPort = pods.some(({ checks }) => checks.length > 0);
    const isSilent = stage === "ready" && isNew && !isListening && (hasPort || !isBuilt(workload));
    if ((isStarting && !refusal?.isLasting) || isSilent) found.starting.push(object);
    if (nowMs - sinceMs < warmUpMs) found.warmingUp.push(object);
    if (isWatched(object) && stage !== "completed") found.stableSinceMs = Math.max(found.stableSinceMs, sinceMs);
    if (obstacle?.isNodeLost) found.lost.push({ object, isFailing: false, message: obstacle.problem });
    else if ((isStarting || stage === "ready") && includesRef(observation.onLostNodes, object))
      found.lost.push({ object, isFailing: false, message: "its server is not responding" });
    else if (workload.currentPods?.some((pod) => isWaitingToStart(pod, nowMs)))
      found.lost.push({ object, isFailing: false, code: "NotReady", message: waitingToStart.message });

    const issues = isWatched(object) ? found.own : found.others;
    const setup = observation.acceptsData ? undefined : workload.currentPods?.find(databaseSetupOf);
    const unfinished = setup && hasUnfinishedSetup(setup) && unfinishedSetupFailure(setup);
    if (unfinished) issues.push({ object, isFailing: true, code: "UnfinishedSetup", message: unfinished });
    // Without a health check, or with one that the temporary server passes, it is ready during its setup.
    else if (setup && stage === "ready" && isWatched(object) && !rules.isLate)
      issues.push({ object, isFailing: false, message: "it is setting up its new database" });
    if (refusal !== undefined && failure?.type !== "exited") refused.push({ object, ...refusal });
    else if (failure !== undefined) {
      // The Deployment's deadline can pass before the trial's, and says nothing about the cause.
      const cause = failure.type === "stalled" && failure.crashedAtMs === undefined ? portIssue : undefined;
      const { message } = (cause && port) ?? failure;
      const issue = {
        object,
        code: cause?.code,
        message,
        isFailing: counts(failure, object, observation, appliedAtMs),
      };
      issues.push(
        failure.type === "final" ? { ...issue, isFinal: true } : isWatched(object) ? failIfLate(issue) : issue,
      );
    } else if (obstacle?.isNodeLost) issues.push({ object, isFailing: true, message: obstacle.problem });
    else if (isStarting) {
      const isOverdue = isWatched(object) || (health !== undefined && hasProblem(health.state));
      const issue = { object, isFailing: false, message: startText(workload) };
      issues.push(portIssue ?? (isOverdue ? failIfLate(issue) : issue));
    } else if (port && portIssue && isWatched(object)) {
      const hasWorkingDomain = observation.domains.some((one) => isOfWorkload(one) && one.check.result === "answered");
      if (port.isNew && hasWorkingDomain) found.warnings.push(`${object.name} has an unused port: ${port.message}`);
      else found.closedPorts.push(portIssue);
    }
  }
  for (const { object, message, brief, isLasting, mayBeSlow } of refused) {
    const isExpected = mayBeSlow && !rules.isPastGrace && !rules.isLate;
    const texts = isExpected ? { message: "its new version is starting" } : { message, brief };
    const isFailing = isLasting && rules.isPastGrace && found.starting.length === 0;
    (isWatched(object) ? found.own : found.others).push(
      failIfLate({ object, ...texts, isFailing, isDefinitive: !mayBeSlow }),
    );
  }
  return found;
}

/**
 * Whether the workload has had a minute, and listens on a web server's usual port instead of its own. Any other port
 * may be for a debugger or for metrics, and so may one that is declared or that the previous version had.
 */
function servesOnOtherPort({ baseline, nowMs }: Rules, workload: LiveWorkload, pods: readonly PodPorts[]): boolean {
  const { ref, currentPods = [] } = workload;
  const checks = pods.flatMap((pod) => pod.checks);
  if (checks.some(({ result }) => result === "open")) return false;
  if (hasStartedWithin(currentPods, startGraceMs.otherPorts, nowMs)) return false;
  const declared = [
    ...checks.map(({ port }) => port),
    ...currentPods.flatMap(imagePortsOf).map(({ containerPort }) => containerPort),
  ];
  return reachablePorts(checks.flatMap(({ listening }) => listening)).some(
    (port) => usualWebPorts.includes(port) && !declared.includes(port) && !hadSocket(baseline, ref, port),
  );
}

function counts(failure: Failure, object: ObjectRef, { crashes }: Observation, appliedAtMs: number): boolean {
  if (crashes?.failing && includesRef([crashes.failing], object)) return true;
  const { type, crashedAtMs = Number.POSITIVE_INFINITY } = failure;
  const starters = crashes?.starters?.filter(({ excuses }) => includesRef(excuses, object));
  if (type === "exited" && starters?.some(({ untilMs }) => crashedAtMs <= untilMs)) return false;
  // The pause before a restart can outlast the grace period, although the cause of the crash has gone.
  const isExcused = includesRef(crashes?.excused, object);
  return hasFailed({ ...failure, atMs: (isExcused && failure.crashedAtMs) || failure.atMs }, appliedAtMs);
}

/** A built service without a port is a worker, and no database that the app could be waiting for. */
const isBuilt = ({ object }: LiveWorkload) => containersOf(object)[0]?.image?.startsWith(builtImagePrefix);

function judgeDomains(
  rules: Rules,
  observation: Observation,
  workloads: WorkloadFindings,
): Findings & Pick<Judgement, "stillDown" | "serverError"> {
  const { isWatched, failIfLate } = rules;
  let stillDown: RolloutIssue | undefined;
  let serverError: RolloutIssue | undefined;
  const found: Findings = { own: [], others: [], warnings: [] };
  const hasUserStop = observation.workloads.some(
    ({ ref, object }) => ref.kind !== "CronJob" && isStopped(object) && !isStopped(lastApplied(object) ?? object),
  );
  const checks = observation.domains.map(({ check }) => check);
  for (const { check, route, workload } of [...observation.domains, ...observation.backends]) {
    const comparison = compareDomain(rules.baseline, check, checks);
    if (check.warning !== undefined) found.warnings.push(check.warning);
    if (comparison.verdict === "passes") {
      if (comparison.note !== undefined) found.warnings.push(comparison.note);
      continue;
    }
    const { verdict, isDefinitive } = comparison;
    const object = check.result === "notServed" && !check.isLoop ? route : (workload ?? route);
    // The workload is stopped on purpose, or its own issue explains this and is counted against the same party.
    if (includesRef(verdict === "worse" && !isWatched(object) ? workloads.idle : workloads.notServing, object))
      continue;
    // An app responds with errors while its database starts, or is stopped.
    const isError = check.result === "serverError";
    const awaited = isError && verdict !== "new" && workloads.starting.find((one) => keyOf(one) !== keyOf(object));
    const isWarm = rules.isPastGrace && !includesRef(workloads.warmingUp, object);
    const isFailing = isDefinitive && isWarm;
    // A pod that has just started often does not respond, so the details would only alarm the owner.
    const isExpected = check.result === "unreachable" && !isDefinitive && !isWarm && !rules.isLate;
    const { message, brief } = isExpected ? { message: "it does not answer yet", brief: undefined } : comparison;
    const issue = failIfLate(
      awaited
        ? { object: awaited, isFailing: false, message: `it is starting, and ${brief ?? message}` }
        : {
            object,
            isFailing,
            message,
            brief,
            isDefinitive: isDefinitive && verdict === "worse",
            isOfRequests: check.result !== "notServed",
          },
    );
    // A deploy can break a domain through any service, such as the database.
    const isOwn = verdict === "worse" || (verdict === "new" && (isWatched(route) || isWatched(workload)));
    const isNewError = isError && verdict === "new" && issue.isFailing;
    if (isNewError) serverError ??= { ...issue, message: check.reason };
    if (isNewError || (isError && hasUserStop)) found.warnings.push(check.reason);
    else (isOwn ? found.own : found.others).push(issue);
    if (verdict === "stillDown" && found.others.includes(issue)) stillDown ??= issue;
  }
  const hasAnswer = checks.some(({ result }) => result === "answered");
  return { ...found, serverError, stillDown: hasAnswer ? undefined : stillDown };
}

const worstFirst = (issues: readonly RolloutIssue[]) =>
  issues.toSorted((a, b) => Number(b.isFailing) - Number(a.isFailing));

/** An old pod's failure says nothing about the new version. */
function startText({ health, rollout, currentPods }: LiveWorkload): string {
  const blamesOldPod = health?.failingPods.some((pod) =>
    currentPods?.every((one) => one.metadata.name !== pod.metadata.name),
  );
  return (blamesOldPod ? undefined : health?.reason) ?? rollout?.reason ?? "it is starting";
}

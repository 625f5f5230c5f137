/** Judges a copy of an app by the rules of a trial, for a rehearsal, a drill and `wherry fork`. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readObject } from "../../../client/rest/object.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { forkOf } from "../../../wherry_api/storage/fork.ts";
import { type ObjectRef, refOf } from "../../model/objects/manifest.ts";
import { isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { isAnswer, keptBaseline, noBaseline, withHosts } from "../../model/readiness/baseline.ts";
import { readinessOf, startupGraceMs } from "../../model/readiness/judge.ts";
import { listRecords } from "../../model/record/store.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import type { Baseline } from "../../model/releases/release.ts";
import { type LoopContext, TrialLoop } from "./loop.ts";
import { includesRef, minTrialMs } from "./rules.ts";

export interface CopyTrial {
  readonly objects: readonly ObjectRef[];
  /** Those whose issues count as the copy's own (default: all). */
  readonly changed?: readonly ObjectRef[];
  /** With the copy's domains. */
  readonly baseline: Baseline;
  /** The Services that production publishes on a port. */
  readonly published?: readonly string[];
  /** How long the copy may take to serve. */
  readonly timeoutMs: number;
  /** How long it must then serve (default: as long as in a trial). */
  readonly servesForMs?: number;
}

/** All services of a copy start at once, so one may crash for this long while another, its database, is starting. */
const dependencyWaitMs = 180_000;

/** Returns when the copy has served long enough, has failed, or runs no service. It has passed if `own` is empty. */
export function judgeCopy(context: LoopContext, request: CopyTrial) {
  const { objects, changed = objects, baseline, published, timeoutMs, servesForMs = minTrialMs } = request;
  const trial = { startedAt: "", workloads: [...changed], baseline };
  const loop = new TrialLoop(context);
  let delayMs = 0;
  return loop.until(async () => {
    const step = { id: undefined, trial, objects, published, timeoutMs: timeoutMs - delayMs };
    const judgement = await loop.advance(step, delayMs);
    const { state, own, others, stableMs, workloads } = judgement;
    const { elapsedMs } = loop;
    const nowMs = context.clock.now();
    const readiness = workloads.map((one) => ({ ref: one.ref, ...readinessOf(one, nowMs) }));
    const isLate = elapsedMs >= timeoutMs;
    const isIdle = readiness.every(({ stage }) => stage === "idle");
    if (isIdle || state === "failed" || (isLate && own.length > 0)) return { ...judgement, isIdle };
    const isStarting = readiness.some(({ stage, failure }) => /^(pending|started)$/.test(stage) && !failure);
    if (isStarting && !isLate && elapsedMs < dependencyWaitMs) delayMs = elapsedMs;
    const awaited = own[0] ?? others.find(({ isFailing }) => !isFailing && !isLate);
    if (awaited !== undefined) return loop.reportWait(awaited);
    // A service that crashed while another was starting gets time to recover.
    const failing = others.map(({ object }) => object);
    const mayRecover =
      others.length > 0 &&
      readiness.some((one) => !includesRef(failing, one.ref) && nowMs - one.stableSinceMs < startupGraceMs);
    const hasServed = !mayRecover && Math.min(stableMs, elapsedMs - delayMs) >= servesForMs;
    return hasServed || elapsedMs >= timeoutMs + servesForMs ? { ...judgement, isIdle } : undefined;
  });
}

/**
 * Reads a fork's workloads, and the baselines of the releases that were copied into it. `domains` stands in for the
 * domains at which no release has recorded an answer.
 */
export async function readCopy(api: RestClient, fork: string, domains: Baseline["domains"] = {}) {
  const hosts = Object.entries(forkOf(await readObject(api, namespaceKind, undefined, fork))?.domains ?? {});
  const baseline: Baseline = { domains: { ...domains }, ports: {} };
  for (const { id } of await listRecords(api, fork)) {
    const kept = withHosts(keptBaseline(await readReleases(api, { ...id, namespace: fork })) ?? noBaseline, hosts);
    for (const [key, answer] of Object.entries(kept.domains))
      if (isAnswer(answer) || !(key in domains)) baseline.domains[key] = answer;
    Object.assign(baseline.ports, kept.ports);
    baseline.backends = { ...baseline.backends, ...kept.backends };
  }
  return { baseline, objects: (await listWorkloads(api, fork)).objects.filter(isTopLevelWorkload).map(refOf) };
}

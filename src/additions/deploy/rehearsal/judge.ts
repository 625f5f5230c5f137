/** Judges a fork by the rules of a trial. Unlike there, every domain must answer. */
import { sleep } from "../../../env/clock.ts";
import type { DeployContext } from "../context.ts";
import type { ObjectRef } from "../manifest.ts";
import { readinessOf, startupGraceMs } from "../readiness/judge.ts";
import { readSite } from "../readiness/site.ts";
import { readWorkloads } from "../readiness/workloads.ts";
import { failureText, includesRef, type Judgement, judgeTrial } from "../trial/rules.ts";
import { withRetries } from "../trial/run.ts";

export interface ForkTrial {
  readonly objects: readonly ObjectRef[];
  /** Those that the deploy changes in production. */
  readonly changed: readonly ObjectRef[];
  /** The Services that production publishes on a port. */
  readonly published: readonly string[];
  readonly timeoutMs: number;
}

/** Longer than after a deploy, because no trial continues in a fork. */
const minServingMs = 10_000;

/** Returns when the app has served for a while, or has failed. The failures of unchanged services are in `others`. */
export async function judgeFork(context: DeployContext, request: ForkTrial): Promise<Judgement> {
  const { api, clock, signal } = context;
  const { objects, changed, published, timeoutMs } = request;
  const appliedAtMs = clock.now();
  const reported = new Set<string>();
  const observe = async () => {
    const workloads = await readWorkloads(api, objects, clock.now());
    return { ...(await readSite(api, objects, workloads, published)), workloads, issues: [] };
  };
  for (let servingSinceMs = appliedAtMs; ; await sleep(clock, 1000, signal)) {
    signal?.throwIfAborted();
    const observation = await withRetries(context, observe);
    const domains = Object.fromEntries(observation.domains.map(({ name }) => [name, true]));
    const nowMs = clock.now();
    const trial = { startedAt: "", workloads: [...changed], domains };
    const judgement = judgeTrial(trial, observation, { nowMs, appliedAtMs, timeoutMs });
    const { state, own, others, stableMs } = judgement;
    const isLate = nowMs >= appliedAtMs + timeoutMs;
    if (state === "failed" || (isLate && own.length > 0)) return judgement;
    const awaited = own[0] ?? others.find(({ isFailing }) => !isFailing && !isLate);
    // A service that crashed while another was starting gets time to recover.
    const failing = others.map(({ object }) => object);
    const mayRecover =
      others.length > 0 &&
      observation.workloads.some(
        (one) => !includesRef(failing, one.ref) && nowMs - readinessOf(one, nowMs).stableSinceMs < startupGraceMs,
      );
    const hasSettled = !mayRecover && Math.min(stableMs, nowMs - servingSinceMs) >= minServingMs;
    if (awaited === undefined && (isLate || hasSettled)) return judgement;
    if (awaited === undefined) continue;
    servingSinceMs = nowMs;
    const text = `waiting for ${failureText(awaited)}`;
    if (nowMs - appliedAtMs > minServingMs && !reported.has(text)) {
      reported.add(text);
      await context.report({ type: "progress", text });
    }
  }
}

/** Returns the workloads that fail in the fork as it is, for example because they need the outside world. */
export async function findFailing(context: DeployContext, objects: readonly ObjectRef[], timeoutMs: number) {
  const trial = { objects, changed: [], published: [], timeoutMs: Math.max(timeoutMs, 2 * startupGraceMs) };
  return (await judgeFork(context, trial)).others.flatMap(({ object, isFailing }) => (isFailing ? object : []));
}

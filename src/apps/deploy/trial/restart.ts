/** Judges an app that is restarted without a deploy, as by a restore, against how it served before. */
import type { DeployContext } from "../context.ts";
import { baselineOf, probeAdvice } from "../readiness/baseline.ts";
import { readinessOf } from "../readiness/judge.ts";
import { readSite } from "../readiness/site.ts";
import { readWorkloads } from "../readiness/workloads.ts";
import type { DeploymentRecord } from "../record/record.ts";
import { judgeCopy } from "./copy.ts";
import { failureText, judgeTrial } from "./rules.ts";

export interface RestartOutcome {
  /** True only if the app served before, and does not now. */
  readonly hasFailed: boolean;
  readonly text: string;
}

/** A container without a probe is briefly ready between crashes. */
const servesForMs = 5000;

/** Observes the app before the restart. The returned function waits for it afterwards, unless it did not serve. */
export async function observeBeforeRestart(
  { api, clock }: Pick<DeployContext, "api" | "clock">,
  record: DeploymentRecord,
  timeoutMs: number,
): Promise<() => Promise<RestartOutcome>> {
  const { name } = record.id;
  const objects = record.objects.filter(({ apiVersion, isOrphan }) => apiVersion === "apps/v1" && !isOrphan);
  const nowMs = clock.now();
  const workloads = await readWorkloads(api, objects, nowMs);
  const stopped = workloads.filter((one) => readinessOf(one, nowMs).stage === "idle").map(({ ref }) => ref.name);
  if (stopped.length > 0 && stopped.length === workloads.length)
    return async () => ({ hasFailed: false, text: `${name} is stopped, and was not checked` });
  const site = await readSite(api, objects, workloads);
  const baseline = baselineOf(site);
  const trial = { startedAt: "", workloads: objects, baseline };
  const before = judgeTrial(trial, { ...site, workloads, issues: [] }, { nowMs, appliedAtMs: nowMs, timeoutMs });
  if (workloads.length === 0 || before.own.length + before.others.length > 0) {
    const text = `${name} did not serve before, and was not waited for. To check it, run: wherry status`;
    return async () => ({ hasFailed: false, text });
  }
  return async () => {
    const context = { api, clock, report: () => undefined };
    const { own, others } = await judgeCopy(context, { objects, baseline, timeoutMs, servesForMs });
    const [issue] = [...own, ...others];
    if (issue !== undefined)
      return { hasFailed: true, text: `${name} DOES NOT SERVE: ${failureText(issue).replace(probeAdvice, "")}` };
    const state = stopped.length > 0 ? `runs again, apart from the stopped ${stopped.join(", ")}` : "serves again";
    return { hasFailed: false, text: `${name} ${state}` };
  };
}

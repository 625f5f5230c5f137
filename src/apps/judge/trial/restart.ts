/** Judges an app that is restarted without a deploy, as by a restore, against how it served before. */
import type { DeployContext } from "../../model/api/context.ts";
import { baselineOf, keptBaseline, withFixedProbe } from "../../model/readiness/baseline.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readSite } from "../../model/readiness/site.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import type { DeploymentRecord } from "../../model/record/record.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { judgeCopy } from "./copy.ts";
import { failureText } from "./rules.ts";

export interface RestartOutcome {
  readonly hasFailed: boolean;
  readonly text: string;
}

/** A container without a probe is briefly ready between crashes. */
const servesForMs = 5000;

/** Observes the app before the restart. The returned function waits for it afterwards, unless it is stopped. */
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
  if (stopped.length === objects.length)
    return async () => ({ hasFailed: false, text: `${name} has no running service, and was not checked` });
  const releases = await readReleases(api, record.id);
  const baseline = withFixedProbe(baselineOf(await readSite(api, objects, workloads), keptBaseline(releases)));
  return async () => {
    const context = { api, clock, report: () => undefined };
    const { own, others } = await judgeCopy(context, { objects, baseline, timeoutMs, servesForMs });
    const [issue] = [...own, ...others];
    if (issue !== undefined) return { hasFailed: true, text: `${name} DOES NOT SERVE: ${failureText(issue)}` };
    const state = stopped.length > 0 ? `runs again, apart from the stopped ${stopped.join(", ")}` : "serves again";
    // A release that was still on trial is rolled back if it fails on the restored data.
    const [newest] = await readReleases(api, record.id);
    if (newest?.restores === undefined || newest.number === releases[0]?.number)
      return { hasFailed: false, text: `${name} ${state}` };
    const advice = "Ignore the commands above: to update it again, deploy the newer files";
    return { hasFailed: false, text: `${name} ${state}, rolled back to release ${newest.restores}. ${advice}` };
  };
}

/** Explains what goes wrong because two versions of a service run together. See "Two versions" in DESIGN.md. */
import { isReady } from "../../../health/diagnosis/pod_view.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { isCandidate } from "../../../wherry_api/deploy/gate.ts";
import { describeLive } from "../../../wherry_api/deploy/service_description.ts";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { compareDomain } from "../../model/readiness/baseline.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readPodChecks, type Site } from "../../model/readiness/site.ts";
import type { LiveWorkload } from "../../model/readiness/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound, readRecord } from "../../model/record/store.ts";
import { updateRelease } from "../../model/releases/ledger.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { baselineOfTrial, maxFailureLength, type Release } from "../../model/releases/release.ts";
import { volumesText } from "../../plan/rolling_updates.ts";
import { hasMetLock, lockAdvice } from "./lock_evidence.ts";
import { includesRef, type Judgement, type RolloutIssue } from "./rules.ts";

type Context = Pick<DeployContext, "api" | "clock">;

export interface Overlap {
  readonly id: DeploymentId | undefined;
  readonly trial: Trial | undefined;
  /** The release on trial, and then the earlier ones. */
  readonly releases: readonly Release[];
  readonly workloads: readonly LiveWorkload[];
  readonly site: Site;
}

/** Rewords the issues, and stores in the release that the old version has got worse. It changes no verdict. */
export async function explainOverlap(context: Context, judgement: Judgement, overlap: Overlap): Promise<Judgement> {
  const { id, trial, workloads, releases } = overlap;
  const [release, previous] = releases;
  // Otherwise the baseline is not that of the old version, which may have been failing all along.
  const isOldProven = release?.restores === undefined && previous !== undefined && previous.number === trial?.fallback;
  const harm = release?.harmToOldVersion ?? (isOldProven ? await findHarm(context, overlap) : undefined);
  if (id && release && harm !== release.harmToOldVersion)
    await updateRelease(context.api, id, release.number, { harmToOldVersion: harm }).catch(ignoreForbiddenOrNotFound);
  const undoesHarm = release?.restores !== undefined && previous?.harmToOldVersion !== undefined;
  const explain = async (issue: RolloutIssue): Promise<RolloutIssue> => {
    const workload = workloads.find(({ ref }) => includesRef([ref], issue.object));
    const advice =
      issue.isFailing && workload && (await hasMetLock(context, workload)) ? lockAdvice(workload.ref.name) : "";
    const cause = harm || undoesHarm ? (issue.brief ?? issue.message) : issue.message;
    if (harm === undefined || workload === undefined || !isGated(workload))
      return { ...issue, message: cause + advice };
    const remedy = issue.isFailing ? ". A rollback does not undo what it has changed there" : "";
    const message = `${harm}. The new version: ${cause}${remedy}${advice}`;
    return { ...issue, message };
  };
  return { ...judgement, own: await Promise.all(judgement.own.map(explain)) };
}

/** Whether the workload has new pods, and visitors get none of them. */
const isGated = ({ currentPods = [] }: LiveWorkload) => currentPods.length > 0 && currentPods.every(isCandidate);

/** A domain must be worse, and then the old pod too if it is asked directly, because a tryout also reaches a domain. */
async function findHarm({ api, clock }: Context, { id, trial, workloads, site }: Overlap): Promise<string | undefined> {
  // A busy host can be the cause of no answer, 502 and 504.
  const worseOf = (checks: readonly DomainCheck[]) =>
    checks.find(
      (one) =>
        ![502, 504].includes(one.status ?? 502) &&
        compareDomain(baselineOfTrial(trial), one, checks).verdict === "worse",
    );
  const live = worseOf(site.domains.map(({ check }) => check));
  // A service that restarts, such as the database, explains the errors too.
  const isDown = (one: LiveWorkload) =>
    !/Job$/.test(one.ref.kind) && !isGated(one) && /^(pending|started)$/.test(readinessOf(one, clock.now()).stage);
  if (id === undefined || live === undefined || workloads.some(isDown)) return undefined;
  for (const { ref, health } of workloads.filter((one) => isGated(one) && includesRef(trial?.workloads, one.ref))) {
    const old = health?.pods.find((pod) => isReady(pod) && !isCandidate(pod));
    const checks = await (old && readPodChecks(api, old))?.catch((error: unknown) =>
      error instanceof StatusError ? [] : Promise.reject(error),
    );
    if (worseOf(checks ?? []) === undefined) continue;
    const record = await readRecord(api, id).catch(ignoreForbiddenOrNotFound);
    const databases = workloads.filter(isDatabase).map((one) => `the database ${one.ref.name}`);
    const shared = [volumesText(record?.services ?? [], ref.name) ?? [], databases].flat().join(" and ");
    const text = `the old version began to fail beside the new one, with which it shares ${shared || "any database that it uses"}: ${live.reason}`;
    return text.slice(0, maxFailureLength);
  }
  return undefined;
}

const isDatabase = ({ ref, object, currentPods }: LiveWorkload) =>
  ref.kind === "Deployment" && containersOf(object).some((one) => describeLive(object, one, currentPods).engine);

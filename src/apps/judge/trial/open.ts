/** Opens the trial of a new release, and ends that of the release whose pods are about to go. */

import { exactImagesAnnotation } from "../../../wherry_api/deploy/exact_images.ts";
import type { CheckedPlan } from "../../check/dry_run.ts";
import type { Change } from "../../check/preview.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { type ObjectRef, refOf } from "../../model/objects/manifest.ts";
import { baselineOf, keptBaseline, noBaseline, withoutPorts } from "../../model/readiness/baseline.ts";
import { readSite } from "../../model/readiness/site.ts";
import { readWorkloads } from "../../model/readiness/workloads.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readReleases, updateRelease } from "../../model/releases/ledger.ts";
import type { OpeningOptions } from "../../model/releases/open_trial.ts";
import {
  appliedReleases,
  asReplaced,
  type Baseline,
  maxTrialWorkloads,
  type Release,
  type StoredTrial,
} from "../../model/releases/release.ts";
import { kindAndName } from "../../model/releases/scope.ts";
import { runningApp } from "../../plan/facts/sql_databases.ts";
import { outdatedHostsAndPorts } from "../gate/outdated.ts";
import { keepCatalogs } from "../schema/look.ts";
import { advanceCurrentTrial } from "./driver.ts";
import { describeMigrationSign } from "./evidence.ts";
import { describeNewImageWithVolume, servingWorkloads } from "./migration.ts";
import { includesRef, openTrial, trialOfRelease, watchedObjects } from "./rules.ts";

type Context = Pick<DeployContext, "api" | "clock">;

/**
 * Judges the current release without a grace period, and stores any sign of a migration while its pods still show it.
 * Returns false if the release is on trial and does not serve.
 */
export async function interruptTrial(context: Context, id: DeploymentId): Promise<boolean> {
  const judgement = await advanceCurrentTrial(context, id, { appliedAtMs: 0, timeoutMs: Number.POSITIVE_INFINITY });
  const releases = appliedReleases(await readReleases(context.api, id));
  const [current] = releases;
  if (current?.trial !== undefined && current.trial.migration === undefined) {
    const migration = await describeMigrationSign(context, id, trialOfRelease(id.namespace, current), releases);
    if (migration) await updateRelease(context.api, id, current.number, { trial: { ...current.trial, migration } });
  }
  return judgement === undefined || (judgement.own.length === 0 && judgement.stillDown === undefined);
}

/** Observes the running app before the plan changes it. Its releases stand in for the services that do not run. */
export async function observeBaseline(
  { api, clock }: Context,
  objects: readonly ObjectRef[],
  releases: readonly Release[],
  checked: CheckedPlan,
): Promise<Baseline> {
  const changed = changedObjects(checked);
  const workloads = await readWorkloads(api, objects, clock.now());
  const site = await readSite(api, objects, workloads, { isAsked: (one) => includesRef(changed, one) });
  return { ...baselineOf(site, keptBaseline(releases)), ...(onlyFollowsTags(checked) && { forbidsLogin: true }) };
}

/** The workloads, Services and routes that the plan changes. */
export function changedObjects({ preview, decisions }: CheckedPlan): ObjectRef[] {
  // The preview lists a restarted workload as unchanged, but its tag may point to a new image.
  const restarted = [...decisions].flatMap(([step, { mustRestart }]) =>
    step.type === "apply" && mustRestart ? refOf(step.manifest) : [],
  );
  return watchedObjects(restarted, preview.changes);
}

function onlyFollowsTags({ preview }: CheckedPlan): boolean {
  const changes = preview.changes.filter(({ action }) => action !== "unchanged" && action !== "orphan");
  const isOfImages = ({ fields }: Change) =>
    fields.length > 0 && fields.every(({ path }) => path.endsWith(exactImagesAnnotation));
  return changes.length > 0 && changes.every(isOfImages);
}

/** Returns the new release's trial, without its start time if it does not continue an earlier one. */
export async function planTrial(
  context: Context,
  id: DeploymentId,
  checked: CheckedPlan,
  { objects, resumes, restores }: OpeningOptions,
): Promise<{ readonly trial: StoredTrial; readonly workloads: ObjectRef[] }> {
  const { api } = context;
  const { observed, preview } = checked;
  const outdated = outdatedHostsAndPorts(checked);
  const isPreviousServing = await interruptTrial(context, id);
  const releases = appliedReleases(await readReleases(api, id));
  const [current] = releases;
  const previous = current && asReplaced(current);
  const changed = changedObjects(checked);
  // A release that serves is watched further, or a deploy of another service would hide a path that it has broken.
  // A first release is the exception, because it has no earlier answers and no fallback.
  const isFirst = releases.length === 1;
  const isSettled = isFirst && previous?.outcome === "deployed" && isPreviousServing && changed.length > 0;
  const unproven = current && !isSettled ? trialOfRelease(id.namespace, current).workloads : [];
  const workloads = [...changed, ...unproven.filter((one) => includesRef(objects, one) && !includesRef(changed, one))];
  if (resumes) return { trial: { ...resumes, outdated }, workloads };
  // A rollback is compared with the release that it restores, because the current one may be broken.
  const baseline =
    releases.find(({ number }) => number === restores)?.baseline ??
    (previous !== undefined && workloads.length > 0
      ? await observeBaseline(context, objects, releases, checked)
      : noBaseline);
  const names = (refs: readonly ObjectRef[]) => refs.slice(0, maxTrialWorkloads).map(kindAndName);
  const fresh = {
    startedAt: "",
    servers: names(servingWorkloads(workloads, observed.objects)),
    reruns: names(preview.changes.flatMap(({ object, rerun }) => (rerun === "sameInputs" ? object : []))),
    baseline,
  };
  if (resumes === null) return { trial: { ...fresh, outdated }, workloads };
  const trial = openTrial(previous, fresh, { isPreviousServing, changesPods: changed.length > 0 });
  // If a tag has moved, a pod may already run a newer image than the fallback did, and may have migrated its data.
  const fallback = releases.find(({ number }) => number === trial.fallback);
  // A trial that continues has its catalogs already, and the database may have been migrated since.
  if (fallback !== undefined && trial.startedAt === "" && workloads.length > 0)
    await keepCatalogs(context, id, fallback.number, observed.record?.services ?? []);
  const versions = { old: runningApp(observed, id.namespace, id.name), next: [] };
  const migration =
    trial.migration ?? (fallback && describeNewImageWithVolume(workloads, fallback, versions, observed.objects));
  const expected = trial.baseline && withoutPorts(trial.baseline, portsLeftByRoutes(checked));
  return { trial: { ...trial, baseline: expected, migration, outdated }, workloads };
}

/** If a domain moves, as with `--port`, its service need not listen on the old port, even if it still exposes that. */
const portsLeftByRoutes = ({ observed, plan }: CheckedPlan) =>
  (observed.record?.routePorts ?? []).filter(
    (old) => !plan.record?.routePorts?.some(({ workload, port }) => workload === old.workload && port === old.port),
  );

/** Finds the data outside volumes that a checked plan would discard, or would move into new volumes. */

import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { isWithin } from "../../../wherry_api/storage/app_files_api.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, refOf, type Target } from "../../model/objects/manifest.ts";
import { containersOf, isKind, replicasOf } from "../../model/objects/workloads.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import type { ClusterSnapshot, Plan, Step } from "../../plan/facts/plan.ts";
import { visibleText } from "./advice.ts";
import { type Fill, filledClaimAt, isFilledClaim, planFills } from "./fills.ts";
import { currentDataOf, discardHazards, type ReplacedService, twoCopiesHazard } from "./hazards.ts";
import { type Look, lookAtFiles } from "./look.ts";
import { plannedApp } from "./notes.ts";

const maxNamed = 3;

/** What the dry run has found for a step. */
type ResultOf = (step: Step) => CheckedStep | undefined;

interface CheckedStep {
  readonly decision?: { readonly action: string; readonly replacesPods?: boolean };
  readonly after?: LiveObject["object"];
}

interface CheckedInput {
  readonly observed: ClusterSnapshot;
  readonly plan: Plan;
  /** Undefined for a removal. */
  readonly bundle?: Bundle | undefined;
}

export const servicesOf = ({ object }: LiveObject): ReplacedService[] => {
  const isServing = Number(fieldOf(object, "status", "readyReplicas") ?? fieldOf(object, "status", "numberReady")) > 0;
  return containersOf(object).map(({ name = "" }) => ({ name, isServing }));
};

/** Returns the services that get new containers or are deleted, and the others that lose some of their replicas. */
function endedServices({ objects }: ClusterSnapshot, steps: readonly Step[], resultOf: ResultOf) {
  const replaced: ReplacedService[] = [];
  const reduced: ReplacedService[] = [];
  for (const live of objects.filter((one) => isKind(one, "Deployment", "DaemonSet"))) {
    const isLive = (target: Target) => keyOf(refOf(target)) === keyOf(refOf(live));
    const results = steps.flatMap((step) => (step.type === "apply" && isLive(step.manifest) && resultOf(step)) || []);
    const isDeleted = steps.some((step) => step.type === "delete" && isLive(step.target));
    const isReplaced = results.some(({ decision }) => decision?.replacesPods || decision?.action === "replace");
    const isReduced = results.some(({ after }) => after !== undefined && replicasOf(after) < replicasOf(live.object));
    if (isDeleted || isReplaced) replaced.push(...servicesOf(live));
    else if (isReduced) reduced.push(...servicesOf(live));
  }
  return { replaced, reduced };
}

function otherFileNotes(
  { app, retentionMs }: Look,
  services: readonly ReplacedService[],
  isFilled: (service: string, path: string) => boolean,
): Note[] {
  return (app.changed ?? []).flatMap(({ service, otherPaths: all }) => {
    const otherPaths = all.filter((path) => !isFilled(service, path));
    if (otherPaths.length === 0 || retentionMs === 0 || !services.some(({ name }) => name === service)) return [];
    const more = otherPaths.length > maxNamed ? ` and ${otherPaths.length - maxNamed} more` : "";
    const paths = visibleText(otherPaths.slice(0, maxNamed).join(", ")) + more;
    return noteOf`ChangedFilesSaved: ${service} has changed files beside its code: ${paths}. Its new container does not get them. To list them, run: ${appCommand("files", app)}`;
  });
}

export interface OutsideDataCheck {
  readonly hazards: readonly Hazard[];
  readonly notes: readonly Note[];
  readonly fills: readonly Fill[];
}

function fillNotes({ service, path, backing, replacesClaim }: Fill): Note[] {
  const where = visibleText(path);
  // Only the node knows that, and it is asked when the plan runs.
  const condition = backing.type === "hostPath" ? `, if ${visibleText(backing.path)} is empty` : "";
  return [
    noteOf`VolumeFilled: ${service} stops first, and its new volume at ${where} starts with the files that it has there${condition}`,
    ...(replacesClaim
      ? [noteOf`FilledCopyReplaced: the copy of ${where} that a failed release has got goes to the trash`]
      : []),
  ];
}

/** A rollback and a rehearsal never wait for an answer. */
export async function checkOutsideData(
  context: DeployContext,
  { observed, bundle, plan }: CheckedInput,
  resultOf: ResultOf,
): Promise<OutsideDataCheck> {
  const id = observed.record?.id;
  const asks = bundle === undefined ? plan.asksAboutFiles : bundle.copyOf === undefined && !bundle.awaitsBuild;
  const steps = asks && plan.problems.length === 0 ? plan.steps : [];
  const { replaced: services, reduced } = endedServices(observed, steps, resultOf);
  const endsContainers = services.length + reduced.length > 0;
  const look = id?.type === "compose" && endsContainers ? await lookAtFiles(context, id, observed) : undefined;
  if (look === undefined) return { hazards: [], notes: [], fills: [] };
  if (bundle === undefined) {
    const removed = { ...look.app, owner: observed.record?.owner, services: observed.record?.services ?? [] };
    const data = currentDataOf(look.app, services);
    return {
      hazards: discardHazards(look, removed, data, "its next container would not get them"),
      notes: [],
      fills: [],
    };
  }
  const planned = plannedApp(look.app, bundle);
  const { record } = plan;
  const releases = record && observed.objects.some(isFilledClaim) ? await readReleases(context.api, record.id) : [];
  const next = record?.services.filter(({ name }) => services.some((one) => one.name === name)) ?? [];
  const fills = planFills(observed, look.app, next, releases);
  const isFilled = (service: string, path: string) =>
    fills.some((one) => one.service === service && isWithin(path, one.path));
  const lost = currentDataOf(look.app, services).filter(
    ({ service, path, parts = [path] }) => !isFilled(service, path) && !parts.every((one) => isFilled(service, one)),
  );
  const hazards = discardHazards(look, planned, lost, "its new container would start without these files");
  const withCopies = lost.flatMap((one, index) => {
    const service = next.find(({ name }) => name === one.service);
    const claim = service && filledClaimAt(observed, service, one.path);
    return claim === undefined ? (hazards[index] ?? []) : twoCopiesHazard(look, one, claim.name);
  });
  const ofReplicas = currentDataOf(look.app, reduced);
  const fewer = discardHazards(look, planned, ofReplicas, "the files of a removed replica do not go to the others");
  return {
    hazards: [...withCopies, ...fewer],
    notes: [...fills.flatMap(fillNotes), ...otherFileNotes(look, services, isFilled)],
    fills,
  };
}

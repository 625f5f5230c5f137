/** The checks that run before `wherry undelete` changes anything. They do no I/O. */

import { workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { volumeHeldError } from "../hold/hold.ts";
import { describeFallback, trashNodeOf, wouldBind } from "../trash/claim_plan.ts";
import { hasWorkloads, undeleteCommand } from "../trash/deletions.ts";
import { undeleteOperation } from "../trash/marks.ts";
import type { UndeleteRequest } from "./undelete_context.ts";
import type { PlannedClaim, UndeletePlan } from "./undelete_plan.ts";

/**
 * Whether a new claim has replaced the deleted claim. A new claim that is already bound to the volume being restored
 * does not count as a conflict.
 */
export const hasConflictingClaim = ({ currentClaim, plan }: PlannedClaim): boolean =>
  currentClaim !== undefined &&
  (plan.action === "recover" || plan.action === "rebind") &&
  currentClaim.spec.volumeName !== plan.volume.metadata.name;

/** Describes the data and objects that cannot be restored. */
export function describeUnrestorableItems({
  claims,
  sources: [{ deletion, isEntireDeletion }],
}: UndeletePlan): string[] {
  return [
    ...claims.flatMap(({ claim, plan }) => ("why" in plan ? [`claim ${claim.metadata.name}: ${plan.why}`] : [])),
    ...(isEntireDeletion ? (deletion.recordSummary?.omitted ?? []) : []).map((what) => `not kept: ${what}`),
  ];
}

/**
 * Throws if the undelete needs a flag that the user did not pass, such as --replace. Otherwise, returns the warnings to
 * show.
 */
export function checkPlan(plan: UndeletePlan, request: UndeleteRequest): string[] {
  const problems = describeUnrestorableItems(plan);
  if (problems.length > 0 && !request.partial) {
    const hint = hasWorkloads(request.kind) ? "\nTo bring back the rest, add --partial" : "";
    throw new Error(`nothing was undeleted:\n  ${problems.join("\n  ")}${hint}`);
  }
  const warnings = plan.claims.flatMap((each) => checkReplaceable(each, request, plan));
  for (const { deletion } of plan.sources)
    if (deletion.kind === "path" && !request.replace)
      throw new Error(
        `nothing was undeleted: ${deletion.name} has other data now. To restart its pods on the old data and move its data to the trash, add --replace`,
      );

  // The pods that use the undeleted data may also use other volumes and paths. `plan.mismatchedItems` lists those whose
  // data is from a different point in time. Such an item normally blocks the undelete. It causes only a warning if it
  // is excluded from backups and one of these applies:
  // - The item is a host path, such as a media library. It could never be restored with the other data.
  // - The item is a claim, and this undelete reverts a `wherry restore`, which did not change that claim.
  const isUndoingRestore = plan.sources[0].deletion.reason === "restored";
  const warningOnlyItems = plan.mismatchedItems.filter(
    ({ volume, coverage }) => (!volume || isUndoingRestore) && coverage.action === "excluded",
  );
  const blockingItems = plan.mismatchedItems.filter((item) => !warningOnlyItems.includes(item));
  // `plan.lostClaimNames` lists related claims that cannot be restored from the same point in time. They do not block
  // the undelete of a namespace, because the re-created pods do not start without those claims.
  const lostVolumeTitles = hasWorkloads(request.kind)
    ? []
    : plan.lostClaimNames.map((name) => `volume ${request.namespace}/${name}`);
  const mismatchedTitles = [
    ...new Set([
      ...blockingItems.map(({ title }) => title),
      ...lostVolumeTitles,
      ...volumesOutOfStepWithFallback(plan),
    ]),
  ];
  if (mismatchedTitles.length > 0 && !request.allowMixed)
    throw new Error(
      `nothing was undeleted: the same pods also use ${mismatchedTitles.join(" and ")}, and the trash has no data of it from the same instant. A database may not start on such a mix. Restore all of them from one backup with "wherry restore", or add --allow-mixed`,
    );
  return [
    ...warnings,
    ...[...mismatchedTitles, ...warningOnlyItems.map(({ title }) => title)].map(
      (title) => `the same pods also use ${title}, whose data is from another instant`,
    ),
    ...plan.claims.flatMap(({ claim, plan }) =>
      plan.action === "recover" && plan.fallbackCopy !== undefined
        ? `the claim ${claim.metadata.name} continues from ${describeFallback(plan.fallbackCopy)}. Any later writes are missing`
        : [],
    ),
    ...plan.awaitedClaims.map(
      ({ deletion, name }) =>
        `the same pods also need the claim ${name}. Bring it back too: ${undeleteCommand({ ...deletion, kind: "pvc", name })}`,
    ),
    ...(request.kind === "pvc" ? describeWhatStays(plan) : []),
  ];
}

function describeWhatStays({ sources: [{ deletion }], possiblyRelatedNames }: UndeletePlan): string[] {
  if (deletion.kind !== "app") return describePossiblyRelated(possiblyRelatedNames);
  return [
    `the rest of the app ${deletion.name} stays in the trash, including the variables that its data may need. To bring back all of it, run: ${undeleteCommand(deletion)}`,
  ];
}

const maxListedNames = 10;

function describePossiblyRelated(names: readonly string[]): string[] {
  if (names.length === 0) return [];
  const list = `${names.slice(0, maxListedNames).join(", ")}${names.length > maxListedNames ? ", ..." : ""}`;
  return [
    `other claims were deleted at the same time, and stay in the trash: ${list}. If the same pods use them, undelete them before you install the application again, or it starts on empty volumes`,
  ];
}

/**
 * Returns the display names of the volumes that would be out of step with a fallback copy. A fallback copy is an older
 * replica, which is used if a claim's latest data is lost. A volume is out of step if the same workload uses it, but
 * its data is from a different time.
 */
function volumesOutOfStepWithFallback({ claims, namespaceState, sources }: UndeletePlan): string[] {
  const objects = sources.flatMap((source) => source.objects);
  // Safe cast: the objects came from the API.
  const objectsOfPlural = (plural: string) =>
    objects.filter((each) => each.plural === plural).map(({ object }) => object as never);
  const dataTimeOf = (name: string) => {
    const plan = claims.find(({ claim }) => claim.metadata.name === name)?.plan;
    if (plan?.action === "recover") return plan.fallbackCopy?.timeMs ?? "latest";
    return namespaceState.items.some(({ claim }) => claim?.metadata.name === name) ? "latest" : undefined;
  };
  if (!claims.some(({ claim }) => typeof dataTimeOf(claim.metadata.name) === "number")) return [];
  const deletedWorkloads = workloadsOf({
    pods: objectsOfPlural("pods"),
    deployments: objectsOfPlural("deployments"),
    statefulSets: objectsOfPlural("statefulsets"),
    daemonSets: objectsOfPlural("daemonsets"),
    cronJobs: objectsOfPlural("cronjobs"),
    claims: objectsOfPlural("persistentvolumeclaims"),
  });
  return [...namespaceState.workloads, ...deletedWorkloads].flatMap(({ namespace, claims: names }) => {
    const fallbackTimeMs = names.map(dataTimeOf).find((time) => typeof time === "number");
    const mismatched =
      fallbackTimeMs === undefined
        ? []
        : names.filter((name) => (dataTimeOf(name) ?? fallbackTimeMs) !== fallbackTimeMs);
    return mismatched.map((name) => `volume ${namespace}/${name}`);
  });
}

/**
 * If a new claim was created after the deletion, checks that the undelete can replace that claim without losing data.
 * Throws if it cannot. Otherwise, returns the warnings to show.
 */
function checkReplaceable(
  planned: PlannedClaim,
  { replace }: UndeleteRequest,
  { trash, namespaceState }: UndeletePlan,
): string[] {
  const { claim, currentClaim, currentVolume, plan } = planned;
  // A swap keeps the current claim and volume, and exchanges only their data with the trash entry.
  const isSwap = plan.action === "swap" && plan.entry !== undefined;
  if (currentClaim === undefined || !("volume" in plan) || !(isSwap || hasConflictingClaim(planned))) return [];
  const { name } = currentClaim.metadata;
  const subject =
    name === claim.metadata.name
      ? `the claim ${name} exists again`
      : `the claim ${name} has taken the place of ${claim.metadata.name}`;
  const undeleteError = (why: string) => new Error(`nothing was undeleted: ${subject}, ${why}`);
  if (!replace && currentClaim.spec.volumeName)
    throw undeleteError(
      "with another volume. To restart its pods on the old data and move its data to the trash, add --replace",
    );
  // A hold is an annotation that reserves the volume for an operation, such as a restore.
  const hold = currentVolume && holdOf(currentVolume);
  if (hold !== undefined && hold.operation !== undeleteOperation)
    throw volumeHeldError(currentVolume?.metadata.name ?? "", hold);
  if (isSwap) return [];
  if (!wouldBind(currentClaim, plan.volume))
    throw undeleteError(
      "and requests a size or mode that the old volume does not have. Delete it and its workload first",
    );
  if (!currentClaim.spec.volumeName) return [];
  const barePodWorkload = namespaceState.workloads.find(
    ({ pod, claims }) => pod && !pod.metadata.ownerReferences?.length && claims.includes(name),
  );
  if (barePodWorkload !== undefined)
    throw undeleteError(
      `and the pod ${barePodWorkload.pod?.metadata.name} would not be re-created. Delete that pod first`,
    );
  if (currentVolume?.spec.persistentVolumeReclaimPolicy !== "Delete") return [];
  const nodeName = trashNodeOf(currentVolume) ?? "";
  const retentionMs = trash.retentionMsByNode.get(nodeName);
  if (retentionMs === undefined)
    throw undeleteError(
      `and its volume ${currentVolume.metadata.name} might not go to a trash. Set its reclaim policy to Retain, or delete the claim`,
    );
  return [];
}

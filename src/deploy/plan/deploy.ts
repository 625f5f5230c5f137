/** Plans a deploy: its steps, its hazards and the next record. Pure. See "The plan" in ../DESIGN.md. */
import { dnsAliasesOf } from "../../kinds/core/service/annotations.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Bundle } from "../bundle.ts";
import { type Manifest, refOf } from "../manifest.ts";
import { portsOf, routesOf } from "../record/exposure.ts";
import { containersOf, isActive, isKind, isTopWorkload, projectOf, targetKey } from "../record/workloads.ts";
import { type Comparison, serviceChanges } from "./comparison.ts";
import { blankHazards } from "./hazards/blank.ts";
import { dataHazards, reusedVolumeNotes } from "./hazards/data.ts";
import { inUseHazards } from "./hazards/in_use.ts";
import { ownerHazards } from "./hazards/owner.ts";
import { restrictionHazards } from "./hazards/restriction.ts";
import { handover } from "./hazards/writer.ts";
import { keepData } from "./keep_data.ts";
import { isEntrance, leftoversOf, whyNotPruned } from "./leftovers.ts";
import { nextRecord } from "./next_record.ts";
import type { KeptObject, LiveObject, Observed, Plan, PlanOptions, Step } from "./plan.ts";
import { removalSteps } from "./removal_steps.ts";

export function planDeploy(observed: Observed, given: Bundle, options: PlanOptions = {}): Plan {
  const { bundle, notes } = keepData(observed, given);
  const comparison = compare(observed, bundle, given, options);
  const { selected } = comparison;
  const leftovers = leftoversOf(comparison);
  const { superseded, closed, policies, environments, orphans } = leftovers;

  const prunable = options.prunes ? orphans.filter((one) => whyNotPruned(comparison, one) === undefined) : [];
  const removal = removalSteps(observed, [...superseded, ...closed, ...prunable, ...environments], selected);
  const removals = removal.steps.flatMap((step) => (step.type === "delete" ? [step] : []));
  const pruned = removals.map(({ target }) => target).filter((one) => orphans.includes(one));
  const { stopped, hazards: writerHazards } = handover(comparison, leftovers, pruned);

  // Compose removes orphans first. Other orphans that are not in the way outlast a failed deploy.
  const isStoppedFirst = (one: LiveObject) =>
    bundle.project !== undefined && bundle.owner?.type !== "source" && isTopWorkload(one);
  const early = [
    ...new Set([
      ...closed.filter(isEntrance),
      ...pruned.filter(isEntrance),
      ...superseded,
      ...stopped,
      ...pruned.filter(isStoppedFirst),
    ]),
  ];
  const late = [
    ...closed.filter((one) => !early.includes(one)).map((target) => ({ target, after: [] })),
    ...removals.filter(({ target }) => !early.includes(target) && !closed.includes(target)),
    ...policies.map((target) => ({ target, after: [] })),
  ];
  const deleted = [...early, ...late.map(({ target }) => target)];
  const narrowed = selected.filter((manifest) => closesSomething(manifest, comparison.liveOf(manifest)));
  const applied = selected.map(refOf);
  const steps: Step[] = [
    ...selected
      .filter((one) => needsPull(comparison, one, early))
      .map((manifest): Step => ({ type: "pull", manifest })),
    ...early.filter((one) => !isTopWorkload(one)).map((target): Step => ({ type: "delete", target })),
    ...narrowed.map((manifest): Step => ({ type: "apply", manifest })),
    ...early.filter(isTopWorkload).map((target): Step => ({ type: "delete", target })),
    ...inApplyOrder(selected.filter((one) => !narrowed.includes(one))).map(
      (manifest): Step => ({ type: "apply", manifest }),
    ),
    ...late.map(({ target, after = [] }): Step => ({ type: "delete", target, after: [...applied, ...after] })),
  ];

  const hazards = [
    ...ownerHazards(comparison),
    ...dataHazards(comparison),
    ...writerHazards,
    ...blankHazards(comparison),
    ...restrictionHazards(comparison, deleted),
    ...inUseHazards(comparison, deleted),
  ];
  const kept = orphans
    .filter((one) => !deleted.includes(one))
    .map((one): KeptObject => {
      const object = refOf(one);
      const needed = removal.kept.find((other) => JSON.stringify(other.object) === JSON.stringify(object))?.reason;
      return { object, reason: whyNotPruned(comparison, one) ?? needed ?? "orphans are removed only on request" };
    });
  return {
    steps,
    hazards: hazards.filter((one, index) => hazards.findIndex(({ id }) => id === one.id) === index),
    problems: [],
    notes: [...notes, ...reusedVolumeNotes(comparison), ...sharedNameNotes(comparison)],
    kept,
    record: nextRecord(comparison, orphans, deleted),
  };
}

function compare(observed: Observed, bundle: Bundle, given: Bundle, { only, ...options }: PlanOptions): Comparison {
  // `only` knows the manifests as they were before their claims were renamed.
  const chosen = new Set(given.manifests.filter((one) => only?.(one) !== false).map((one) => one.given));
  const selected = bundle.manifests.filter((one) => chosen.has(one.given));
  const services = serviceChanges(observed, bundle);
  const live = new Map(observed.objects.map((one) => [targetKey(one), one]));
  const changes = services.filter(({ manifest }) => selected.includes(manifest));
  return { observed, bundle, options, selected, services, changes, liveOf: (one) => live.get(targetKey(one)) };
}

/** Whether applying it takes a port or a route away. */
function closesSomething(manifest: Manifest, live: LiveObject | undefined): boolean {
  if (live === undefined || !isKind(manifest, "Service", "Ingress")) return false;
  const open = ({ object }: LiveObject) => [...portsOf(object), ...routesOf(object)];
  return open(live).some((one) => !open(manifest).includes(one));
}

/** Policies come before the first workload or entrance. The rest keeps its order. */
function inApplyOrder(manifests: readonly Manifest[]): Manifest[] {
  const first = manifests.findIndex((one) => isTopWorkload(one) || isEntrance(one));
  const rest = first < 0 ? [] : manifests.slice(first);
  const isPolicy = (one: Manifest) => isKind(one, "NetworkPolicy");
  return [
    ...manifests.slice(0, manifests.length - rest.length),
    ...rest.filter(isPolicy),
    ...rest.filter((one) => !isPolicy(one)),
  ];
}

/** Whether a running version of the service would stop before its new image is pulled. */
function needsPull(
  { bundle, changes, liveOf }: Comparison,
  manifest: Manifest,
  stopped: readonly LiveObject[],
): boolean {
  if (bundle.project === undefined || !isTopWorkload(manifest)) return false;
  const live = liveOf(manifest);
  const replaced = stopped.filter((one) => isTopWorkload(one) && (live === undefined || one === live));
  const isRolling =
    isKind(manifest, "Deployment") &&
    [manifest, live].every((one) => fieldOf(one?.object, "spec", "strategy", "type") !== "Recreate");
  const running = [...replaced, ...(live === undefined || isRolling ? [] : [live])].filter(isActive);
  const images = running.flatMap(({ object }) => containersOf(object).map(({ image }) => image));
  return running.length > 0 && changes.some((one) => one.manifest === manifest && !images.includes(one.next.image));
}

/** DNS names are shared by all projects in a namespace. */
function sharedNameNotes({ observed, bundle, selected }: Comparison): string[] {
  if (bundle.project === undefined) return [];
  const namesOf = ({ name, object }: LiveObject) => [name, ...dnsAliasesOf({ metadata: object.metadata ?? {} })];
  const ours = new Set(selected.filter((one) => isKind(one, "Service")).flatMap(namesOf));
  return observed.objects
    .filter((one) => isKind(one, "Service") && projectOf(one) !== bundle.project)
    .flatMap((other) =>
      namesOf(other)
        .filter((name) => ours.has(name))
        .map(
          (name) =>
            `the name ${name} also resolves to the Service ${other.name}, which is not part of the project. Apply the project in a separate namespace`,
        ),
    );
}

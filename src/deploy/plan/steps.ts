/** Puts the steps of a deploy in order. See "The plan" in ../DESIGN.md. */
import { fieldOf } from "../../lib/record.ts";
import { type Manifest, refOf } from "../manifest.ts";
import { portsOf, routesOf } from "../record/exposure.ts";
import { containersOf, isActive, isKind, isTopWorkload } from "../record/workloads.ts";
import type { Comparison } from "./comparison.ts";
import { isEntrance, type Leftovers } from "./leftovers.ts";
import type { LiveObject, Step } from "./plan.ts";
import { belongsTo } from "./usage.ts";

export type Deletion = Extract<Step, { readonly type: "delete" }>;

/** `removals` are the deletions that `removalSteps` allows, and `inTheWay` hold data or a port that is needed. */
export function orderedSteps(
  comparison: Comparison,
  { superseded, closed, policies, orphans }: Leftovers,
  removals: readonly Deletion[],
  inTheWay: readonly LiveObject[],
): Step[] {
  const { bundle, selected, liveOf } = comparison;
  const pruned = removals.map(({ target }) => target).filter((one) => orphans.includes(one));
  // Compose removes orphans first. Other orphans outlast a failed deploy, unless they are in the way.
  const isLikeCompose = bundle.project !== undefined && bundle.owner?.type !== "source";
  const early = [
    ...new Set([
      ...[...closed, ...pruned].filter(isEntrance),
      ...superseded,
      ...inTheWay,
      ...(isLikeCompose ? pruned.filter(isTopWorkload) : []),
    ]),
  ];
  const late = [
    ...closed.map(deletion),
    ...removals.filter(({ target }) => !closed.includes(target)),
    ...policies.map(deletion),
  ].filter(({ target }) => !early.includes(target));
  const narrowed = selected.filter((manifest) => closesSomething(manifest, liveOf(manifest)));
  const pulled = selected.filter((manifest) => needsPull(comparison, manifest, early));
  return [
    ...pulled.map((manifest): Step => ({ type: "pull", manifest })),
    ...early.filter((one) => !isTopWorkload(one)).map(deletion),
    ...narrowed.map(application),
    ...early.filter(isTopWorkload).map(deletion),
    ...publishingLast(comparison, inApplyOrder(selected.filter((one) => !narrowed.includes(one)))),
    ...late.map((step) => ({ ...step, after: [...selected.map(refOf), ...(step.after ?? [])] })),
  ];
}

const deletion = (target: LiveObject): Deletion => ({ type: "delete", target });
const application = (manifest: Manifest): Step => ({ type: "apply", manifest });

const exposureOf = ({ object }: LiveObject) => [...portsOf(object), ...routesOf(object)];

/** A new port or route of a project follows the update of its service, because the old version may lack a login. */
function publishingLast({ bundle, liveOf }: Comparison, manifests: readonly Manifest[]): Step[] {
  if (bundle.project === undefined) return manifests.map(application);
  const updated = manifests.filter((one) => isTopWorkload(one) && liveOf(one) !== undefined);
  const steps = manifests.map((manifest) => {
    const live = liveOf(manifest);
    const opens = isEntrance(manifest) && exposureOf(manifest).some((one) => !live || !exposureOf(live).includes(one));
    return { manifest, publishes: opens ? updated.filter(({ object }) => belongsTo(manifest.object, object)) : [] };
  });
  const position = ({ manifest, publishes }: (typeof steps)[number]) =>
    Math.max(manifests.indexOf(manifest), ...publishes.map((one) => manifests.indexOf(one) + 0.5));
  return steps
    .toSorted((a, b) => position(a) - position(b))
    .map((step) => (step.publishes.length === 0 ? application(step.manifest) : { type: "apply", ...step }));
}

/** Whether applying it takes a port or a route away. */
function closesSomething(manifest: Manifest, live: LiveObject | undefined): boolean {
  if (live === undefined || !isKind(manifest, "Service", "Ingress")) return false;
  return exposureOf(live).some((one) => !exposureOf(manifest).includes(one));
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
  if (!isTopWorkload(manifest)) return false;
  if (bundle.project === undefined && !isKind(manifest, "Deployment", "StatefulSet")) return false;
  const live = liveOf(manifest);
  const replaced = stopped.filter((one) => isTopWorkload(one) && (live === undefined || one === live));
  const isRolling =
    isKind(manifest, "Deployment") &&
    [manifest, live].every((one) => fieldOf(one?.object, "spec", "strategy", "type") !== "Recreate");
  const running = [...replaced, ...(live === undefined || isRolling ? [] : [live])].filter(isActive);
  const images = running.flatMap(({ object }) => containersOf(object).map(({ image }) => image));
  return running.length > 0 && changes.some((one) => one.manifest === manifest && !images.includes(one.next.image));
}

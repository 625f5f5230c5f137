/** Puts the steps of a deploy in order. See "The plan" in ../DESIGN.md. */
import { fieldOf } from "../../../lib/record.ts";
import { type Manifest, refOf } from "../manifest.ts";
import { containersOf, isActive, isKind, isTopWorkload } from "../record/workloads.ts";
import type { Comparison } from "./comparison.ts";
import { closesSomething, opensSomething, withoutOpenings } from "./entrances.ts";
import { isEntrance, type Leftovers } from "./leftovers.ts";
import type { LiveObject, Step } from "./plan.ts";
import { backendNames, selects } from "./usage.ts";

export type Deletion = Extract<Step, { readonly type: "delete" }>;

/**
 * `removals` are the deletions that `removalSteps` allows. `blocking` are the objects that hold needed data or ports.
 */
export function orderedSteps(
  comparison: Comparison,
  { superseded, closed, policies, orphans }: Leftovers,
  removals: readonly Deletion[],
  blocking: readonly LiveObject[],
): Step[] {
  const { bundle, selected } = comparison;
  const pruned = removals.map(({ target }) => target).filter((one) => orphans.includes(one));
  // Like Compose, remove a project's orphans first. Other orphans are removed last, unless they block the deploy, so
  // that they survive a failed one.
  const isLikeCompose = bundle.project !== undefined && bundle.owner?.type !== "source";
  const early = [
    ...new Set([
      ...[...closed, ...pruned].filter(isEntrance),
      ...superseded,
      ...blocking,
      ...(isLikeCompose ? pruned.filter(isTopWorkload) : []),
    ]),
  ];
  const late = [
    ...closed.map(deletion),
    ...removals.filter(({ target }) => !closed.includes(target)),
    ...policies.map(deletion),
  ].filter(({ target }) => !early.includes(target));
  const closing = selected.flatMap((manifest) => closingStep(comparison, manifest) ?? []);
  const remaining = selected.filter((one) => !closing.some((step) => step.type === "apply" && step.manifest === one));
  const pulled = selected.filter((manifest) => needsPull(comparison, manifest, early));
  return [
    ...pulled.map((manifest): Step => ({ type: "pull", manifest })),
    ...early.filter((one) => !isTopWorkload(one)).map(deletion),
    ...closing,
    ...early.filter(isTopWorkload).map(deletion),
    ...publishingLast(comparison, inApplyOrder(remaining)),
    ...late.map((step) => ({ ...step, after: [...selected.map(refOf), ...(step.after ?? [])] })),
  ];
}

const deletion = (target: LiveObject): Deletion => ({ type: "delete", target });
const application = (manifest: Manifest): Step => ({ type: "apply", manifest });

/** The existing workloads of a project to which the manifest opens a port or a route. */
function publishedBy({ bundle, selected, liveOf }: Comparison, manifest: Manifest): Manifest[] {
  const { object } = manifest;
  if (bundle.project === undefined || !isEntrance(manifest) || !opensSomething(object, liveOf(manifest)?.object))
    return [];
  const backends = selected.filter((one) => isKind(one, "Service") && backendNames(object).includes(one.name));
  return selected
    .filter((one) => isTopWorkload(one) && liveOf(one) !== undefined)
    .filter((workload) => [manifest, ...backends].some((service) => selects(service.object, workload.object)));
}

/**
 * Opens a project's new ports and routes only after their services are updated, because an old version may lack a
 * login.
 */
function publishingLast(comparison: Comparison, manifests: readonly Manifest[]): Step[] {
  const steps = manifests.map((manifest) => ({ manifest, publishes: publishedBy(comparison, manifest) }));
  const position = ({ manifest, publishes }: (typeof steps)[number]) =>
    Math.max(manifests.indexOf(manifest), ...publishes.map((one) => manifests.indexOf(one) + 0.5));
  return steps
    .toSorted((a, b) => position(a) - position(b))
    .map((step) => (step.publishes.length === 0 ? application(step.manifest) : { type: "apply", ...step }));
}

/** Undefined unless applying the manifest takes a port or a route away. */
function closingStep(comparison: Comparison, manifest: Manifest): Step | undefined {
  const live = comparison.liveOf(manifest)?.object;
  if (live === undefined || !isKind(manifest, "Service", "Ingress") || !closesSomething(manifest.object, live))
    return undefined;
  if (publishedBy(comparison, manifest).length === 0) return application(manifest);
  return { type: "close", manifest: { ...manifest, object: withoutOpenings(manifest.object, live) } };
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

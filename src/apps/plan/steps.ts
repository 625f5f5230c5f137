/**
 * Puts the steps of a deploy in order. An "orphan" is an object that was removed from the files. See "The plan" in
 * ../DESIGN.md.
 */

import { builtImagePrefix } from "../builds/image_name.ts";
import { strategyTypeOf } from "../model/objects/fields.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { type Manifest, refOf } from "../model/objects/manifest.ts";
import { backendNames, selects } from "../model/objects/usage.ts";
import { containersOf, isActive, isKind, isServiceOf, isTopLevelWorkload } from "../model/objects/workloads.ts";
import type { Comparison } from "./facts/comparison.ts";
import {
  closesPortOrRoute,
  isExternallyExposed,
  onlyRenamesHost,
  opensPortOrRoute,
  reopensLocalPort,
  withoutNewPortsAndRoutes,
} from "./facts/external_exposure.ts";
import type { Leftovers } from "./facts/leftovers.ts";
import type { Step, Upgrade } from "./facts/plan.ts";
import { ingressesOpenedBy, withoutWiderAccess } from "./facts/wider_access.ts";

export type Deletion = Extract<Step, { readonly type: "delete" }>;

/**
 * Returns all steps of the deploy in execution order. `removals` lists the deletions that are safe to perform.
 * `blocking` lists the existing objects whose data or ports the new workloads need.
 */
export function orderedSteps(
  comparison: Comparison,
  { superseded, obsoleteServicesAndIngresses, obsoletePolicies, orphans }: Leftovers,
  removals: readonly Deletion[],
  blocking: readonly LiveObject[],
): Step[] {
  const { bundle, manifestsToApply } = comparison;
  const pruned = removals.map(({ target }) => target).filter((one) => orphans.includes(one));
  // For a Compose project that a user deploys, delete orphaned workloads first, as Docker Compose does. For manifests
  // and Git sources, delete them last, so that they keep running if the deploy fails. Objects that block the deploy are
  // always deleted first.
  const isLikeCompose = bundle.project !== undefined && bundle.owner?.type !== "source";
  const earlyDeletions = [
    ...new Set([
      ...[...obsoleteServicesAndIngresses, ...pruned].filter(isExternallyExposed),
      ...superseded,
      ...blocking,
      ...(isLikeCompose ? pruned.filter(isTopLevelWorkload) : []),
    ]),
  ];
  const lateDeletions = [
    ...obsoleteServicesAndIngresses.map(deleteStep),
    ...removals.filter(({ target }) => !obsoleteServicesAndIngresses.includes(target)),
    ...obsoletePolicies.map(deleteStep),
  ].filter(({ target }) => !earlyDeletions.includes(target));
  const closingSteps = manifestsToApply.flatMap((manifest) => closingStep(comparison, manifest) ?? []);
  const remaining = manifestsToApply.filter(
    (one) => !closingSteps.some((step) => step.type === "apply" && step.manifest === one),
  );
  const manifestsToPull = manifestsToApply.filter((manifest) => needsPull(comparison, manifest, earlyDeletions));
  return [
    ...manifestsToPull.map((manifest): Step => ({ type: "pull", manifest })),
    ...earlyDeletions.filter((one) => !isTopLevelWorkload(one)).map(deleteStep),
    ...closingSteps,
    ...earlyDeletions.filter(isTopLevelWorkload).map(deleteStep),
    ...stepsWithWorkloadsBeforeExposure(comparison, withNetworkPoliciesFirst(remaining)),
    ...lateDeletions.map((step) => ({ ...step, after: [...manifestsToApply.map(refOf), ...(step.after ?? [])] })),
  ];
}

/** An upgrade is judged with the current release, so it precedes the other workloads. It creates its own claim. */
export function withUpgradesFirst(steps: readonly Step[], upgrades: readonly Upgrade[]): Step[] {
  const applies = steps.filter((step) => step.type === "apply");
  const stepFor = (kind: string, name: string | undefined) =>
    applies.filter(({ manifest }) => isKind(manifest, kind) && manifest.name === name);
  const moved: Step[] = upgrades.flatMap(({ workload, newClaim }) => [
    ...stepFor("Deployment", workload),
    ...stepFor("PersistentVolumeClaim", newClaim),
  ]);
  const first = applies.find(({ manifest }) => isTopLevelWorkload(manifest));
  return steps.flatMap((step) => [...(step === first ? moved : []), ...(moved.includes(step) ? [] : [step])]);
}

const deleteStep = (target: LiveObject): Deletion => ({ type: "delete", target });
const applyStep = (manifest: Manifest): Step => ({ type: "apply", manifest });

/** Returns the project's existing workloads that the manifest would expose to other visitors. */
function workloadsExposedBy(comparison: Comparison, manifest: Manifest): Manifest[] {
  const { bundle, manifestsToApply, liveOf } = comparison;
  if (bundle.project === undefined) return [];
  const { object } = manifest;
  const live = liveOf(manifest)?.object;
  const opens = opensPortOrRoute(object, live) || reopensLocalPort(manifest, live);
  const opened = opens && isExternallyExposed(manifest) ? [object] : ingressesOpenedBy(comparison, manifest);
  if (opened.length === 0) return [];
  const names = opened.flatMap((one) => backendNames(one));
  const backends = manifestsToApply.filter((one) => isKind(one, "Service") && names.includes(one.name));
  return manifestsToApply
    .filter((one) => isTopLevelWorkload(one) && liveOf(one) !== undefined)
    .filter((workload) => [manifest, ...backends].some((service) => selects(service.object, workload.object)));
}

/**
 * Returns the apply steps, reordered so that a new port or route opens only after the workloads behind it are updated.
 * If it opened earlier, it could expose an old version of the app that has no authentication. A new password
 * or a wider allow-list waits too, so that a deploy that fails before then admits the same visitors as before.
 */
function stepsWithWorkloadsBeforeExposure(comparison: Comparison, manifests: readonly Manifest[]): Step[] {
  const steps = manifests.map((manifest) => ({ manifest, exposedWorkloads: workloadsExposedBy(comparison, manifest) }));
  // Adding 0.5 sorts a Service or Ingress directly after the last workload that it exposes.
  const position = ({ manifest, exposedWorkloads }: (typeof steps)[number]) =>
    Math.max(manifests.indexOf(manifest), ...exposedWorkloads.map((one) => manifests.indexOf(one) + 0.5));
  return steps
    .toSorted((a, b) => position(a) - position(b))
    .map((step) => (step.exposedWorkloads.length === 0 ? applyStep(step.manifest) : { type: "apply", ...step }));
}

/** Returns the step that closes the ports or routes that the manifest removes, or undefined if it removes none. */
function closingStep(comparison: Comparison, manifest: Manifest): Step | undefined {
  const live = comparison.liveOf(manifest)?.object;
  if (live === undefined || !isKind(manifest, "Service", "Ingress") || !closesPortOrRoute(manifest.object, live))
    return undefined;
  if (workloadsExposedBy(comparison, manifest).length === 0) return applyStep(manifest);
  // If only the hostname changes, keep serving the old hostname until the new Ingress is applied. This is safe, because
  // both hostnames expose the same routes.
  if (onlyRenamesHost(manifest.object, live, comparison.bundle.domain)) return undefined;
  const object = withoutWiderAccess(withoutNewPortsAndRoutes(manifest.object, live), live);
  return { type: "close", manifest: { ...manifest, object } };
}

/**
 * Moves NetworkPolicies before the first workload, Ingress or externally reachable Service. All other manifests keep
 * their order.
 */
function withNetworkPoliciesFirst(manifests: readonly Manifest[]): Manifest[] {
  const first = manifests.findIndex((one) => isTopLevelWorkload(one) || isExternallyExposed(one));
  const rest = first < 0 ? [] : manifests.slice(first);
  const isPolicy = (one: Manifest) => isKind(one, "NetworkPolicy");
  return [
    ...manifests.slice(0, manifests.length - rest.length),
    ...rest.filter(isPolicy),
    ...rest.filter((one) => !isPolicy(one)),
  ];
}

/**
 * Whether to pull the workload's new image before anything changes. That protects a running version that stops before
 * the new pod starts. In a Compose project, it also keeps a mistyped image from failing a deploy halfway.
 */
function needsPull(
  { bundle, observed, changes, liveOf }: Comparison,
  manifest: Manifest,
  earlyDeletions: readonly LiveObject[],
): boolean {
  if (!isTopLevelWorkload(manifest)) return false;
  if (bundle.project === undefined && !isKind(manifest, "Deployment", "StatefulSet")) return false;
  const live = liveOf(manifest);
  const replaced = earlyDeletions.filter((one) => isTopLevelWorkload(one) && (live === undefined || one === live));
  const isRolling =
    isKind(manifest, "Deployment") && [manifest, live].every((one) => strategyTypeOf(one?.object) !== "Recreate");
  const running = [...replaced, ...(live === undefined || isRolling ? [] : [live])].filter(isActive);
  const images = (running.length > 0 ? running : [live]).flatMap((one) =>
    containersOf(one?.object ?? {}).map(({ image }) => image),
  );
  const newImages = changes
    .flatMap((one) => (one.manifest === manifest ? one.next.image : []))
    .filter((image) => !images.includes(image));
  if (running.length > 0) return newImages.length > 0;
  const hasOtherServices = observed.objects.some(
    (one) => one !== live && isServiceOf(bundle.project, one) && isActive(one),
  );
  return hasOtherServices && isActive(manifest) && newImages.some((image) => !image.startsWith(builtImagePrefix));
}

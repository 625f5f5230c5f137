/**
 * Detects a deploy that would remove a NetworkPolicy, an IP allow-list or Ingress authentication from a service that
 * stays reachable.
 */
import { fieldOf, isRecord, listAt } from "../../../../lib/record.ts";
import { keyOf, type Manifest } from "../../manifest.ts";
import { lastApplied } from "../../patch/last_applied.ts";
import {
  accessRestrictionTypes,
  allowsAllAddresses,
  allowsAllTraffic,
  type Direction,
  externalPortsOf,
  isolatesDirection,
  routesOf,
} from "../../record/exposure.ts";
import { isKind, isTopLevelWorkload, targetKey } from "../../record/workloads.ts";
import { type Comparison, hazard } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";
import type { LiveObject } from "../plan.ts";
import { podTemplateOf, selects } from "../usage.ts";

/**
 * Returns a hazard (a risky change that the user must confirm) for each removed restriction. `deleted` lists the
 * objects that the deploy deletes.
 */
export function restrictionHazards(comparison: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  return [...ingressHazards(comparison), ...serviceHazards(comparison), ...networkPolicyHazards(comparison, deleted)];
}

/** Returns the live objects of the given kind that are in the new files or were part of the previous deploy. */
function objectsOfThisDeploy({ observed, bundle }: Comparison, kind: string): LiveObject[] {
  const keys = new Set([...bundle.manifests.map(targetKey), ...(observed.record?.objects ?? []).map(keyOf)]);
  return observed.objects.filter((one) => isKind(one, kind) && keys.has(targetKey(one)));
}

/** Returns the annotations that the object will have after the apply. An apply preserves manually added annotations. */
function annotationsAfter(manifest: Manifest, live: LiveObject | undefined): Record<string, string> {
  const applied = fieldOf(live && lastApplied(live.object), "metadata", "annotations");
  const manualAnnotations = Object.entries(live?.object.metadata?.annotations ?? {}).filter(
    ([key]) => !(isRecord(applied) && key in applied),
  );
  return { ...Object.fromEntries(manualAnnotations), ...manifest.object.metadata?.annotations };
}

function ingressHazards(comparison: Comparison): Hazard[] {
  const ingresses = comparison.manifestsToApply.filter((one) => isKind(one, "Ingress"));
  return objectsOfThisDeploy(comparison, "Ingress").flatMap((old) =>
    ingresses.flatMap((manifest) => {
      const live = comparison.liveOf(manifest);
      const restrictionsAfter = accessRestrictionTypes(annotationsAfter(manifest, live));
      const removedRestrictions = accessRestrictionTypes(old.object.metadata?.annotations).filter(
        (rule) => !restrictionsAfter.includes(rule),
      );
      // Find a route that would lose the restrictions. If the manifest updates the old Ingress, any of its routes
      // counts. Otherwise, only a route that the manifest takes over from the old Ingress counts.
      const route = routesOf(manifest.object).find(
        (one) => live === old || (routesOf(old.object).includes(one) && !routesOf(live?.object ?? {}).includes(one)),
      );
      if (removedRestrictions.length === 0 || route === undefined) return [];
      const message = `${route} would stay reachable without the restriction of the Ingress ${old.name} (${removedRestrictions.join(", ")})`;
      return [
        hazard(
          "restriction",
          ["ingress", manifest.name],
          message,
          `Add those annotations to the Ingress ${manifest.name}`,
        ),
      ];
    }),
  );
}

function serviceHazards({ manifestsToApply, liveOf }: Comparison): Hazard[] {
  const restrictsSourceRanges = (object: unknown) => {
    const ranges = listAt(object, "spec", "loadBalancerSourceRanges").join();
    return ranges !== "" && !allowsAllAddresses(ranges);
  };
  return manifestsToApply
    .filter(
      (one) => isKind(one, "Service") && externalPortsOf(one.object).length > 0 && !restrictsSourceRanges(one.object),
    )
    .filter((one) => restrictsSourceRanges(lastApplied(liveOf(one)?.object ?? {})))
    .map(({ name }) =>
      hazard(
        "restriction",
        ["service", name],
        `the Service ${name} admits only some addresses, and would admit all`,
        "Keep its loadBalancerSourceRanges",
      ),
    );
}

function networkPolicyHazards(comparison: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  const { observed, manifestsToApply, changes, bundle } = comparison;
  const appliedOrDeletedKeys = new Set([...manifestsToApply, ...deleted].map(targetKey));
  const untouched = observed.objects.filter((one) => !appliedOrDeletedKeys.has(targetKey(one)));
  const policiesIn = (objects: readonly LiveObject[]) => objects.filter((one) => isKind(one, "NetworkPolicy"));
  const [before, after] = [policiesIn(observed.objects), policiesIn([...manifestsToApply, ...untouched])];
  const findRestrictingPolicy = (policies: readonly LiveObject[], workload: LiveObject, direction: Direction) => {
    const selecting = policies.filter(
      ({ object }) => selects(object, workload.object) && isolatesDirection(object, direction),
    );
    return selecting.some(({ object }) => allowsAllTraffic(object, direction)) ? undefined : selecting[0];
  };
  const workloads = observed.objects.filter(isTopLevelWorkload);
  const oldAndNewWorkloads = [
    ...untouched.filter(isTopLevelWorkload).map((one) => [one, one] as const),
    ...changes.flatMap(({ manifest, before: service }) => {
      const old = workloads.find(
        ({ name, namespace }) => name === service?.workload && namespace === service.namespace,
      );
      return old === undefined ? [] : [[old, manifest] as const];
    }),
  ];
  // If a Compose service joins another network or moves into another service's pod, it is expected to lose its egress
  // restriction, so no hazard is reported. Both changes are detected by the new label that they add to the pod
  // template.
  const joinsNetwork = (old: LiveObject, next: LiveObject) =>
    bundle.project !== undefined &&
    Object.keys(podTemplateOf(next.object)?.labels ?? {}).some(
      (key) => podTemplateOf(old.object)?.labels[key] === undefined,
    );
  return oldAndNewWorkloads.flatMap(([old, next]) =>
    (["Ingress", "Egress"] as const).flatMap((direction) => {
      const policy = findRestrictingPolicy(before, old, direction);
      if (
        policy === undefined ||
        findRestrictingPolicy(after, next, direction) ||
        (direction === "Egress" && joinsNetwork(old, next))
      )
        return [];
      const traffic = direction === "Ingress" ? "connections to" : "connections from";
      const message = `the NetworkPolicy ${policy.name} limits ${traffic} ${old.name}, and afterwards no policy would`;
      const remedy =
        bundle.project === undefined
          ? "Keep a policy that selects its pods"
          : "Keep the service's networks as they are";
      return [hazard("restriction", ["network", next.name], message, remedy)];
    }),
  );
}

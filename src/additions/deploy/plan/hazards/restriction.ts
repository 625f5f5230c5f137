/**
 * Detects a deploy that would remove a NetworkPolicy, an IP allow-list or Ingress authentication from a service that
 * stays reachable.
 */
import type { AnyObject } from "../../../../client/rest/object.ts";
import { fieldOf, listAt } from "../../../../lib/record.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { wherryCommand } from "../../../diagnosis/command_text.ts";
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
import { isKind, isTopLevelWorkload, projectOf, targetKey } from "../../record/workloads.ts";
import { type Comparison, hazard } from "../comparison.ts";
import { opensPortOrRoute } from "../external_exposure.ts";
import type { Hazard } from "../hazard.ts";
import type { LiveObject } from "../plan.ts";
import { closedRoutes, containsRoute, manualAnnotationsOf, restrictedRoutesToKeep } from "../restricted_routes.ts";
import { podTemplateOf, selects } from "../usage.ts";

/**
 * Returns a hazard (a risky change that the user must confirm) for each removed restriction. `deleted` lists the
 * objects that the deploy deletes.
 */
export function restrictionHazards(comparison: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  return [
    ...ingressHazards(comparison),
    ...returningRouteHazards(comparison),
    ...bypassHazards(comparison),
    ...serviceHazards(comparison),
    ...networkPolicyHazards(comparison, deleted),
  ];
}

/** Returns the live objects of the given kind that are in the new files or were part of the previous deploy. */
function objectsOfThisDeploy({ observed, bundle }: Comparison, kind: string): LiveObject[] {
  const keys = new Set([...bundle.manifests.map(targetKey), ...(observed.record?.objects ?? []).map(keyOf)]);
  return observed.objects.filter((one) => isKind(one, kind) && keys.has(targetKey(one)));
}

/** Returns the annotations that the object will have after the apply. An apply preserves manually added annotations. */
function annotationsAfter(manifest: Manifest, live: LiveObject | undefined): Record<string, string> {
  return {
    ...manualAnnotationsOf(live?.object),
    ...manifest.addedAnnotations,
    ...manifest.object.metadata?.annotations,
  };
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
      const isFromSettings =
        comparison.bundle.project !== undefined && accessRestrictionTypes(manualAnnotationsOf(old.object)).length === 0;
      const remedy = isFromSettings
        ? "To stay protected, keep the domain's password and allow-list"
        : `Add those annotations to the Ingress ${manifest.name}`;
      return [hazard("restriction", ["ingress", manifest.name], message, remedy)];
    }),
  );
}

/** Reports an Ingress from `expose` or the console that leads to a project past its new password or allow-list. */
function bypassHazards({ observed, bundle, manifestsToApply, liveOf }: Comparison): Hazard[] {
  const { project, namespace } = bundle;
  if (project === undefined) return [];
  const typesOf = (object: AnyObject | undefined) => accessRestrictionTypes(object?.metadata?.annotations);
  const newTypes = manifestsToApply.flatMap((one) => {
    const live = liveOf(one)?.object;
    const types = isKind(one, "Ingress") ? typesOf(one.object) : [];
    return types.filter((type) => !typesOf(live).includes(type) || opensPortOrRoute(one.object, live));
  });
  const nearby = observed.objects.filter((one) => one.namespace === namespace);
  const services: unknown[] = nearby.flatMap((one) =>
    isKind(one, "Service") && fieldOf(one.object, "spec", "selector", composeProjectLabel) === project ? one.name : [],
  );
  return nearby.flatMap((one) => {
    if (!isKind(one, "Ingress") || projectOf(one) === project) return [];
    const missing = [...new Set(newTypes)].filter((type) => !typesOf(one.object).includes(type));
    const rule = listAt(one.object, "spec", "rules").find((each) =>
      listAt(each, "http", "paths").some((path) => services.includes(fieldOf(path, "backend", "service", "name"))),
    );
    if (missing.length === 0 || rule === undefined) return [];
    const host = fieldOf(rule, "host") ?? "*";
    const message = `${host} was added outside the app's settings, and would stay reachable without their restriction (${missing.join(", ")})`;
    const remedy = `To protect it, run "${wherryCommand(["delete", "ingress", one.name], namespace)}", and add it with --host +${host}`;
    return [hazard("restriction", ["bypass", one.name], message, remedy)];
  });
}

/** Reports a new route that serves what an earlier, restricted one did. A Gateway route cannot have a restriction. */
function returningRouteHazards({ observed, bundle, manifestsToApply, liveOf }: Comparison): Hazard[] {
  return manifestsToApply
    .filter((one) => isKind(one, "Ingress") || /^(HTTP|GRPC)Route$/.test(one.kind.kind))
    .flatMap((manifest) => {
      const isIngress = isKind(manifest, "Ingress");
      const routesIn = (object: AnyObject = {}) =>
        isIngress ? routesOf(object) : listAt(object, "spec", "hostnames").map((host) => `${host}/`);
      const live = liveOf(manifest);
      const added = routesIn(manifest.object).filter((route) => !routesIn(live?.object).includes(route));
      const typesAfter = isIngress ? accessRestrictionTypes(annotationsAfter(manifest, live)) : [];
      const lost = (isIngress ? closedRoutes(observed) : restrictedRoutesToKeep(observed, bundle)).find(
        ({ route, types }) =>
          added.some((one) => containsRoute(route, one) || containsRoute(one, route)) &&
          types.some((type) => !typesAfter.includes(type)),
      );
      if (lost === undefined) return [];
      const message = `${lost.route} would be reachable without the restriction that it had in the Ingress ${lost.ingress} (${lost.types.join(", ")})`;
      const remedy = `To keep the restriction, serve that route as before, from the Ingress ${lost.ingress}`;
      return [hazard("restriction", [manifest.kind.kind.toLowerCase(), manifest.name], message, remedy)];
    });
}

/**
 * Reports a working route that an unsupported but harmless option would close. If the option may restrict access, the
 * route closes without a question, because it must not stay public.
 */
export function blockedRouteHazards({ bundle }: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  return bundle.services.flatMap(({ name, blockedRouteReason }) => {
    const ingress = deleted.find((one) => isKind(one, "Ingress") && one.name.startsWith(`${name}-routes`));
    if (blockedRouteReason === undefined || ingress === undefined) return [];
    const message = `${routesOf(ingress.object).join(", ")} would no longer be served, because ${blockedRouteReason}`;
    return [hazard("in-use", ["route", name], message, `Remove it from the labels of ${name}`)];
  });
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

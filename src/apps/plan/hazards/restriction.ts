/**
 * Detects a deploy that would remove a NetworkPolicy, an IP allow-list or Ingress authentication from a service that
 * stays reachable.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { accessRestrictionTypes, allowsAllAddresses } from "../../../wherry_api/networking/access_restrictions.ts";
import { everyDomain } from "../../compose/syntax/domain_text.ts";
import {
  allowsAllTraffic,
  backendRoutesOf,
  type Direction,
  externalPortsOf,
  isClosedByLabels,
  isolatesDirection,
  openRoutesOf,
  routesOf,
} from "../../model/objects/exposure.ts";
import { ingressRulesOf, rulePathsOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, type Manifest } from "../../model/objects/manifest.ts";
import { podTemplateOf, selects } from "../../model/objects/usage.ts";
import { isKind, isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import { opensPortOrRoute } from "../facts/external_exposure.ts";
import {
  closedRoutes,
  containsRoute,
  manualAnnotationsOf,
  restrictedRoutesToKeep,
} from "../facts/restricted_routes.ts";

/**
 * Returns a hazard (a risky change that the user must confirm) for each removed restriction. `deleted` lists the
 * objects that the deploy deletes.
 */
export function restrictionHazards(comparison: Comparison, deleted: readonly LiveObject[]): Hazard[] {
  const all = [
    ...ingressHazards(comparison),
    ...returningRouteHazards(comparison),
    ...bypassHazards(comparison),
    ...serviceHazards(comparison),
    ...networkPolicyHazards(comparison, deleted),
  ];
  // An ID confirms every hazard that has it, so its message must name them all.
  return all.map((one) => {
    const messages = all.filter(({ id }) => id === one.id).map(({ message }) => message);
    return { ...one, message: unique(messages).join(", and ") };
  });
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

/** A route that stays reachable, and loses one type of restriction. */
interface Loss {
  readonly route: string;
  readonly type: string;
  /** The Ingress that serves the route afterwards. */
  readonly ingress: string;
  readonly isFromSettings: boolean;
  /** True if the command names this restriction for removal. */
  readonly isRequested: boolean;
  /** True if the route is new, and it is its backend that loses the restriction. */
  readonly isNew?: boolean;
}

const settingsByType: Readonly<Record<string, "passwords" | "allowFrom">> = {
  login: "passwords",
  "allow-list": "allowFrom",
};

function isRemovedByFlag({ options }: Comparison, type: string, route: string): boolean {
  const setting = settingsByType[type];
  const entries = setting && options.settingsChange?.[setting];
  return entries === null || [everyDomain, route.replace(/\/.*/, "")].some((host) => entries?.[host] === null);
}

function lostRestrictions(comparison: Comparison): Loss[] {
  const isProject = comparison.bundle.project !== undefined;
  // A domain that only redirects serves nothing that a restriction would protect.
  const onlyRedirects = ({ object }: LiveObject) =>
    isProject && object.metadata?.annotations?.["nginx.ingress.kubernetes.io/permanent-redirect"] !== undefined;
  const ingresses = comparison.manifestsToApply.filter(
    (one) => isKind(one, "Ingress") && !onlyRedirects(one) && !isClosedByLabels(one.object),
  );
  const oldIngresses = objectsOfThisDeploy(comparison, "Ingress");
  const onOldRoutes = oldIngresses.flatMap((old) =>
    ingresses.flatMap((manifest) => {
      const live = comparison.liveOf(manifest);
      const typesAfter = accessRestrictionTypes(annotationsAfter(manifest, live));
      const types = accessRestrictionTypes(old.object.metadata?.annotations).filter((one) => !typesAfter.includes(one));
      const manualTypes = accessRestrictionTypes(manualAnnotationsOf(old.object));
      // If the manifest updates the old Ingress, all its routes count. Otherwise, only those that it takes over do.
      const routes = routesOf(manifest.object).filter(
        (one) => live === old || (routesOf(old.object).includes(one) && !routesOf(live?.object ?? {}).includes(one)),
      );
      return routes.flatMap((route) =>
        types.map((type): Loss => {
          const isFromSettings = isProject && !manualTypes.includes(type);
          const isRequested = isFromSettings && isRemovedByFlag(comparison, type, route);
          return { route, type, ingress: manifest.name, isFromSettings, isRequested };
        }),
      );
    }),
  );
  if (!isProject) return onOldRoutes;
  const served = oldIngresses.filter((one) => !onlyRedirects(one));
  return [
    ...onOldRoutes,
    ...ingresses.flatMap((one) => openedBackends(comparison, one, served)),
    ...lostSinceRemoval(comparison, ingresses),
  ];
}

/** After a removal, each restriction must come back on its route, or on some route if the domains have changed. */
function lostSinceRemoval(comparison: Comparison, ingresses: readonly Manifest[]): Loss[] {
  const typesOf = (one: Manifest) => accessRestrictionTypes(annotationsAfter(one, comparison.liveOf(one)));
  const remainingTypes = comparison.bundle.manifests.filter((one) => isKind(one, "Ingress")).flatMap(typesOf);
  const added = ingresses.flatMap((one) =>
    comparison.liveOf(one)
      ? []
      : routesOf(one.object).map((route) => ({ route, types: typesOf(one), ingress: one.name })),
  );
  const removed = closedRoutes(comparison.observed).filter(({ isOfRemoval }) => isOfRemoval);
  return removed.flatMap((old) =>
    old.types.flatMap((type) => {
      const isFromSettings = !accessRestrictionTypes(old.annotations).includes(type);
      const isRequested = isFromSettings && isRemovedByFlag(comparison, type, old.route);
      const same = added.filter(({ route }) => route === old.route);
      return (same.length > 0 || remainingTypes.includes(type) ? same : added)
        .filter(({ types }) => !types.includes(type))
        .map(({ route, ingress }) => ({ route, type, ingress, isFromSettings, isRequested }));
    }),
  );
}

/** Matches the Ingress of a domain that has settings of its own (see read/domain_ingresses.ts). */
const ownIngressName = /-[0-9a-f]{8}$/;

/** Finds the new, open routes to a service's port that had only protected ones, if the app's settings protected it. */
function openedBackends(comparison: Comparison, manifest: Manifest, served: readonly LiveObject[]): Loss[] {
  const { liveOf } = comparison;
  if (accessRestrictionTypes(annotationsAfter(manifest, liveOf(manifest))).length > 0) return [];
  const oldRoutes = served.flatMap(({ name, object }) =>
    backendRoutesOf(object).map((one) => ({
      ...one,
      name,
      types: accessRestrictionTypes(object.metadata?.annotations),
    })),
  );
  return backendRoutesOf(manifest.object).flatMap(({ route, backend }) => {
    const before = oldRoutes.filter((old) => old.backend === backend);
    if (before.some((old) => old.route === route || old.types.length === 0)) return [];
    return before.flatMap((old) =>
      old.types.flatMap((type): Loss[] => {
        const isRequested = isRemovedByFlag(comparison, type, old.route);
        if (!isRequested && !(settingsByType[type] && ownIngressName.test(old.name))) return [];
        return [{ route, type, ingress: manifest.name, isFromSettings: true, isRequested, isNew: true }];
      }),
    );
  });
}

const unique = (texts: readonly string[]) => [...new Set(texts)];

function describeLosses(losses: readonly Loss[], verb: string): string {
  const routesAndTypes = [...Map.groupBy(losses, ({ route }) => route.replace(/\/$/, ""))].map(([route, own]) => {
    const types = own.map(({ type, isFromSettings }) => (isFromSettings && type === "login" ? "password" : type));
    return { route, types: unique(types).join(" and ") };
  });
  return [...Map.groupBy(routesAndTypes, ({ types }) => types)]
    .map(([types, same]) => `${same.map(({ route }) => route).join(", ")} ${verb} without the ${types}`)
    .join(", and ");
}

/** Says what is open after a removal that the command has asked for. Such a removal needs no confirmation. */
export function removedRestrictionNotes(comparison: Comparison): Note[] {
  const requested = lostRestrictions(comparison).filter(({ isRequested }) => isRequested);
  return requested.length === 0 ? [] : [noteOf`RestrictionRemoved: ${describeLosses(requested, "will be reachable")}`];
}

/** One answer covers all routes. Those of one Ingress can also be confirmed by its own ID. */
function ingressHazards(comparison: Comparison): Hazard[] {
  const lost = lostRestrictions(comparison).filter(({ isRequested }) => !isRequested);
  const groups = Map.groupBy(lost, (one) =>
    comparison.options.allow?.includes(lossHazard([one]).id) ? one.ingress : undefined,
  );
  return [...groups.values()].map(lossHazard);
}

function lossHazard(losses: readonly Loss[]): Hazard {
  const names = unique(losses.map(({ ingress }) => ingress)).sort();
  const id = ["ingress", names.join("+")];
  if (losses.every(({ isNew }) => isNew)) {
    const flags = losses.map(({ route, type }) => {
      const host = route.replace(/\/.*/, "");
      return type === "login" ? `--password ${host}=USER:PASSWORD` : `--allow-from ${host}=ADDRESS`;
    });
    const message = `${describeLosses(losses, "would be reachable")} that the same service has now`;
    return hazard("restriction", id, message, `To stay protected, add ${unique(flags).join(" ")}`);
  }
  const remedy = losses.every(({ isFromSettings }) => isFromSettings)
    ? "To stay protected, keep each domain's password and allow-list"
    : `Add those annotations to the Ingress ${names.join(", ")}`;
  return hazard("restriction", id, describeLosses(losses, "would be reachable"), remedy);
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
    const rule = ingressRulesOf(one.object).find((each) =>
      rulePathsOf(each).some((path) => services.includes(path.backend?.service?.name)),
    );
    if (missing.length === 0 || rule === undefined) return [];
    const host = rule.host ?? "*";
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
        isIngress ? openRoutesOf(object) : listAt(object, "spec", "hostnames").map((host) => `${host}/`);
      const live = liveOf(manifest);
      const added = routesIn(manifest.object).filter((route) => !routesIn(live?.object).includes(route));
      const typesAfter = isIngress ? accessRestrictionTypes(annotationsAfter(manifest, live)) : [];
      const lost = (isIngress ? closedRoutes(observed) : restrictedRoutesToKeep(observed, bundle)).filter(
        ({ route, types, isOfRemoval }) =>
          !isOfRemoval &&
          added.some((one) => containsRoute(route, one) || containsRoute(one, route)) &&
          types.some((type) => !typesAfter.includes(type)),
      );
      return lost.map(({ route, ingress, types }) => {
        const message = `${route} would be reachable without the restriction that it had in the Ingress ${ingress} (${types.join(", ")})`;
        const remedy = `To keep the restriction, serve that route as before, from the Ingress ${ingress}`;
        return hazard("restriction", [manifest.kind.kind.toLowerCase(), manifest.name], message, remedy);
      });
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
  const before = policiesIn(observed.objects);
  const after = policiesIn([...manifestsToApply, ...untouched]);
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

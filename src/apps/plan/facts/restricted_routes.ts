/**
 * Makes a restriction outlive its Ingress. The record keeps the restrictions of the routes that a deploy or a removal
 * drops, and the Ingress that serves such a route again gets the annotations that were added by hand.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import type { Bundle } from "../../model/bundle.ts";
import { openRoutesOf, routesOf } from "../../model/objects/exposure.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, type Manifest } from "../../model/objects/manifest.ts";
import { findByKindAndName, isKind, targetKey } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import type { RestrictedRoute } from "../../model/record/record.ts";
import type { ClusterSnapshot } from "./plan.ts";

/** Limits what a record can add to an Ingress, because the namespace's editors can write the record. */
const proxyOptions = (annotations: Readonly<Record<string, string>>) =>
  Object.fromEntries(
    Object.entries(annotations).filter(([key]) => /(ingress\.kubernetes\.io|haproxy[\w.-]*)\//.test(key)),
  );

/** The annotations that no apply has set, and that an apply therefore keeps. */
export function manualAnnotationsOf(live: AnyObject | undefined): Record<string, string> {
  const applied = fieldOf(live && lastApplied(live), "metadata", "annotations");
  return Object.fromEntries(
    Object.entries(live?.metadata?.annotations ?? {}).filter(([key]) => !(isRecord(applied) && key in applied)),
  );
}

/** Whether every request for the route `inner` also matches `outer`. */
export const containsRoute = (outer: string, inner: string): boolean =>
  `${inner}/`.startsWith(outer.replace(/\/?$/, "/"));

/** Returns the recorded routes that no Ingress serves. Once one does, its own annotations count. */
export function closedRoutes({ record, objects }: ClusterSnapshot): RestrictedRoute[] {
  const served = objects.flatMap(({ object }) => openRoutesOf(object));
  return (record?.restrictedRoutes ?? []).filter(({ route }) => !served.includes(route));
}

/** Returns the restricted routes that are closed, or that the bundle takes from their Ingress. */
export function restrictedRoutesToKeep(observed: ClusterSnapshot, { manifests }: Bundle): RestrictedRoute[] {
  return [
    ...leavingRoutes(observed, manifests),
    ...closedRoutes(observed).map(({ isOfRemoval: _, ...route }) => route),
  ];
}

/** As `restrictedRoutesToKeep`, for a removal that leaves only `remaining`. */
export const restrictedRoutesAfterRemoval = (observed: ClusterSnapshot, remaining: readonly LiveObject[]) => [
  ...leavingRoutes(observed, remaining).map((route) => ({ ...route, isOfRemoval: true })),
  ...closedRoutes(observed),
];

function leavingRoutes(observed: ClusterSnapshot, manifests: readonly LiveObject[]): RestrictedRoute[] {
  const recorded = new Set(observed.record?.objects.map(keyOf));
  return observed.objects
    .filter((one) => isKind(one, "Ingress") && recorded.has(targetKey(one)))
    .flatMap(({ name, namespace, object }) => {
      const types = accessRestrictionTypes(object.metadata?.annotations);
      const staying = openRoutesOf(findByKindAndName(manifests, "Ingress", namespace, name)?.object ?? {});
      const annotations = proxyOptions(manualAnnotationsOf(object));
      return openRoutesOf(object)
        .filter((route) => types.length > 0 && !staying.includes(route))
        .map((route) => ({ route, ingress: name, types, annotations }));
    });
}

/**
 * Gives a new Ingress the annotations of the restricted routes that it serves. They apply to all its routes, so this is
 * done only if it has the name of the earlier Ingress, or no other routes. Anything else is left to the hazards.
 */
export function withKeptRestrictions(observed: ClusterSnapshot, bundle: Bundle): { bundle: Bundle; notes: Note[] } {
  const restricted = restrictedRoutesToKeep(observed, bundle);
  const notes: Note[] = [];
  const manifests = bundle.manifests.map((manifest): Manifest => {
    const { name, namespace, object } = manifest;
    const routes = routesOf(object);
    const matches = restricted.filter((old) => routes.some((route) => containsRoute(old.route, route)));
    const [first] = matches;
    const isNew = findByKindAndName(observed.objects, "Ingress", namespace, name) === undefined;
    if (first === undefined || !isNew || namespace !== observed.record?.id.namespace) return manifest;
    const hasOtherRoutes = routes.some((route) => !matches.some((old) => containsRoute(old.route, route)));
    if (hasOtherRoutes && first.ingress !== name) return manifest;
    if (!matches.every(({ annotations }) => equalJson(annotations, first.annotations))) return manifest;
    const addedAnnotations = Object.fromEntries(
      Object.entries(proxyOptions(first.annotations)).filter(
        ([key]) => object.metadata?.annotations?.[key] === undefined,
      ),
    );
    const types = accessRestrictionTypes(addedAnnotations);
    if (types.length > 0)
      notes.push(
        noteOf`KeptRestriction: ${first.route.replace(/\/$/, "")} keeps the restriction that it had (${types.join(", ")})`,
      );
    return { ...manifest, addedAnnotations };
  });
  return { bundle: { ...bundle, manifests }, notes };
}

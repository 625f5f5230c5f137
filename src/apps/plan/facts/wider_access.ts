/** Finds the changes that let other visitors through a route's password or allow-list. Does no I/O. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import type { Comparison } from "./comparison.ts";

const restrictionPattern = /\/(auth-type|auth-secret|auth-url|(allow|white)list-source-range)$/;

const entriesAt = (object: unknown, ...path: string[]): [string, string][] => {
  const map = fieldOf(object, ...path);
  return Object.entries(isRecord(map) ? map : {}).map(([key, value]) => [key, String(value)]);
};

/** An apply keeps the annotations that were added by hand, so only these can change. */
const appliedAnnotationsOf = (live: AnyObject) => entriesAt(lastApplied(live), "metadata", "annotations");

/** Whether applying `next` removes or replaces a restriction of the Ingress. Adding or narrowing one does not count. */
function loosensRestriction(next: AnyObject, live: AnyObject): boolean {
  const itemsOf = (list: string) => list.split(",").map((one) => one.trim());
  return appliedAnnotationsOf(live).some(([key, before]) => {
    if (!restrictionPattern.test(key) || before === "") return false;
    return itemsOf(String(next.metadata?.annotations?.[key] ?? "")).some((one) => !itemsOf(before).includes(one));
  });
}

function usersOf(secret: AnyObject): string[] {
  const files = new Map([
    ...entriesAt(secret, "data").map(([key, text]) => [key, Buffer.from(text, "base64").toString()] as const),
    ...entriesAt(secret, "stringData"),
  ]);
  return [...files].flatMap(([key, text]) => text.split("\n").flatMap((line) => (line ? `${key} ${line}` : [])));
}

/** Returns the live Ingresses that would admit other visitors as soon as the Ingress or Secret is applied. */
export function ingressesOpenedBy({ observed, manifestsToApply, liveOf }: Comparison, manifest: Manifest): AnyObject[] {
  const { object, name, namespace } = manifest;
  const live = liveOf(manifest)?.object;
  if (live === undefined) return [];
  if (isKind(manifest, "Ingress")) return loosensRestriction(object, live) ? [live] : [];
  if (!isKind(manifest, "Secret") || usersOf(object).every((user) => usersOf(live).includes(user))) return [];
  // A Secret that pods use cannot wait for those pods.
  if (manifestsToApply.some((one) => isTopLevelWorkload(one) && referencesObject(one.object, object))) return [];
  const namesSecret = ([key, value]: [string, string]) => key.endsWith("/auth-secret") && value === name;
  return observed.objects
    .filter((one) => isKind(one, "Ingress") && one.namespace === namespace)
    .map((one) => one.object)
    .filter((ingress) => entriesAt(ingress, "metadata", "annotations").some(namesSecret));
}

/** Returns `next`, with the present annotations if its own would loosen a restriction. */
export function withoutWiderAccess(next: AnyObject, live: AnyObject): AnyObject {
  if (!loosensRestriction(next, live)) return next;
  return { ...next, metadata: { ...next.metadata, annotations: Object.fromEntries(appliedAnnotationsOf(live)) } };
}

/** Turns the original's objects into the fork's. Pure. */

import { rewriteForFork } from "../../apps/load/fork/rewrite.ts";
import { referencesObject } from "../../apps/model/objects/usage.ts";
import {
  lastApplied,
  lastAppliedAnnotation,
  withLastApplied,
  withoutLastApplied,
} from "../../apps/model/patch/last_applied.ts";
import { recordKey } from "../../apps/model/record/keys.ts";
import { parseRecord } from "../../apps/model/record/store.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { isAccessObject } from "../../wherry_api/access/names.ts";
import type { ForkRecord } from "../../wherry_api/storage/fork.ts";
import { imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import type { BackedUpObject } from "../backup/objects.ts";
import { type RestorableObject, restorableObjects } from "../backup/restored_objects.ts";
import { movedToNamespace } from "../volumes/restore/copy.ts";

const keyOf = ({ plural, object }: BackedUpObject) => `${plural}/${fieldOf(object, "metadata", "name")}`;

/**
 * Returns the objects in the order of creation: claims first and routes last. `all` is needed to tell which of `chosen`
 * a controller creates. A claim may be listed more than once, and the first one counts.
 */
export function objectsForFork(
  all: readonly BackedUpObject[],
  chosen: readonly BackedUpObject[],
  [from, namespace]: readonly [string, string],
  fork: ForkRecord,
): { objects: RestorableObject[]; notes: string[] } {
  const keys = new Set(chosen.map(keyOf));
  const isUsedByPods = (secret: AnyObject) =>
    chosen.some(({ plural, object }) => plural !== "ingresses" && referencesObject(anyObject(object), secret));
  const notes = new Set<string>();
  const objects = [...defaultAccountOf(chosen), ...restorableObjects(all)].flatMap((each): RestorableObject[] => {
    const original = anyObject(each.object);
    if (!keys.has(keyOf(each)) || each.plural === "namespaces" || isAccessObject(original)) return [];
    // These have the private keys of the original's domains.
    if (original.type === "kubernetes.io/tls" && !isUsedByPods(original)) return [];
    // The node creates an image's volume, unless it is restored with data.
    if (each.plural === "persistentvolumeclaims" && imageVolumeOf(original)) return [];
    const moved = withoutHostMounts(anyObject(movedToNamespace(each, from, namespace).object));
    const { object, added, notes: own } = rewriteForFork(withoutLastApplied(moved), { namespace, fork });
    for (const { text } of own) notes.add(text);
    if (object === undefined) return [];
    // The next deploy compares its rewritten objects with this, and then finds no change.
    const applied = lastApplied(moved);
    const rewritten =
      applied &&
      rewriteForFork(anyObject(movedToNamespace({ plural: "", object: applied }, from, namespace).object), {
        namespace,
        fork,
      }).object;
    const text = rewritten && withLastApplied(rewritten).metadata?.annotations?.[lastAppliedAnnotation];
    const annotations = { ...object.metadata?.annotations, ...(text && { [lastAppliedAnnotation]: text }) };
    return [
      ...added.map((claim) => ({ plural: "persistentvolumeclaims", object: withLastApplied(claim) })),
      { plural: each.plural, object: { ...object, metadata: { ...object.metadata, annotations } } },
    ];
  });
  const rankOf = ({ plural }: RestorableObject) =>
    Number(plural === "ingresses") - Number(plural === "persistentvolumeclaims");
  return { objects: objects.sort((a, b) => rankOf(a) - rankOf(b)), notes: [...notes] };
}

/** A restore leaves this account to its controller, but the fork needs its registry logins to pull a new version. */
function defaultAccountOf(objects: readonly BackedUpObject[]): RestorableObject[] {
  const account = objects.find((each) => keyOf(each) === "serviceaccounts/default")?.object;
  const imagePullSecrets = listAt(account, "imagePullSecrets");
  const object = { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "default" }, imagePullSecrets };
  return imagePullSecrets.length === 0 ? [] : [{ plural: "serviceaccounts", object }];
}

/** The planner would otherwise keep a mount where the app's record says that its data is: in the original. */
function withoutHostMounts(object: AnyObject): AnyObject {
  const record = object.kind === "ConfigMap" ? parseRecord(object) : undefined;
  if (record === undefined) return object;
  const services = record.services.map((service) => ({
    ...service,
    mounts: service.mounts.filter(({ backing }) => backing.type !== "hostPath" && backing.type !== "nfs"),
  }));
  const text = JSON.stringify({ ...record, services, restrictedRoutes: undefined });
  return { ...object, data: Object.assign({}, object.data, { [recordKey]: text }) };
}

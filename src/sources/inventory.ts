/** Tracks which objects a source has applied, and decides which of them it may prune. */
import type { AnyObject } from "../client/rest/object.ts";
import type { Change } from "../deploy/preview.ts";
import { isRecord } from "../lib/record.ts";
import type { SourceObject, SourceStatus } from "./source.ts";

export type Inventory = SourceStatus["objects"];

const groupOf = (apiVersion: string) => apiVersion.slice(0, Math.max(0, apiVersion.indexOf("/")));

/** The same for every API version of an object. */
export const objectKey = ({ apiVersion, kind, namespace = "", name }: SourceObject): string =>
  [groupOf(apiVersion), kind, namespace, name].join("/");

const plain = ({ apiVersion, kind, namespace, name }: SourceObject) => ({ apiVersion, kind, namespace, name });

/** `created` has the UIDs of the objects that this apply created, by `objectKey`. */
export function nextInventory(
  before: Inventory,
  changes: readonly Change[],
  created: ReadonlyMap<string, string>,
): Inventory {
  const uids = new Map(before.map((object) => [objectKey(object), object.uid]));
  return changes
    .filter(({ action }) => action !== "delete")
    .map(({ object, action }) => {
      const key = objectKey(object);
      const isAdopted = action === "replace" && uids.get(key) === undefined;
      return { ...plain(object), uid: isAdopted ? undefined : (created.get(key) ?? uids.get(key)) };
    });
}

/** Whether the object is in the source's applied commit. */
export function isApplied({ objects, removed }: SourceStatus, object: SourceObject): boolean {
  const isSame = (other: SourceObject) => objectKey(other) === objectKey(object);
  return objects.some(isSame) && !removed.some(isSame);
}

export function driftOf(changes: readonly Change[]): Pick<SourceStatus, "drift" | "removed"> {
  const drift = changes
    // A failed Job is to be replaced too, although none of its fields differ.
    .filter(
      ({ action, fields }) => action === "create" || (["change", "replace"].includes(action) && fields.length > 0),
    )
    .slice(0, 100)
    .map(({ object, action, fields }) => ({
      object: plain(object),
      isMissing: action === "create",
      fields: action === "create" ? [] : fields.slice(0, 10).map(({ path }) => path.slice(0, 200)),
    }));
  return { drift, removed: changes.filter(({ action }) => action === "orphan").map(({ object }) => plain(object)) };
}

/** Namespaces, volumes, CRDs and custom resources are not listed, because deleting them can delete data. */
const prunableKinds: Readonly<Record<string, readonly string[]>> = {
  "": ["ConfigMap", "Pod", "Secret", "Service", "ServiceAccount"],
  apps: ["DaemonSet", "Deployment", "StatefulSet"],
  autoscaling: ["HorizontalPodAutoscaler"],
  batch: ["CronJob", "Job"],
  "networking.k8s.io": ["Ingress", "NetworkPolicy"],
  policy: ["PodDisruptionBudget"],
  "rbac.authorization.k8s.io": ["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
};

/** `live` is the object in the cluster. */
export function isPrunable(recorded: Inventory[number], live: AnyObject): boolean {
  const retention = isRecord(live.spec) ? live.spec.persistentVolumeClaimRetentionPolicy : undefined;
  return (
    recorded.uid !== undefined &&
    recorded.uid === live.metadata?.uid &&
    prunableKinds[groupOf(recorded.apiVersion)]?.includes(recorded.kind) === true &&
    !(isRecord(retention) && retention.whenDeleted === "Delete")
  );
}

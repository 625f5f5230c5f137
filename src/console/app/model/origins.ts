/**
 * Finds where an app came from: a Git source, a deployment record or both. A deployment record is a ConfigMap that
 * lists the objects that a deploy applied. The functions here are pure.
 */

import type { DeploymentRecord } from "../../../apps/model/record/record.ts";
import type { Source } from "../../../apps/sources/definition/source.ts";
import { fieldOf } from "../../../lib/record.ts";

export interface OriginCandidates {
  readonly sources: readonly Source[];
  readonly records: readonly DeploymentRecord[];
}

interface ObjectId {
  readonly kind: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}

export interface Origin {
  readonly source: Source | undefined;
  readonly record: DeploymentRecord | undefined;
  /** True if the app was removed from the deployed files but still exists in the cluster. */
  readonly isOrphan: boolean;
}

export function originOf({ sources, records }: OriginCandidates, app: ObjectId): Origin {
  const isApp = ({ kind, namespace, name }: ObjectId) =>
    kind === app.kind && namespace === app.namespace && name === app.name;
  const source = sources.find(({ status }) => status.objects.some(isApp));
  const record = records.find(({ objects }) => objects.some(isApp));
  const isOrphan = source?.status.removed.some(isApp) || record?.objects.find(isApp)?.isOrphan;
  return { source, record, isOrphan: isOrphan === true };
}

/**
 * Returns the name of the manifest set that contains any of the apps. A manifest set is a named group of manifests that
 * an earlier deploy saved in a Secret. Returns undefined unless exactly one set matches. A set's `objects` may be
 * malformed, because users can edit the Secret.
 */
export function manifestSetNameOf(
  savedSets: readonly { readonly name: string | undefined; readonly objects: unknown }[],
  apps: readonly ObjectId[],
): string | undefined {
  const isApp = (one: unknown) =>
    apps.some((app) => (["kind", "namespace", "name"] as const).every((key) => fieldOf(one, key) === app[key]));
  const [firstMatch, secondMatch] = savedSets.filter(({ objects }) => Array.isArray(objects) && objects.some(isApp));
  return secondMatch === undefined ? firstMatch?.name : undefined;
}

/**
 * Parses a deployment record. Returns a list with the record, or an empty list if it is malformed. Any user who can
 * edit the namespace can write records, so a malformed record must not break the page.
 */
export function parseRecord(text = ""): DeploymentRecord[] {
  try {
    const record: DeploymentRecord = JSON.parse(text);
    const names = [record.id.name, record.id.namespace, ...record.objects.map(({ name }) => name)];
    return names.every((name) => typeof name === "string") ? [record] : [];
  } catch {
    return [];
  }
}

/** Keeps a restore in place from undoing what the owner has removed from an app since the backup. */

import { domainsOf } from "../../../apps/model/objects/exposure.ts";
import { recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import type { DeploymentRecord } from "../../../apps/model/record/record.ts";
import { parseRecord } from "../../../apps/model/record/store.ts";
import { parseReleases } from "../../../apps/model/releases/release.ts";
import type { Client } from "../../../client/client.ts";
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { BackedUpObject } from "../../backup/objects.ts";
import { kindOf } from "../trash/create_objects.ts";
import { keyOf, metadataOf } from "../trash/undeleted_objects.ts";
import { getIfExists } from "./restore_volume.ts";

const isPublic = (object: AnyObject) =>
  /^(Ingress|IngressRoute|(HTTP|GRPC|TLS|TCP|UDP)Route)$/.test(object.kind ?? "") ||
  (object.kind === "Service" && /^(LoadBalancer|NodePort)$/.test(`${fieldOf(object, "spec", "type")}`));

const lists = (record: DeploymentRecord | undefined, { kind, metadata }: AnyObject) =>
  record?.objects.some((one) => one.kind === kind && one.name === metadata?.name) === true;

const newestReleaseOf = (record: unknown) => parseReleases(fieldOf(record, "data", releasesKey))[0]?.at;

/**
 * Returns the saved objects that are missing and must stay so: an existing app's domains and published ports, and
 * whatever its current release lacks, except for volumes. An app that was only taken down is restored whole.
 */
export async function findRemovedObjects(client: Client, namespace: string, saved: readonly BackedUpObject[]) {
  const objects = saved.map(({ object }) => anyObject(object));
  const { items } = await client.listAll(configMapKind, { namespace, labelSelector: recordLabel });
  const existing = items.flatMap((live) => {
    const earlier = objects.find(({ kind, metadata }) => kind === "ConfigMap" && metadata?.name === live.metadata.name);
    const before = parseRecord(earlier);
    const now = parseRecord(anyObject(live));
    const isUp = now?.services.some(({ isRemoved }) => !isRemoved);
    return isUp || newestReleaseOf(earlier) !== newestReleaseOf(live) ? { before, now, isUp } : [];
  });
  const savedRecords = objects.flatMap((one) => (one.kind === "ConfigMap" && parseRecord(one)) || []);
  const isRemoved = (object: AnyObject) => {
    const app = existing.find(({ before }) => lists(before, object));
    if (!isPublic(object)) return app?.isUp && object.kind !== "PersistentVolumeClaim" && !lists(app.now, object);
    // A domain from `expose` is in no record.
    return app !== undefined || (existing.length > 0 && !savedRecords.some((record) => lists(record, object)));
  };
  const removed: BackedUpObject[] = [];
  for (const each of saved.filter(({ object }) => isRemoved(anyObject(object))))
    if ((await getIfExists(client, kindOf(each), metadataOf(each.object))) === undefined) removed.push(each);
  return removed;
}

/** Also leaves out what the removed objects own, such as their pods. */
export function withoutObjects(all: readonly BackedUpObject[], removed: readonly BackedUpObject[]): BackedUpObject[] {
  const keys = new Set(removed.map(keyOf));
  const uids = all.flatMap((each) => (keys.has(keyOf(each)) ? metadataOf(each.object).uid : []));
  const rest = all.filter((each) => !keys.has(keyOf(each)));
  const owned = rest.filter(({ object }) => metadataOf(object).ownerReferences?.some(({ uid }) => uids.includes(uid)));
  return owned.length === 0 ? rest : withoutObjects(rest, owned);
}

export function removedWarnings(removed: readonly BackedUpObject[]): string[] {
  const names = removed
    .filter(({ plural }) => !["secrets", "configmaps", "networkpolicies"].includes(plural))
    .map(({ plural, object }) => domainsOf(anyObject(object)).join(", ") || `${plural}/${metadataOf(object).name}`);
  const text = `these were removed after the backup, and stay removed: ${names.join(", ")}. To get one back, deploy it again`;
  return names.length === 0 ? [] : [text];
}

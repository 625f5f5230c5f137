/**
 * Derives deployment records (lists of deployed objects) from the status of Git sources, because a source's stored
 * record may be missing or incomplete. A Git source is a repository that Wherry deploys from; its definition and status
 * are in a Secret. The stored record is missing until a source from before 0.2.1 is adopted, or if the source lacks
 * permission to write it.
 */
import * as z from "zod/mini";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, readAnyList } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { sourceSecretListOptions, sourceSecretPrefix } from "../../../wherry_api/deploy/source_secret.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, type ObjectRef } from "../../model/objects/manifest.ts";
import { isKind, targetKey } from "../../model/objects/workloads.ts";
import { appliersOf, isGitManager } from "../../model/record/managers.ts";
import { type DeploymentRecord, isSameOwner, RecordedObject } from "../../model/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { decodedDataOf } from "../../model/record/variables.ts";

const Definition = z.object({ namespace: z.string(), project: z.optional(z.string()) });
const Status = z.object({ objects: z.array(RecordedObject) });

function recordOf(secret: AnyObject): DeploymentRecord[] {
  const name = secret.metadata?.name?.slice(sourceSecretPrefix.length) ?? "";
  const values = decodedDataOf(secret);
  try {
    const { namespace, project } = Definition.parse(JSON.parse(values.get("definition") ?? ""));
    const { objects } = Status.parse(JSON.parse(values.get("status") ?? ""));
    const id = { type: project === undefined ? "manifests" : "compose", name: project ?? name, namespace } as const;
    return [{ version: 1, id, owner: { type: "source", name }, objects, services: [] }];
  } catch {
    return []; // The source has not applied anything yet.
  }
}

/**
 * Derives a record for each Git source, except the source that owns the bundle. This is done only if the bundle has an
 * object that was applied from Git but is not in any stored record. Otherwise, the result is empty, and the sources'
 * Secrets are not read.
 */
export async function deriveSourceRecords(
  api: RestClient,
  { manifests, owner = { type: "user" } }: Bundle,
  objects: readonly LiveObject[],
  records: readonly DeploymentRecord[],
  previous: readonly ObjectRef[] = [],
): Promise<DeploymentRecord[]> {
  const listed = new Set([...previous, ...records.flatMap((record) => record.objects)].map(keyOf));
  const unlisted = new Set(manifests.map(targetKey).filter((key) => !listed.has(key)));
  const isFromGit = (one: LiveObject) => !isKind(one, "Namespace") && appliersOf(one.object).some(isGitManager);
  if (!objects.some((one) => unlisted.has(targetKey(one)) && isFromGit(one))) return [];
  const { namespace, fieldSelector } = sourceSecretListOptions;
  const list = await readAnyList(api, secretKind, namespace, { fieldSelector }).catch(ignoreForbiddenOrNotFound);
  const sources = (list?.items ?? []).flatMap(recordOf).filter((record) => !isSameOwner(owner, record.owner));
  return sources.map((source) =>
    // A stored record could be forged, so it may omit objects. If the source has a stored record, derive a second
    // record with only the objects that are not listed yet.
    records.some((record) => isSameOwner(record.owner, source.owner))
      ? { ...source, objects: source.objects.filter((one) => !listed.has(keyOf(one))) }
      : source,
  );
}

/** Keeps the files and variables of a deployment in a Secret in its namespace, so that a user can edit them later. */

import { z } from "zod";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import type { ObjectRef } from "../manifest.ts";
import { limits } from "../read/input.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";
import {
  type DeployRequest,
  savedFilesLabel,
  savedFilesSecretName,
  savedObjectsKey,
  savedRequestKey,
} from "./protocol.ts";
import { parseRequest } from "./request.ts";

const Objects = z.array(
  z.object({ apiVersion: z.string(), kind: z.string(), namespace: z.string().optional(), name: z.string() }),
);

export interface SavedFilesRef {
  readonly namespace: string;
  readonly name: string;
}

const pathOf = ({ namespace, name }: SavedFilesRef) => resourcePath(secretKind, namespace, savedFilesSecretName(name));
const toBase64Json = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64");

/** Returns the objects that earlier versions of the files defined. Empty if the user may not read the Secret. */
export async function readSavedObjects(api: RestClient, savedFilesRef: SavedFilesRef): Promise<ObjectRef[]> {
  const secret = await findObject(api, pathOf(savedFilesRef)).catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
    return undefined;
  });
  return parseSavedObjects(secret, savedFilesRef.namespace);
}

/** Parses the object list in a saved-files Secret. */
export function parseSavedObjects(secret: AnyObject | undefined, ownNamespace: string): ObjectRef[] {
  if (!isRecord(secret?.data)) return [];
  try {
    const value: unknown = JSON.parse(Buffer.from(String(secret.data[savedObjectsKey]), "base64").toString());
    const objects = Array.isArray(value) ? Objects.parse(value.slice(0, 2 * limits.objects)) : [];
    // Ignore objects in other namespaces. Anyone who can edit Secrets in this namespace can forge the list, and must
    // not be able to affect other namespaces through it.
    return objects.filter(({ namespace }) => namespace === ownNamespace);
  } catch {
    return [];
  }
}

/** Returns the request without its one-time options, which are not saved. */
export function withoutOneTimeOptions({ allow, digest, prune, recreate, ...saved }: DeployRequest): DeployRequest {
  return saved;
}

/** Returns undefined if the saved request is missing or damaged, or if the user may not read it. */
export async function readSavedRequest(
  api: RestClient,
  savedFilesRef: SavedFilesRef,
): Promise<DeployRequest | undefined> {
  const secret = await findObject(api, pathOf(savedFilesRef)).catch(ignoreForbiddenOrNotFound);
  try {
    return parseRequest(Buffer.from(String(fieldOf(secret, "data", savedRequestKey)), "base64"));
  } catch {
    return undefined;
  }
}

/** Saves the request's files. Throws if an unrelated Secret with the same name exists. */
export async function saveFiles(
  api: RestClient,
  savedFilesRef: SavedFilesRef,
  request: DeployRequest,
  objects: readonly ObjectRef[],
): Promise<void> {
  const name = savedFilesSecretName(savedFilesRef.name);
  const existing = await findObject(api, pathOf(savedFilesRef));
  if (existing !== undefined && existing.metadata?.labels?.[savedFilesLabel] !== savedFilesRef.name)
    throw new Error(`the Secret ${name} exists and is used for something else`);
  const before = isRecord(existing?.data) ? existing.data : {};
  const data = {
    ...before,
    [savedRequestKey]: toBase64Json(withoutOneTimeOptions(request)),
    [savedObjectsKey]: toBase64Json(objects),
  };
  if (equalJson(before, data)) return;
  const body: AnyObject = {
    apiVersion: "v1",
    kind: "Secret",
    metadata: existing?.metadata ?? { name, labels: { [savedFilesLabel]: savedFilesRef.name } },
    data,
  };
  await api.json(
    existing === undefined
      ? { method: "POST", path: resourcePath(secretKind, savedFilesRef.namespace), body }
      : { method: "PUT", path: pathOf(savedFilesRef), body },
  );
}

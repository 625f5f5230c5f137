import type { AnyKind, KubeObject } from "../../../kinds/kind.ts";
import { checkObject } from "../../../kinds/machinery/check.ts";
import { badRequest } from "../../../kinds/meta/status_error.ts";
import type { ApiObject } from "../object.ts";
import type { WriteOptions } from "./query.ts";
import { strictDecodingError } from "./strict_decoding.ts";

/** Checks the body's types and handles unknown fields according to `mode`. Appends to `warnings`. */
export function checkBody(
  kind: AnyKind,
  body: unknown,
  mode: WriteOptions["fieldValidation"],
  decodeProblems: readonly string[],
  warnings: string[],
): ApiObject {
  const { object, problems, droppedFieldWarnings } = checkObject(kind, body);
  if (mode === "Strict" && decodeProblems.length + problems.length > 0)
    throw badRequest(
      `${kind.kind} in version "${kind.version}" cannot be handled as a ${kind.kind}: ${strictDecodingError(body, decodeProblems, problems)}`,
    );
  if (mode === "Warn") warnings.push(...decodeProblems, ...problems);
  if (droppedFieldWarnings) warnings.push(...droppedFieldWarnings);
  return withMetadata(kind, object);
}

function withMetadata(kind: AnyKind, object: KubeObject): ApiObject {
  // Only the top level and the metadata are copied. Other values can be shared with the request body, because the
  // caller does not use the body afterwards.
  return {
    ...object,
    apiVersion: kind.apiVersion,
    kind: kind.kind,
    metadata: { ...object.metadata },
  };
}

/**
 * Adds an empty spec and status to a built-in object that lacks them. Kubernetes serializes both even if they are
 * empty, and clients rely on that.
 */
export function ensureSpecAndStatus(kind: AnyKind, object: ApiObject): void {
  if (kind.custom) return;
  for (const part of ["spec", "status"])
    if (Object.hasOwn(kind.schema.fields, part) && object[part] === undefined) object[part] = {};
}

/**
 * Sets the object's namespace from the URL, and rejects a body with a different namespace. A namespace on a
 * cluster-scoped object is dropped rather than rejected, because Helm charts often set one.
 */
export function resolveNamespace(kind: AnyKind, object: ApiObject, namespace: string | undefined): void {
  const { metadata } = object;
  if (!kind.namespaced) delete metadata.namespace;
  else if (metadata.namespace === undefined || metadata.namespace === "") metadata.namespace = namespace;
  else if (metadata.namespace !== namespace)
    throw badRequest("the namespace of the provided object does not match the namespace sent on the request");
}

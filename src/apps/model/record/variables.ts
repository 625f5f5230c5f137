/**
 * Resolves the values of a container's environment variables. The values are only compared in memory, and are never
 * stored or shown.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { envOf, envSourcesOf } from "../objects/fields.ts";
import type { LiveObject } from "../objects/manifest.ts";
import { type Container, findByKindAndName } from "../objects/workloads.ts";

/** Returns the decoded key-value pairs of a Secret or a ConfigMap. */
export function decodedDataOf(object: AnyObject): Map<string, string> {
  const entries = (field: string, isEncoded: boolean) =>
    Object.entries(isRecord(object[field]) ? object[field] : {}).map(([key, value]): [string, string] => {
      const text = String(value ?? "");
      return [key, isEncoded ? Buffer.from(text, "base64").toString() : text];
    });
  const data = entries("data", object.kind === "Secret");
  return new Map([
    ...data,
    ...entries("binaryData", /* isEncoded */ true),
    ...entries("stringData", /* isEncoded */ false),
  ]);
}

export interface KeyReference {
  readonly kind: string;
  readonly name: string;
  readonly key: string;
  readonly isOptional: boolean;
}

export function keyReferenceOf(variable: unknown): KeyReference | undefined {
  const secret = fieldOf(variable, "valueFrom", "secretKeyRef");
  const reference = secret ?? fieldOf(variable, "valueFrom", "configMapKeyRef");
  if (!isRecord(reference)) return undefined;
  const { name, key, optional } = reference;
  return { kind: secret ? "Secret" : "ConfigMap", name: String(name), key: String(key), isOptional: optional === true };
}

/**
 * Returns the container's variables. A value is undefined if it cannot be resolved from `objects`. If several objects
 * have the same name, the first is used.
 */
export function variablesOf(
  container: Container,
  namespace: string | undefined,
  objects: readonly LiveObject[],
): Map<string, string | undefined> {
  const valuesOf = (kind: string, name: unknown) =>
    decodedDataOf(findByKindAndName(objects, kind, namespace, String(name))?.object ?? {});
  const found = new Map<string, string | undefined>();
  for (const source of envSourcesOf(container)) {
    const [kind, field] = source.secretRef ? ["Secret", "secretRef"] : ["ConfigMap", "configMapRef"];
    for (const [key, value] of valuesOf(kind, fieldOf(source, field, "name")))
      found.set(`${source.prefix ?? ""}${key}`, value);
  }
  for (const variable of envOf(container)) {
    const reference = keyReferenceOf(variable);
    const literal = variable.valueFrom ? undefined : String(variable.value ?? "");
    const value = reference ? valuesOf(reference.kind, reference.name).get(reference.key) : literal;
    found.set(String(variable.name), value);
  }
  return found;
}

import { sameValue } from "../machinery/equality.ts";
import { byteLength, configKeyProblems } from "../machinery/names.ts";
import { checkName, type Errors } from "../machinery/validation.ts";
import { forbiddenValue, invalidValue, tooLongValue } from "../meta/status_error.ts";

/** The maximum size of a ConfigMap or Secret, in bytes. */
const maxDataBytes = 1024 * 1024;

type StringMap = Readonly<Record<string, string>>;

export function decodedByteLength(text: string): number {
  return (text.length / 4) * 3 - (text.endsWith("==") ? 2 : text.endsWith("=") ? 1 : 0);
}

export function checkKeys(data: StringMap, field: string): Errors {
  return Object.keys(data).flatMap((key) => checkName(configKeyProblems, key, `${field}[${key}]`));
}

/**
 * Checks the total size of a ConfigMap's or Secret's data. `textData` is measured in UTF-8 bytes, and `base64Data` in
 * decoded bytes. The error has the field path "[]", as in Kubernetes.
 */
export function checkSize(textData: StringMap, base64Data: StringMap): Errors {
  let size = 0;
  for (const value of Object.values(textData)) size += byteLength(value);
  for (const value of Object.values(base64Data)) size += decodedByteLength(value);
  return size > maxDataBytes ? [tooLongValue("[]", maxDataBytes)] : [];
}

interface MaybeImmutable {
  readonly immutable?: boolean | undefined;
}

/** If `old.immutable` is true, checks that `immutable` and the listed `fields` are unchanged. */
export function checkImmutableData<T extends MaybeImmutable>(
  object: T,
  old: T,
  fields: readonly (keyof T & string)[],
): Errors {
  if (old.immutable !== true) return [];
  const detail = "field is immutable when `immutable` is set";
  const errors: Errors = object.immutable === true ? [] : [forbiddenValue("immutable", detail)];
  for (const field of fields) if (!sameValue(object[field], old[field])) errors.push(forbiddenValue(field, detail));
  return errors;
}

export function checkDuplicateKeys(data: StringMap, binaryData: StringMap): Errors {
  return Object.keys(data)
    .filter((key) => Object.hasOwn(binaryData, key))
    .map((key) => invalidValue(`data[${key}]`, key, "duplicate of key present in binaryData"));
}

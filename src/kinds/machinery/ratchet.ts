/**
 * Validation rules that are newer than objects that may already be stored. Such a rule rejects new violations, but must
 * not freeze a stored object, stop a running workload or fail a restore.
 */
import type { AnyKind, KubeObject } from "../kind.ts";
import type { FieldError } from "../meta/status_error.ts";

const marked = new WeakSet<FieldError>();
const rejectsEveryCreate = new WeakSet<FieldError>();

/** Marks errors as those of a newer rule. */
export function ratcheted(errors: FieldError[]): FieldError[] {
  for (const error of errors) marked.add(error);
  return errors;
}

/**
 * Like `ratcheted`, for a rule that protects the node. It applies to every create, because `restored` can be forged.
 */
export function ratchetedOnUpdate(errors: FieldError[]): FieldError[] {
  for (const error of errors) rejectsEveryCreate.add(error);
  return ratcheted(errors);
}

/** The errors that reject an object that an earlier release may have accepted. */
export function withoutRatcheted(errors: readonly FieldError[]): readonly FieldError[] {
  return errors.filter((error) => !marked.has(error) || rejectsEveryCreate.has(error));
}

/** Kinds that controllers create from the template of a stored object. */
const templated: readonly string[] = ["/pods", "apps/replicasets", "batch/jobs"];

/** The errors that reject a create. Newer rules do not apply to an object from a backup or from a stored template. */
export function errorsOfCreate(
  errors: readonly FieldError[],
  { group, plural }: AnyKind,
  { metadata }: KubeObject,
  isRestored = false,
): readonly FieldError[] {
  if (errors.length === 0) return errors;
  const isControlled = metadata?.ownerReferences?.some(({ controller }) => controller);
  return isRestored || (isControlled && templated.includes(`${group}/${plural}`)) ? withoutRatcheted(errors) : errors;
}

/** The errors that reject an update. A violation that the stored object also has is allowed, even at another index. */
export function errorsOfUpdate(
  errors: readonly FieldError[],
  validateStored: () => readonly FieldError[],
): readonly FieldError[] {
  if (!errors.some((error) => marked.has(error))) return errors;
  const identity = ({ field, message }: FieldError) => `${field.replace(/\[\d+\]/g, "")}: ${message}`;
  const known = new Set(validateStored().map(identity));
  return errors.filter((error) => !marked.has(error) || !known.has(identity(error)));
}

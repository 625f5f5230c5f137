/**
 * Validation ratcheting. If a rule is added in a later release, objects that are already stored may violate it. Such a
 * rule is marked as "ratcheted": it rejects new violations, but must not block updates to a stored object, stop a
 * running workload or fail a restore.
 */
import type { AnyKind, KubeObject } from "../kind.ts";
import type { FieldError } from "../meta/status_error.ts";

const ratchetedErrors = new WeakSet<FieldError>();
const errorsEnforcedOnCreate = new WeakSet<FieldError>();

/** Marks errors as coming from a ratcheted rule, and returns them. */
export function ratcheted(errors: FieldError[]): FieldError[] {
  for (const error of errors) ratchetedErrors.add(error);
  return errors;
}

/**
 * Like `ratcheted`, but the rule is enforced on every create, even during a restore from a backup. Use it for rules
 * that protect the node, because a client can falsely claim that it is restoring an object.
 */
export function ratchetedExceptOnCreate(errors: FieldError[]): FieldError[] {
  for (const error of errors) errorsEnforcedOnCreate.add(error);
  return ratcheted(errors);
}

/** Removes the errors of ratcheted rules, except for those marked with `ratchetedExceptOnCreate`. */
export function withoutRatcheted(errors: readonly FieldError[]): readonly FieldError[] {
  return errors.filter((error) => !ratchetedErrors.has(error) || errorsEnforcedOnCreate.has(error));
}

/**
 * The resources whose objects a controller creates from a stored template, as GROUP/PLURAL. The core group's name is
 * the empty string.
 */
const templatedResources: readonly string[] = ["/pods", "apps/replicasets", "batch/jobs"];

/**
 * Returns the errors that should reject a create. Ratcheted rules are skipped for an object that is restored from a
 * backup, or that a controller creates from a stored template.
 */
export function errorsBlockingCreate(
  errors: readonly FieldError[],
  { group, plural }: AnyKind,
  { metadata }: KubeObject,
  isRestored = false,
): readonly FieldError[] {
  if (errors.length === 0) return errors;
  const isControlled = metadata?.ownerReferences?.some(({ controller }) => controller);
  return isRestored || (isControlled && templatedResources.includes(`${group}/${plural}`))
    ? withoutRatcheted(errors)
    : errors;
}

/**
 * Returns the errors that should reject an update. A ratcheted error is ignored if the stored object has the same
 * error, even at a different list index.
 */
export function errorsBlockingUpdate(
  errors: readonly FieldError[],
  validateStored: () => readonly FieldError[],
): readonly FieldError[] {
  if (!errors.some((error) => ratchetedErrors.has(error))) return errors;
  const keyOf = ({ field, message }: FieldError) => `${field.replace(/\[\d+\]/g, "")}: ${message}`;
  const storedErrors = new Set(validateStored().map(keyOf));
  return errors.filter((error) => !ratchetedErrors.has(error) || !storedErrors.has(keyOf(error)));
}

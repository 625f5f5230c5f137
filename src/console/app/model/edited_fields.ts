/**
 * Helpers for submitting only the edited fields of a form. Submitting every field would undo any changes that other
 * clients made while the form was open. The functions here are pure.
 */

/** The fields of `current` that differ from `initial`. */
export function editedFields<T extends object>(initial: T, current: T): Partial<T> {
  const before = new Map(Object.entries(initial));
  const edited = Object.entries(current).filter(
    ([key, value]) => JSON.stringify(value) !== JSON.stringify(before.get(key)),
  );
  // Safe cast: these are entries of a T.
  return Object.fromEntries(edited) as Partial<T>;
}

/** Applies only the user's edits to the latest stored value. Use it for a request that replaces the whole value. */
export function withEdits<T extends object>(latest: T, initial: T, current: T): T {
  return { ...latest, ...editedFields(initial, current) };
}

/** A form sends only what its user edited, so that it does not undo changes that were made while it was open. Pure. */

/** The fields of `current` that differ from `initial`. */
export function editedFields<T extends object>(initial: T, current: T): Partial<T> {
  const before = new Map(Object.entries(initial));
  const edited = Object.entries(current).filter(
    ([key, value]) => JSON.stringify(value) !== JSON.stringify(before.get(key)),
  );
  // The cast is safe, because these are entries of a T.
  return Object.fromEntries(edited) as Partial<T>;
}

/** Applies only the user's edits to the latest stored value. Use it for a request that replaces the whole value. */
export function withEdits<T extends object>(latest: T, initial: T, current: T): T {
  return { ...latest, ...editedFields(initial, current) };
}

/**
 * Marks a Namespace that a restore created as a copy, and names the original. The copy's Compose networks end at its
 * namespace. The mark is on the Namespace, because `compose down` deletes the Services.
 */
export const copyOfAnnotation = "wherry.io/copy-of";
/** The host paths that the original wrote to, as a JSON array. They stay known after the original's `compose down`. */
export const originalPathsAnnotation = "wherry.io/original-paths";

type Annotated = {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, unknown>> | null | undefined } | undefined;
};

export const isMarkedAsCopy = (namespace: Annotated | undefined): boolean =>
  namespace?.metadata?.annotations?.[copyOfAnnotation] !== undefined;

export interface Original {
  readonly namespace: string;
  readonly paths: readonly string[];
}

/** Returns undefined if the namespace is not a copy. */
export function originalOf(copy: Annotated | undefined): Original | undefined {
  if (!isMarkedAsCopy(copy)) return undefined;
  const annotations = copy?.metadata?.annotations ?? {};
  const namespace = String(annotations[copyOfAnnotation]);
  try {
    return { namespace, paths: JSON.parse(String(annotations[originalPathsAnnotation])).map(String) };
  } catch {
    return { namespace, paths: [] };
  }
}

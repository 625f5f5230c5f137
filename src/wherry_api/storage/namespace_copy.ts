/**
 * Marks a Namespace that a restore created as a copy, and names the original. The copy's Compose networks end at its
 * namespace. The mark is on the Namespace, because `compose down` deletes the Services.
 */
export const copyOfAnnotation = "wherry.io/copy-of";

type Annotated = {
  readonly metadata?: { readonly annotations?: Readonly<Record<string, unknown>> | null | undefined } | undefined;
};

export const isMarkedAsCopy = (namespace: Annotated | undefined): boolean =>
  namespace?.metadata?.annotations?.[copyOfAnnotation] !== undefined;

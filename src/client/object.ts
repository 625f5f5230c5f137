import type { KubeObject, Observed } from "../kinds/kind.ts";

/** The fields that every API object has, whatever its kind. */
export type AnyObserved = Observed<KubeObject>;

/**
 * Widens an object to the fields common to all kinds. Safe cast: `Observed<T>` has these fields for every T, but the
 * compiler cannot prove that for a generic T.
 */
export function asAnyObserved<T extends KubeObject>(object: Observed<T>): AnyObserved {
  return object as AnyObserved;
}

/** "namespace/name", or "name" for a cluster-scoped object. */
export function keyOf(object: {
  readonly metadata: { readonly namespace?: string | undefined; readonly name: string };
}): string {
  const { namespace, name } = object.metadata;
  return namespace ? `${namespace}/${name}` : name;
}

export function splitKey(key: string): { readonly namespace: string | undefined; readonly name: string } {
  const slash = key.indexOf("/");
  return slash < 0
    ? { namespace: undefined, name: key }
    : { namespace: key.slice(0, slash), name: key.slice(slash + 1) };
}

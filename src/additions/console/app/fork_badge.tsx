import type { Namespace } from "../../../kinds/core/namespace.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { useLiveObjects } from "./hooks.ts";
import { Badge } from "./ui/index.ts";

export const useNamespaces = () => useLiveObjects<Observed<Namespace>>("/api/v1/namespaces");

/** The label is spelled out, because importing it would add the schema of a fork's record to the first load. */
export const originOfFork = (namespaces: readonly Observed<Namespace>[], name: string | undefined) =>
  namespaces.find(({ metadata }) => metadata.name === name)?.metadata.labels?.["wherry.io/fork-of"];

/** Renders nothing unless the namespace is a fork. */
export function ForkBadge({ namespace }: { readonly namespace: string | undefined }) {
  const origin = originOfFork(useNamespaces().items, namespace);
  return origin === undefined ? null : <Badge tone="fork">Fork of {origin}</Badge>;
}

import { originOfFork } from "../../health/diagnosis/outside_forks.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { useLiveObjects } from "./hooks.ts";
import { Badge } from "./ui/index.ts";

export const useNamespaces = () => useLiveObjects<Observed<Namespace>>("/api/v1/namespaces");

/** Renders nothing unless the namespace is a fork. */
export function ForkBadge({ namespace }: { readonly namespace: string | undefined }) {
  const origin = originOfFork(useNamespaces().items, namespace);
  return origin === undefined ? null : <Badge tone="fork">Fork of {origin}</Badge>;
}

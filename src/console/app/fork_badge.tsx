import { originOfFork } from "../../health/diagnosis/outside_forks.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { originOfCopy } from "../../wherry_api/storage/namespace_copy.ts";
import { useLiveObjects } from "./hooks.ts";
import { Badge } from "./ui/index.ts";

export const useNamespaces = () => useLiveObjects<Observed<Namespace>>("/api/v1/namespaces");

/** Renders nothing unless the namespace is a fork or a restored copy. */
export function ForkBadge({ namespace }: { readonly namespace: string | undefined }) {
  const { items } = useNamespaces();
  const forked = originOfFork(items, namespace);
  const origin = forked ?? originOfCopy(items.find(({ metadata }) => metadata.name === namespace));
  return origin === undefined ? null : <Badge tone="fork">{`${forked ? "Fork" : "Copy"} of ${origin}`}</Badge>;
}

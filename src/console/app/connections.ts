import type { NodeConnection } from "../../health/diagnosis/observation.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { usePolled } from "./hooks.ts";
import { membersPath } from "./model/first_requests.ts";

type Connections = Partial<Record<"members" | "agents", readonly NodeConnection[]>>;

/** Tells a node that is refused as too old from one that is lost. It asks only while a node is not ready. */
export function useConnections(nodes: readonly Observed<Node>[]): NodeConnection[] {
  const isNeeded = !nodes.every(isNodeReady);
  const { members = [] } = usePolled<Connections>(isNeeded ? membersPath : undefined, 10_000).value ?? {};
  const { agents = [] } = usePolled<Connections>(isNeeded ? "/wherry/v1/agents" : undefined, 10_000).value ?? {};
  return [...members, ...agents];
}

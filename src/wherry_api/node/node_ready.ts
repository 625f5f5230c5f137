import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";

/** A node that does not exist is not ready. */
export const isNodeReady = (node: Observed<Node> | undefined): boolean =>
  node?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true;

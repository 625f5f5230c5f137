import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";

/** A Node condition that is present only while the pods' memory and swap exceed the node's memory. */
export const memoryShortType = "MemoryShort";

export const isMemoryShort = ({ status }: Observed<Node>): boolean =>
  (status.conditions ?? []).some(({ type, status }) => type === memoryShortType && status === "True");

import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";

/** A Node condition that is present only while the pods' memory and swap exceed the node's memory. */
export const memoryShortType = "MemoryShort";

export const isMemoryShort = ({ status }: Observed<Node>): boolean =>
  (status.conditions ?? []).some(({ type, status }) => type === memoryShortType && status === "True");

/** The `state.waiting` of a container whose pod waits for its turn after a reboot. */
export const waitingToStart = {
  reason: "WaitingToStart",
  message: "it waits for its turn to start, because memory is short",
} as const;

/** No pod waits for its turn for longer. */
export const maxWaitToStartMs = 10 * 60_000;

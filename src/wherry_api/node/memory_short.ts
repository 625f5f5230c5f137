import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";

/** A Node condition that is present only while the pods' memory and swap exceed the node's memory. */
export const memoryShortType = "PodsExceedMemory";

export const isMemoryShort = ({ status }: Observed<Node>): boolean =>
  (status.conditions ?? []).some(({ type, status }) => type === memoryShortType && status === "True");

/** The `state.waiting` of a container whose pod waits for its turn after a reboot. */
export const waitingToStart = {
  reason: "WaitingToStart",
  message: "it waits for its turn to start, because memory is short",
} as const;

/** No pod waits for its turn for longer. */
export const maxWaitToStartMs = 10 * 60_000;

/** When the pod last lost or got its sandbox. */
export const sandboxChangedAt = ({ status }: Observed<Pod>): string | undefined =>
  status.conditions?.find(({ type }) => type === "PodReadyToStartContainers")?.lastTransitionTime;

/** It expires, because a lost node leaves its last status. */
export const isInRestartQueue = (pod: Observed<Pod>, nowMs: number): boolean =>
  (pod.status.containerStatuses ?? []).some(({ state }) => state?.waiting?.reason === waitingToStart.reason) &&
  Math.abs(nowMs - Date.parse(sandboxChangedAt(pod) ?? "")) < maxWaitToStartMs;

/** A deploy sets it on a waiting pod that it needs. The value is `sandboxChangedAt`, so it applies to one wait. */
export const awaitedAnnotation = "wherry.io/awaited";

export const isAwaitedByDeploy = (pod: Observed<Pod>): boolean =>
  pod.metadata.annotations?.[awaitedAnnotation] === (sandboxChangedAt(pod) ?? null);

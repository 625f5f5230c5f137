/**
 * Computes how long to wait before replacing a pod that a node rejected. An immediate replacement is usually rejected
 * too.
 */

import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import { composeSettingsOf } from "../../../wherry_api/deploy/compose_settings.ts";
import type { ObservedPod } from "../../pod_state.ts";

const firstDelayMs = 2000;
const maxDelayMs = 5 * 60_000;
const rejectionWindowMs = 60 * 60_000;

/**
 * Whether a node rejected the pod. For a Compose service, this also includes a pod that failed because its containers
 * exited and were not restarted. Such a pod has no `status.reason`.
 */
function isRejected(pod: ObservedPod): boolean {
  const { phase, reason, message = "" } = pod.status;
  if (phase !== "Failed") return false;
  return message.startsWith("Pod was rejected") || (!reason && composeSettingsOf(pod) !== undefined);
}

/**
 * Returns how long to wait before creating replacement pods. The delay grows with each recent attempt that was
 * rejected. Rejected pods that were created in the same second count as one attempt.
 */
export function rejectionDelayMs(pods: readonly ObservedPod[], nowMs: number): number {
  const times = pods.filter(isRejected).map(({ metadata }) => timeMs(metadata.creationTimestamp) ?? 0);
  const attemptTimes = new Set(
    times.filter((atMs) => nowMs - atMs < rejectionWindowMs && atMs <= nowMs + firstDelayMs),
  );
  if (attemptTimes.size === 0) return 0;
  return Math.max(
    0,
    Math.max(...attemptTimes) + backoffDelayMs(attemptTimes.size - 1, firstDelayMs, maxDelayMs) - nowMs,
  );
}

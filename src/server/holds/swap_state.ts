import { containerStatusesOf, isReady } from "../../health/diagnosis/pod_view.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isStoppedByDeploy } from "../../wherry_api/deploy/compose_label.ts";

export interface SwappedService {
  readonly deployment: Observed<Deployment>;
  readonly pods: readonly Observed<Pod>[];
}

export const readyPodOf = (pods: SwappedService["pods"]) =>
  pods.find((pod) => isReady(pod) && pod.metadata.deletionTimestamp === undefined);

/** One crash does not count, because the container restarts at once, and its database may be up by then. */
const cannotRun = (pod: Observed<Pod>) =>
  pod.status.phase === "Succeeded" ||
  containerStatusesOf(pod).some(
    ({ state, restartCount }) =>
      (restartCount > 0 && !state?.running) || /BackOff|Err|Invalid/.test(state?.waiting?.reason ?? ""),
  );

/** Returns a new pod that is ready, or else how far the swap has come. */
export function swapState(
  before: SwappedService,
  { deployment: { metadata, spec }, pods }: SwappedService,
  keepsTemplate = false,
): Observed<Pod> | "unchanged" | "swapping" | "down" {
  if (metadata.deletionTimestamp || (spec.replicas === 0 && !isStoppedByDeploy(metadata.annotations))) return "down";
  const newPods = pods.filter((pod) => !before.pods.some((old) => old.metadata.uid === pod.metadata.uid));
  const hasBegun = keepsTemplate
    ? !pods.some((pod) => !newPods.includes(pod) && pod.metadata.deletionTimestamp === undefined)
    : metadata.generation !== before.deployment.metadata.generation && !spec.paused;
  if (!hasBegun) return "unchanged";
  return readyPodOf(newPods) ?? (newPods.some(cannotRun) ? "down" : "swapping");
}

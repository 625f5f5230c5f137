/**
 * Returns the kubelet's error message for a logs or exec request to a container that has not started yet. `reason`
 * comes from the container's `waiting` state.
 */
export function containerWaitingMessage(container: string, pod: string, reason: string): string {
  const explanation =
    reason === "ErrImagePull"
      ? "image can't be pulled"
      : reason === "ImagePullBackOff"
        ? "trying and failing to pull image"
        : reason;
  return `container ${JSON.stringify(container)} in pod ${JSON.stringify(pod)} is waiting to start: ${explanation}`;
}

/** Ends the kubelet's error message for the logs of a finished container that no longer exists. */
export const logRemovedText = "was removed with the container, which happens if the node's disk is nearly full";

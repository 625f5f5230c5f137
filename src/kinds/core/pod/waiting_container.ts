/**
 * The kubelet's message for a container that has no logs and cannot run commands yet. `reason` is from its `waiting`
 * state.
 */
export function waitingText(container: string, pod: string, reason: string): string {
  const why =
    reason === "ErrImagePull"
      ? "image can't be pulled"
      : reason === "ImagePullBackOff"
        ? "trying and failing to pull image"
        : reason;
  return `container ${JSON.stringify(container)} in pod ${JSON.stringify(pod)} is waiting to start: ${why}`;
}

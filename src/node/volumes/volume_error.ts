/** Thrown if a volume cannot be set up. The pod waits and retries, and `message` is reported as an event. */
export class VolumeError extends Error {
  override readonly name = "VolumeError";
  /** The reason of the event. */
  readonly reason: string = "FailedMount";
  /** The annotations of the event. */
  annotations: Record<string, string> | undefined;
  /** The description of the failure alone, without the `STEP for volume "NAME"` prefix of `message`. */
  readonly problem: string;

  /**
   * `volume` is the PersistentVolume's name, or the volume's name in the pod spec. `step` is the first part of the
   * message. It names the failed operation in the same words as the Kubernetes kubelet.
   */
  constructor(volume: string, problem: string, cause?: unknown, step = "MountVolume.SetUp failed") {
    super(`${step} for volume "${volume}" : ${problem}`, { cause });
    this.problem = problem;
  }
}

/** Thrown if the volume's claim cannot be resolved to a PersistentVolume yet. */
export class ClaimError extends VolumeError {
  constructor(volume: string, problem: string) {
    super(volume, problem);
    this.message = `Unable to attach or mount volumes: unmounted volumes=[${volume}], unattached volumes=[], failed to process volumes=[${volume}]: ${problem}`;
  }
}

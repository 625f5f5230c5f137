/** A volume cannot be set up. The pod waits and retries, and `message` is reported as an event. */
export class VolumeError extends Error {
  override readonly name = "VolumeError";
  /** Of the event. */
  readonly reason: string = "FailedMount";
  /** Without the volume's name. */
  readonly problem: string;

  /** `volume` is the PersistentVolume's name, or the volume's in the pod; `step` is what the kubelet of Kubernetes calls it. */
  constructor(volume: string, problem: string, cause?: unknown, step = "MountVolume.SetUp failed") {
    super(`${step} for volume "${volume}" : ${problem}`, { cause });
    this.problem = problem;
  }
}

/** One whose claim does not say yet which storage it is. */
export class ClaimError extends VolumeError {
  constructor(volume: string, problem: string) {
    super(volume, problem);
    this.message = `Unable to attach or mount volumes: unmounted volumes=[${volume}], unattached volumes=[], failed to process volumes=[${volume}]: ${problem}`;
  }
}

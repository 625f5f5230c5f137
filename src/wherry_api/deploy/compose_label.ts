/**
 * The label and annotation keys on the objects of Compose projects. This file imports nothing, so that the web console
 * can load it.
 */

export const composeProjectLabel = "compose.wherry.io/project";
/**
 * Marks the PVs and PVCs that Wherry creates for an image's VOLUME instructions. This string is used as:
 * - the key of a label;
 * - the key of the annotation that describes the volume;
 * - the name of the provisioner.
 */
export const imageVolumeKey = "compose.wherry.io/image-volume";
/**
 * The label on a Secret that holds a service's environment. Its value is the service's name. Older Secrets are kept for
 * rollbacks.
 */
export const composeEnvironmentLabel = "compose.wherry.io/environment";
/**
 * The key that marks a stopped workload.
 * - On a Deployment, it is an annotation that records the previous replica count.
 * - On a DaemonSet, it is added to the node selector. No node has this label, so all pods stop.
 */
export const stoppedKey = "compose.wherry.io/stopped";
/** The annotation on a stopped workload that lists the images its containers last ran, or is `stoppedByDeploy`. */
export const lastImagesAnnotation = "compose.wherry.io/last-images";
/** Marks a service that a deploy has stopped only until it has been replaced. */
export const stoppedByDeploy = "deploy";
/** The annotation on such a service that lists the one-shot services that it was stopped for, as KIND/NAME. */
export const stoppedForAnnotation = "compose.wherry.io/stopped-for";

/** Whether a deploy has stopped the service and not replaced it. It is then down, not stopped on purpose. */
export const isStoppedByDeploy = (annotations: Readonly<Record<string, string>> | null | undefined): boolean =>
  annotations?.[lastImagesAnnotation] === stoppedByDeploy && annotations[stoppedKey] !== undefined;
/**
 * Labels a pod that only pulls images for a deploy. The pod is not an app, and its containers are not meant to start.
 */
export const imagePullLabel = "wherry.io/image-pull";
/** Labels a pod that Wherry runs for itself in an app's namespace. Its exit is no crash of the app. */
export const helperLabel = "wherry.io/helper";
/** The `state.waiting.reason` that a container in an image-pull pod reports once its image has been pulled. */
export const imagePulledReason = "ImagePulled";
/**
 * Labels a `compose run` pod with the name of its Compose service. The pod lacks the service's usual label, so that it
 * gets no traffic.
 */
export const oneOffLabel = "compose.wherry.io/one-off";
/** Marks the pods of a one-shot service that runs only in a deploy, and not at `start` or `restart`. */
export const releaseCommandAnnotation = "wherry.io/release-command";
/** How long that service may run, as a duration such as "1h". */
export const releaseTimeoutAnnotation = "wherry.io/release-timeout";
/** Labels a `compose run` pod with the pod's name, so that a NetworkPolicy can select just that pod. */
export const runLabel = "compose.wherry.io/run";
/** Labels the objects and pods of a service's scheduled commands with the name of the service's workload. */
export const scheduledForLabel = "compose.wherry.io/scheduled-for";

type Labels = Readonly<Record<string, string>> | null | undefined;

interface Labelled {
  readonly name?: string | undefined;
  readonly labels?: Labels;
}

/**
 * Whether Wherry created the PVC for a VOLUME instruction in a workload's image. The second argument is the workload's
 * metadata. The match is by name and labels, because the pod spec does not list such a PVC.
 */
export function isImageVolumeOf(claim: Labelled, { name, labels }: Labelled): boolean {
  const isSameProject = claim.labels?.[composeProjectLabel] === labels?.[composeProjectLabel];
  return claim.labels?.[imageVolumeKey] !== undefined && isSameProject && claim.name?.startsWith(`${name}.`) === true;
}
/** Labels a `compose run` pod that does not override the command, and so runs as a copy of its service. */
export const runsServiceCommandLabel = "compose.wherry.io/copy";

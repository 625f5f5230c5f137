/** The keys that mark the objects of Compose projects. This file imports nothing, so that the console can load it. */

export const composeProjectLabel = "compose.wherry.io/project";
/** On volumes and claims: the key of a selection label and of an `ImageVolume` annotation, and the provisioner name. */
export const imageVolumeKey = "compose.wherry.io/image-volume";
/** On a Secret with a service's environment: the service's name. Older versions remain for rollbacks. */
export const environmentLabel = "compose.wherry.io/environment";
/** On a stopped workload: its number of replicas. In a stopped DaemonSet's node selector: a label that no node has. */
export const stoppedKey = "compose.wherry.io/stopped";
/** On a pod that only pulls images for a deploy. It is not an app, and its containers are not meant to start. */
export const imagePullLabel = "wherry.io/image-pull";
/** The waiting reason of such a pod's container, once its node has the image. */
export const imagePulledReason = "ImagePulled";
/** On a pod of `compose run`: its service. The pod lacks the service's own label, so that it gets no traffic. */
export const oneOffLabel = "compose.wherry.io/one-off";
/** On a pod of `compose run`: its name, by which its NetworkPolicy selects it. */
export const runLabel = "compose.wherry.io/run";

type Labels = Readonly<Record<string, string>> | null | undefined;

interface Labelled {
  readonly name?: string | undefined;
  readonly labels?: Labels;
}

/** Whether the claim records a VOLUME of the workload's image. Such a claim is not in the pod's spec. */
export function isImageVolumeOf(claim: Labelled, { name, labels }: Labelled): boolean {
  const isOfProject = claim.labels?.[composeProjectLabel] === labels?.[composeProjectLabel];
  return claim.labels?.[imageVolumeKey] !== undefined && isOfProject && claim.name?.startsWith(`${name}.`) === true;
}
/** On a `compose run` pod that was started with its service's own command. */
export const oneOffCopyLabel = "compose.wherry.io/copy";

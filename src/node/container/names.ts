/**
 * Container names and labels as cri-dockerd and dockershim write them, plus the labels that mark a container as managed
 * by Wherry.
 */
export interface PodIdentity {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
}

export const labels = {
  podName: "io.kubernetes.pod.name",
  podNamespace: "io.kubernetes.pod.namespace",
  podUid: "io.kubernetes.pod.uid",
  containerName: "io.kubernetes.container.name",
  type: "io.kubernetes.docker.type",
  /** The cluster's UID. Only containers with this cluster's UID are listed, stopped or removed. */
  cluster: "io.wherry.cluster",
  attempt: "io.wherry.attempt",
  sandbox: "io.wherry.sandbox",
  podLimits: "io.wherry.pod-limits",
  podAddress: "io.wherry.pod-address",
  image: "io.wherry.image",
  shareProcesses: "io.wherry.share-processes",
  /** Marks the sandbox of a pod that shares its containerd shim with other pods. */
  sharedShim: "io.wherry.shared-shim",
  /** Marks a short-lived container that is used to read files from an image. */
  imageReader: "io.wherry.image-reader",
} as const;

/** The container name that a sandbox uses in its Docker name and labels. */
export const sandboxName = "POD";

export function containerNameOf(container: string, pod: PodIdentity, attempt: number): string {
  return `k8s_${container}_${pod.name}_${pod.namespace}_${pod.uid}_${attempt}`;
}

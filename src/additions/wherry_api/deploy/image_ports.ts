/**
 * The ports that a Compose service's image declares with EXPOSE. The node reports them in a pod condition, because only
 * the node can inspect the image.
 */

/** A pod condition whose message lists the TCP ports in ascending order: "80,443". */
export const imagePortsCondition = "compose.wherry.io/ImagePorts";
/** The `targetPort` name that refers to the image's lowest exposed TCP port. Traefik picks the same port by default. */
export const imagePortName = "image-port";

interface PodView {
  readonly status: {
    readonly conditions?: readonly { readonly type: string; readonly message?: string | undefined }[] | undefined;
  };
}

export interface ImagePort {
  readonly name?: string;
  readonly containerPort: number;
  readonly protocol: "TCP";
}

/**
 * The ports that the pod's image exposes. Empty until its container has been created, and for pods that are not from a
 * Compose file.
 */
export function imagePortsOf({ status }: PodView): ImagePort[] {
  const message = status.conditions?.find(({ type }) => type === imagePortsCondition)?.message ?? "";
  return message
    .split(",")
    .map(Number)
    .filter((port) => Number.isInteger(port) && port >= 1 && port <= 65535)
    .map((containerPort, at) => ({ ...(at === 0 ? { name: imagePortName } : {}), containerPort, protocol: "TCP" }));
}

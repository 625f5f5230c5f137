/**
 * The ports that a Compose service's image declares with EXPOSE. The node reports them in a pod condition, because only
 * the node can inspect the image.
 */

/** A pod condition whose message lists the TCP ports in ascending order: "80,443". */
export const imagePortsCondition = "compose.wherry.io/ImagePorts";
/** The `targetPort` name for the image's lowest exposed TCP port that may serve HTTP. */
export const imagePortName = "image-port";

/** Returns the name by which the owner knows a Service: "web" for the extra Service "web-image-port". */
export const displayedServiceName = (name: string): string => name.replace(/-image-port$/, "");

/** SSH, mail, DNS, databases and Node.js's debugger. */
const otherProtocolPorts = [22, 2222, 25, 465, 587, 1025, 53, 3306, 5432, 6379, 27017, 9229];

/** Whether a domain may get this port without the owner naming it. */
export const mayServeHttp = (port: number): boolean => !otherProtocolPorts.includes(port);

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
  const ports = message
    .split(",")
    .map(Number)
    .filter((port) => Number.isInteger(port) && port >= 1 && port <= 65535);
  const namedPort = ports.find(mayServeHttp);
  return ports.map((containerPort) => ({
    ...(containerPort === namedPort ? { name: imagePortName } : {}),
    containerPort,
    protocol: "TCP",
  }));
}

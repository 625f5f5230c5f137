/** Identifies the images that the cluster has built, and the Compose services that serve requests with them. */

/** `.invalid` never resolves (RFC 2606), so no registry can serve other content under such a name. */
export const builtImagePrefix = "wherry.invalid/";

interface Container {
  readonly image?: string | undefined;
  readonly ports?: readonly unknown[] | undefined;
}

/**
 * Whether an exit with 0 is a failure of a Compose service, rather than its completion. It is if the service is built,
 * has a port, and starts its new pod first, which sets `minReadySeconds`.
 */
export const mustKeepRunning = (minReadySeconds: unknown, containers: readonly Container[]): boolean =>
  Boolean(minReadySeconds) &&
  containers.some(({ image, ports }) => image?.startsWith(builtImagePrefix) && ports?.length);

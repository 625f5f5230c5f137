/** Identifies the images that the cluster has built, and the Compose services that serve requests with them. */

/** `.invalid` never resolves (RFC 2606), so no registry can serve other content under such a name. */
export const builtImagePrefix = "wherry.invalid/";

interface Container {
  readonly image?: string | undefined;
  readonly ports?: readonly unknown[] | undefined;
  readonly startupProbe?: unknown;
  readonly readinessProbe?: unknown;
}

/**
 * Whether an exit with 0 is a failure of a Compose service, rather than its completion. It is if the service is built
 * and has a port. A container does not list a port that is only exposed, but such a service has a probe and
 * `minReadySeconds` if it starts its new pod first.
 */
export const mustKeepRunning = (minReadySeconds: unknown, containers: readonly Container[]): boolean =>
  containers.some(
    ({ image, ports, startupProbe, readinessProbe }) =>
      image?.startsWith(builtImagePrefix) && (ports?.length || (minReadySeconds && (startupProbe ?? readinessProbe))),
  );

/**
 * Recognizes images that the cluster built, and decides whether a Compose service with such an image must keep running.
 */

/**
 * The name prefix of images that the cluster built. `.invalid` never resolves (RFC 2606), so no registry can serve a
 * different image under the same name.
 */
export const builtImagePrefix = "wherry.invalid/";

interface Container {
  readonly image?: string | undefined;
  readonly ports?: readonly unknown[] | undefined;
  readonly startupProbe?: unknown;
  readonly readinessProbe?: unknown;
}

/**
 * Whether a Compose service is a long-running server, for which even exit code 0 is a failure. A service counts as a
 * server if the cluster built its image and the service has a port. The container's `ports` lists only published ports,
 * so a port that is merely exposed has to be inferred. A service with an exposed port gets a probe and
 * `minReadySeconds` if it uses rolling updates. That combination is therefore taken as evidence of a port.
 */
export const mustKeepRunning = (minReadySeconds: unknown, containers: readonly Container[]): boolean =>
  containers.some(
    ({ image, ports, startupProbe, readinessProbe }) =>
      image?.startsWith(builtImagePrefix) && (ports?.length || (minReadySeconds && (startupProbe ?? readinessProbe))),
  );

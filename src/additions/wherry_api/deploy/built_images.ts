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
 * server if the cluster built its image and it has a port.
 *
 * A port that is exposed but not published is missing from the container's `ports`. A probe together with
 * `minReadySeconds` therefore also counts as a port. A service with an exposed port has both if its updates start the
 * new pod before they stop the old pod.
 */
export const mustKeepRunning = (minReadySeconds: unknown, containers: readonly Container[]): boolean =>
  containers.some(
    ({ image, ports, startupProbe, readinessProbe }) =>
      image?.startsWith(builtImagePrefix) && (ports?.length || (minReadySeconds && (startupProbe ?? readinessProbe))),
  );

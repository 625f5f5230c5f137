/**
 * Recognizes images that the cluster built, and decides whether a Compose service with such an image must keep running.
 */

/**
 * The name prefix of images that the cluster built. `.invalid` never resolves (RFC 2606), so no registry can serve a
 * different image under the same name.
 */
export const builtImagePrefix = "wherry.invalid/";

/** The ConfigMap in kube-system that lists a namespace's built images has this prefix and the namespace as its name. */
export const imageListPrefix = "wherry-built-images-";

/** The ConfigMap that stands in for a project's Docker tags has this prefix and the project as its name. */
export const buildTagsPrefix = "wherry-builds.";
export const buildTagsKey = "builds.json";

interface Container {
  readonly image?: string | undefined;
  readonly ports?: readonly unknown[] | undefined;
  readonly startupProbe?: unknown;
  readonly readinessProbe?: unknown;
}

/**
 * Whether a Compose service is a long-running server, for which even exit code 0 is a failure. A service counts as a
 * server if the cluster built its image and the service has a port. There are two signs of a port:
 * - A published port is listed in the container's `ports`.
 * - A port that is only exposed is not listed there. But if such a service uses rolling updates, Wherry gives it both a
 *   probe and `minReadySeconds`, so this function looks for those two settings.
 */
export const mustKeepRunning = (minReadySeconds: unknown, containers: readonly Container[]): boolean =>
  containers.some(
    ({ image, ports, startupProbe, readinessProbe }) =>
      image?.startsWith(builtImagePrefix) && (ports?.length || (minReadySeconds && (startupProbe ?? readinessProbe))),
  );

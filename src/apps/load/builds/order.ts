/** Orders a project's builds, so that an image is built before the images that are based on it. Does no I/O. */
import { baseImagesToCopy } from "../../builds/node/base_images.ts";
import { type ServiceBuild, shortImageName } from "../../compose/pods/service_builds.ts";
import { DeployError } from "../../model/api/context.ts";
import { type PreparedBuild, servicePrefix } from "./files/prepare.ts";

export type PreparedService = ServiceBuild & PreparedBuild;

export interface OrderedBuild extends PreparedService {
  /** Maps each image name in the Dockerfile to the service that builds that image. External images are not listed. */
  readonly baseServices: ReadonlyMap<string, string>;
}

/**
 * Sorts `builds` so that base images come first. The services in `alreadyBuilt` can serve as bases without being
 * rebuilt.
 */
export function inBuildOrder(
  builds: readonly PreparedService[],
  alreadyBuilt: readonly Pick<ServiceBuild, "service" | "image">[],
): OrderedBuild[] {
  const available = [...builds, ...alreadyBuilt];
  const ordered = new Map<string, OrderedBuild>();
  const visit = (service: string, dependents: readonly string[]) => {
    if (dependents.includes(service))
      throw new DeployError(`the builds depend on each other in a cycle: ${[...dependents, service].join(", ")}`);
    if (!available.some((other) => other.service === service))
      throw new DeployError(
        `services.${dependents.at(-1)}.build.additional_contexts: the service ${service} is not built. Give it a build section, and enable its profile if it has one`,
      );
    const build = builds.find((other) => other.service === service);
    if (build === undefined || ordered.has(service)) return;
    const baseServices = baseServicesOf(build, available);
    for (const base of baseServices.values()) visit(base, [...dependents, service]);
    ordered.set(service, { ...build, baseServices });
  };
  for (const { service } of builds) visit(service, []);
  return [...ordered.values()];
}

/**
 * Finds the services whose images this build uses. A Dockerfile can refer to such an image through a `service:`
 * context, or by the tag that Docker Compose would give the image. The cluster does not create that tag, so the tag
 * must be mapped to its service. Otherwise, BuildKit would pull an unrelated image with the same name.
 */
function baseServicesOf(
  { image, build, spec }: PreparedService,
  available: readonly Pick<ServiceBuild, "service" | "image">[],
): Map<string, string> {
  const referencedImages = baseImagesToCopy({ ...spec, args: {}, contexts: [] }, "").map(shortImageName);
  const bases = new Map<string, string>();
  for (const other of available) {
    const tag = shortImageName(other.image);
    if (tag !== shortImageName(image) && referencedImages.includes(tag)) bases.set(tag, other.service);
  }
  for (const [name, source] of Object.entries(build.additional_contexts ?? {}))
    if (source.startsWith(servicePrefix)) bases.set(name, source.slice(servicePrefix.length));
    else bases.delete(name);
  return bases;
}

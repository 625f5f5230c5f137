/** Selects the image builds that a Compose command needs. This module does no I/O. */

import { type ServiceBuild, serviceBuilds } from "../../../apps/compose/pods/service_builds.ts";
import type { Project } from "../../../apps/compose/project/project.ts";
import { servicePrefix } from "../../../apps/load/builds/files/prepare.ts";
import { serviceSpec } from "../canonical_form.ts";

/** The builds of the project's enabled services. */
export function buildsOf(project: Project): ServiceBuild[] {
  const specs = new Map(Object.keys(project.services).map((service) => [service, serviceSpec(project, service)]));
  return serviceBuilds({ project, specs });
}

/**
 * Returns the builds of `services`, each preceded by the builds that it depends on. A build depends on the service NAME
 * if its `additional_contexts` contains `service:NAME`.
 */
export function withBaseBuilds(builds: readonly ServiceBuild[], services: readonly string[]): ServiceBuild[] {
  const unvisited = new Map(builds.map((build) => [build.service, build]));
  const visit = (service: string): ServiceBuild[] => {
    const found = unvisited.get(service);
    if (found === undefined) return [];
    unvisited.delete(service);
    const bases = Object.values(found.build.additional_contexts ?? {})
      .filter((source) => source.startsWith(servicePrefix))
      .flatMap((source) => visit(source.slice(servicePrefix.length)));
    return [...bases, found];
  };
  return services.flatMap(visit);
}

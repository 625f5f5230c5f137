/** Selects additional Compose services to convert, beyond those in the active profiles. */
import { isRecord } from "../../../lib/record.ts";
import { objectName } from "./names.ts";
import type { Project } from "./project.ts";

/** Returns `wanted` and their transitive dependencies, with dependencies first. */
export function withDependencies({ services }: Pick<Project, "services">, wanted: readonly string[]): string[] {
  const seen = new Set<string>();
  const ordered = new Set<string>();
  const visit = (name: string) => {
    const service = services[name];
    if (service === undefined || seen.has(name)) return;
    seen.add(name);
    const { depends_on: dependsOn, links, volumes_from: volumesFrom, network_mode: network } = service;
    if (isRecord(dependsOn)) Object.keys(dependsOn).forEach(visit);
    for (const entry of [links, volumesFrom, String(network).startsWith("service:") ? network : []].flat())
      if (typeof entry === "string") visit(entry.replace(/^service:/, "").split(":")[0] ?? "");
    ordered.add(name);
  };
  wanted.forEach(visit);
  return [...ordered];
}

/** Returns the guest services of inactive profiles. A guest is a service that runs in another service's pod. */
export function inactiveGuests({ inactiveServices = {} }: Project): string[] {
  return Object.keys(inactiveServices).filter((name) =>
    String(inactiveServices[name]?.network_mode).startsWith("service:"),
  );
}

/**
 * Enables guest services that are running although their profile is inactive. This matches Docker Compose, which leaves
 * such containers running. If the guests stayed disabled, the deploy would remove their containers from the shared pod.
 */
export function withRunningGuests(project: Project, runningServiceNames: readonly string[]): Project {
  const guests = inactiveGuests(project).filter((name) => runningServiceNames.includes(objectName(name)));
  if (guests.length === 0) return project;
  return withServicesEnabled(
    project,
    withDependencies({ services: { ...project.services, ...project.inactiveServices } }, guests),
  );
}

/** Returns the project with the named inactive services enabled. Their dependencies are not enabled. */
export function withServicesEnabled(project: Project, names: readonly string[]): Project {
  const entries = Object.entries(project.inactiveServices ?? {});
  const all = { ...project.services, ...Object.fromEntries(entries.filter(([name]) => names.includes(name))) };
  return {
    ...project,
    // Keep the services in Compose file order, because that determines the order of a pod's containers.
    services: Object.fromEntries(
      Object.entries(all).toSorted(
        ([a], [b]) => (project.serviceOrder?.indexOf(a) ?? 0) - (project.serviceOrder?.indexOf(b) ?? 0),
      ),
    ),
    inactiveServices: Object.fromEntries(entries.filter(([name]) => !names.includes(name))),
  };
}

/**
 * Compares the running containers and reachable endpoints with a project's Compose file. Each `find...` check returns
 * the first difference as text, or undefined.
 */
import type { Container, DeployCluster } from "./cluster.ts";
import { replicasOf } from "./markers.ts";
import {
  buildIdOf,
  environmentOf,
  hostName,
  imageName,
  type Project,
  type ProjectSettings,
  portCount,
  type Service,
} from "./project.ts";

/** The service behind each endpoint. Keys look like "port 1", "loopback port 1" and "route site0". */
export type PublishedEndpoints = ReadonlyMap<string, string>;

/**
 * Returns the ports and routes that should be reachable. A route that requires a login is omitted, because Wherry
 * cannot enforce the login and so must not publish the route.
 */
function expectedEndpoints(services: readonly Service[]): PublishedEndpoints {
  return new Map(
    services.flatMap(({ name, ports, route }) => [
      ...ports.map(({ offset, isLoopback }) => [`${isLoopback ? "loopback " : ""}port ${offset}`, name] as const),
      ...(route === undefined || route.hasLogin ? [] : [[`route ${route.host}`, name] as const]),
    ]),
  );
}

export async function probeEndpoints(
  cluster: DeployCluster,
  settings: ProjectSettings,
  hosts: Iterable<string>,
): Promise<PublishedEndpoints> {
  const found = new Map<string, string>();
  const recordIfReachable = (key: string, respondingService: string | undefined) =>
    respondingService !== undefined && found.set(key, respondingService.replace(`${settings.project}/`, ""));
  for (let number = 0; number < portCount; number++) {
    const port = settings.firstPort + number;
    if (!recordIfReachable(`port ${number}`, await cluster.respondingService({ port, address: "node" })))
      recordIfReachable(`loopback port ${number}`, await cluster.respondingService({ port, address: "loopback" }));
  }
  for (const host of hosts)
    recordIfReachable(
      `route ${host}`,
      await cluster.respondingService({ host: hostName(settings, host), lacksPassword: true }),
    );
  return found;
}

/** A rollback reopens no port, so a public port of its release also counts if it answers only on loopback. */
export function withPortsKeptLocal(project: Project, found: PublishedEndpoints): PublishedEndpoints {
  const expected = expectedEndpoints(project.services);
  return new Map(
    [...found].map(([key, name]) => {
      const publicKey = key.replace(/^loopback /, "");
      return [expected.has(publicKey) ? publicKey : key, name];
    }),
  );
}

export function findUnreachableEndpoint(project: Project, found: PublishedEndpoints): string | undefined {
  for (const [key, name] of expectedEndpoints(project.services))
    if (found.get(key) !== name) return `${key} reaches ${found.get(key) ?? "nothing"}, not ${name}`;
  return undefined;
}

export function findUnexpectedEndpoint(services: readonly Service[], found: PublishedEndpoints): string | undefined {
  const expected = expectedEndpoints(services);
  for (const [key, name] of found) if (!expected.has(key)) return `${key} still reaches ${name}`;
  return undefined;
}

export function findContainerMismatch(
  project: Project,
  settings: ProjectSettings,
  containers: readonly Container[],
): string | undefined {
  for (const service of project.services) {
    const { name } = service;
    const replicas = replicasOf(containers, name);
    if (replicas.length !== service.replicas) return `${name} has ${replicas.length} of ${service.replicas} containers`;
    const expectedEnvironment = environmentOf(project, settings, service);
    for (const { image, environment } of replicas) {
      if (environment.BUILD !== buildIdOf(service)) return `${name} runs the build ${environment.BUILD}`;
      if (!service.build && image !== imageName(service.image)) return `${name} runs ${image}`;
      const variable = ["LEVEL", "PASSWORD", "RELEASE"].find((key) => environment[key] !== expectedEnvironment[key]);
      if (variable !== undefined) return `${name} has ${variable}=${environment[variable]}`;
    }
  }
  return undefined;
}

export const formatContainerIds = (containers: readonly Container[]) =>
  containers
    .map(({ id, environment }) => `${environment.SERVICE}:${id.slice(0, 12)}`)
    .sort()
    .join(" ");

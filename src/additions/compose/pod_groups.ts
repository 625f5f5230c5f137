/**
 * Groups Compose services into pods. A service with `network_mode: service:NAME` runs in the pod of the service NAME,
 * which is called the pod's owner here.
 */
import { ComposeError } from "./compose_error.ts";
import type { ServiceSpec } from "./service_spec.ts";

type Specs = ReadonlyMap<string, ServiceSpec>;

/**
 * Returns the owner of the pod that `service` runs in. That is `service` itself unless it uses another service's
 * network.
 */
export function ownerOf(specs: Specs, service: string, path: readonly string[] = []): string {
  const other = /^service:(.*)$/.exec(specs.get(service)?.network_mode ?? "")?.[1];
  if (other === undefined) return service;
  const where = `services.${service}.network_mode`;
  if (!specs.has(other)) throw new ComposeError(`${where}: there is no service ${other}`);
  if (path.includes(service)) throw new ComposeError(`${where} forms a cycle: ${[...path, service].join(", ")}`);
  return ownerOf(specs, other, [...path, service]);
}

/** The services in the pod of `owner`, starting with the owner. */
export function membersOf(specs: Specs, owner: string): [string, ServiceSpec][] {
  const all = [...specs].filter(([service]) => ownerOf(specs, service) === owner);
  return [...all.filter(([service]) => service === owner), ...all.filter(([service]) => service !== owner)];
}

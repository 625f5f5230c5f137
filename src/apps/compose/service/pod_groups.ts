/**
 * Groups Compose services into pods. A service with `network_mode: service:NAME` runs in the pod of the service NAME,
 * which is called the pod's main service.
 */

import type { ServiceSpec } from "../project/service_spec.ts";
import { ComposeError } from "../syntax/compose_error.ts";

type Specs = ReadonlyMap<string, ServiceSpec>;

/**
 * Returns the main service of the pod that `service` runs in. That is `service` itself unless it uses another service's
 * network.
 */
export function mainServiceOf(specs: Specs, service: string, visitedServices: readonly string[] = []): string {
  const networkService = /^service:(.*)$/.exec(specs.get(service)?.network_mode ?? "")?.[1];
  if (networkService === undefined) return service;
  const fieldPath = `services.${service}.network_mode`;
  if (!specs.has(networkService)) throw ComposeError.at(fieldPath, `: there is no service ${networkService}`);
  if (visitedServices.includes(service))
    throw ComposeError.at(fieldPath, ` forms a cycle: ${[...visitedServices, service].join(", ")}`);
  return mainServiceOf(specs, networkService, [...visitedServices, service]);
}

/** Returns all services in the pod of `mainService`, with the main service first. */
export function servicesInPod(specs: Specs, mainService: string): [string, ServiceSpec][] {
  const members = [...specs].filter(([service]) => mainServiceOf(specs, service) === mainService);
  return [
    ...members.filter(([service]) => service === mainService),
    ...members.filter(([service]) => service !== mainService),
  ];
}

/**
 * Closes a Compose service's local ports to other apps. A deploy leaves them out of the generated policy, but a port
 * can also be closed by its Service's annotation alone, and a deploy by 0.6.0 writes them back. Pure.
 */
import type { Pod } from "../kinds/core/pod.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { matchesSelector } from "../kinds/meta/label_selector.ts";
import type { NetworkPolicy } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { equalJson } from "../lib/json/fields.ts";
import { localPortsOf, portIn, withoutPublicTargets } from "../wherry_api/networking/local_ports.ts";
import { isGenerated } from "./generated_policies.ts";

type Policy = DeepReadonly<NetworkPolicy>;

/** The container ports that the Service publishes only at 127.0.0.1, such as "5432/TCP". */
export function localTargetsOf(service: Observed<Service>): string[] {
  const local = localPortsOf(service);
  const ports = service.spec.ports ?? [];
  const open = ports.filter((port) => !local.includes(portIn(port, "port"))).map((port) => portIn(port, "targetPort"));
  return ports.map((port) => portIn(port, "targetPort")).filter((target) => !open.includes(target));
}

export function withoutLocalPorts(
  policies: readonly Policy[],
  services: readonly Observed<Service>[],
  podsIn: (namespace: string) => readonly Observed<Pod>[],
): Policy[] {
  const withLocalPorts = services.filter((service) => localPortsOf(service).length > 0);
  return policies.map((policy) => {
    const { namespace = "" } = policy.metadata ?? {};
    const { podSelector = {}, ingress } = policy.spec ?? {};
    const targets = withLocalPorts
      .filter(
        ({ metadata, spec }) => metadata.namespace === namespace && equalJson(spec.selector, podSelector.matchLabels),
      )
      .flatMap(localTargetsOf);
    if (targets.length === 0 || ingress === undefined || !isGenerated(policy)) return policy;
    // The owner may also have published the same container port on one of the host's addresses.
    const onHostAddresses = podsIn(namespace)
      .filter(({ metadata }) => matchesSelector(podSelector, metadata.labels ?? {}))
      .flatMap(({ spec }) => [...spec.containers, ...(spec.initContainers ?? [])])
      .flatMap(({ ports = [] }) => ports)
      .filter(({ hostPort, hostIP }) => hostPort && !hostIP?.startsWith("127."))
      .map((port) => portIn(port, "containerPort"));
    const closed = targets.filter((target) => !onHostAddresses.includes(target));
    return { ...policy, spec: { ...policy.spec, ingress: withoutPublicTargets(ingress, closed) } };
  });
}

/** The marks that say who may reach a published port. See "Local ports" in apps/plan/DESIGN.md. */
import { ipv4OnlyPortsAnnotation } from "../../kinds/core/service/annotations.ts";
import { fieldOf } from "../../lib/record.ts";

/** On a Service: the ports that each node serves only at 127.0.0.1, such as "5432/TCP,6379/TCP". */
export const localPortsAnnotation = "wherry.io/local-ports";
/** On a Compose service's Service or workload: the ports that its owner has made public. */
export const publicPortsAnnotation = "wherry.io/public-ports";
/**
 * On a Compose service's Service or workload: the protections that its open ports already bypassed when Wherry first
 * looked, such as "3000/TCP:login". Only a protection that is not listed closes a port.
 */
export const bypassedProtectionsAnnotation = "wherry.io/bypassed-protections";

export const loopbackAddress = "127.0.0.1";

/** The entries of an annotation that is a list. Undefined if the object does not have it. */
export function entriesOf(object: unknown, annotation: string): string[] | undefined {
  const text = fieldOf(object, "metadata", "annotations", annotation);
  return typeof text === "string" ? text.split(/[\s,]+/).filter((entry) => entry !== "") : undefined;
}

export const formatEntries = (entries: Iterable<string>): string => [...new Set(entries)].sort().join(",");

/** Owners write these lists by hand too, so the protocol may be missing or in lower case. */
const portsIn = (object: unknown, annotation: string): string[] =>
  (entriesOf(object, annotation) ?? []).map((entry) => (entry.includes("/") ? entry.toUpperCase() : `${entry}/TCP`));

export const localPortsOf = (service: unknown): string[] => portsIn(service, localPortsAnnotation);

/** Every release has marked the ports with the host address 0.0.0.0 as bound to IPv4, so they need no second mark. */
export const publicPortsOf = (object: unknown): string[] => [
  ...portsIn(object, publicPortsAnnotation),
  ...portsIn(object, ipv4OnlyPortsAnnotation),
];

/** Formats the number in the field `key` with the protocol of a Service's, container's or policy's port: "80/TCP". */
export const portIn = (port: unknown, key: string): string =>
  `${fieldOf(port, key)}/${fieldOf(port, "protocol") ?? "TCP"}`;

/** Removes container ports, such as "5432/TCP", from the rule of a generated NetworkPolicy that admits everyone. */
export function withoutPublicTargets<Rule>(rules: readonly Rule[], targets: readonly string[]): Rule[] {
  return rules.flatMap((rule) => {
    const ports = fieldOf(rule, "ports");
    if (fieldOf(rule, "from") !== undefined || !Array.isArray(ports) || ports.length === 0) return [rule];
    const remaining = ports.filter((port) => !targets.includes(portIn(port, "port")));
    // A rule without ports would admit every port.
    return remaining.length === 0 ? [] : [{ ...rule, ports: remaining }];
  });
}

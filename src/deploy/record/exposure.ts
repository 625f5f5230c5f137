/** The ports, routes and restrictions that objects stand for, in the form that a record stores. */
import type { AnyObject } from "../../client/rest/object.ts";
import { classify } from "../../ingress/annotations/catalog.ts";
import { fieldOf, isRecord } from "../../lib/record.ts";
import { containersOf, listAt } from "./workloads.ts";

const portText = (address: unknown, port: unknown, protocol: unknown) =>
  `${address || "0.0.0.0"}:${port}/${String(protocol ?? "TCP").toLowerCase()}`;

/** The ports of a LoadBalancer Service, or the host ports of a workload. */
export function portsOf(object: AnyObject): string[] {
  if (object.kind === "Service" && fieldOf(object, "spec", "type") === "LoadBalancer")
    return listAt(object, "spec", "ports").map((one) => portText("", fieldOf(one, "port"), fieldOf(one, "protocol")));
  return containersOf(object)
    .flatMap((container) => listAt(container, "ports"))
    .filter((one) => fieldOf(one, "hostPort"))
    .map((one) => portText(fieldOf(one, "hostIP"), fieldOf(one, "hostPort"), fieldOf(one, "protocol")));
}

/** Whether a host cannot publish both. */
export function isSamePort(a: string, b: string): boolean {
  const number = (port: string) => port.slice(port.lastIndexOf(":") + 1);
  return a === b || (number(a) === number(b) && [a, b].some((port) => port.startsWith("0.0.0.0:")));
}

export function routesOf(object: AnyObject): string[] {
  if (object.kind !== "Ingress") return [];
  const routes = listAt(object, "spec", "rules").flatMap((rule) =>
    listAt(rule, "http", "paths").map((one) => `${fieldOf(rule, "host") ?? "*"}${fieldOf(one, "path") ?? "/"}`),
  );
  return fieldOf(object, "spec", "defaultBackend") ? [...routes, "*/"] : routes;
}

/** Whether an allow-list admits every address. */
export const admitsAll = (ranges: string): boolean => /(^|[\s,])0\.0\.0\.0\/0/.test(ranges);

/** The names of an Ingress's annotations that require a login or limit the clients. Rate limits do not count. */
export function accessRules(annotations: Readonly<Record<string, string>> | null | undefined): string[] {
  return Object.entries(annotations ?? {}).flatMap(([key, given]) => {
    const value = String(given ?? "");
    const rule = classify(key);
    const name = (rule?.sameAs ?? key).replace(/^.*\//, "").replace("whitelist", "allowlist");
    const isOff = value === "" || rule?.noop?.test(value) || (name.startsWith("allowlist") && admitsAll(value));
    if (!rule?.restricts || rule.needs || isOff || (rule.risk && rule.risk(value) === undefined)) return [];
    if (/^auth-(type|url)$/.test(name)) return ["auth"];
    return /auth|allow|deny|source-range|middleware|snippet/.test(name) ? [name] : [];
  });
}

export type Direction = "Ingress" | "Egress";

/** Whether a NetworkPolicy has a rule that allows all traffic in the direction. */
export function allowsAll(policy: AnyObject, direction: Direction): boolean {
  return listAt(policy, "spec", direction.toLowerCase()).some(
    (rule) => isRecord(rule) && Object.values(rule).every((list) => [list ?? []].flat().length === 0),
  );
}

export function isolates(policy: AnyObject, direction: Direction): boolean {
  const types = listAt(policy, "spec", "policyTypes");
  if (types.length > 0) return types.includes(direction);
  return direction === "Ingress" || listAt(policy, "spec", "egress").length > 0;
}

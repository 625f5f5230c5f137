import type { ComposedObject, Context } from "./context.ts";
import { objectName } from "./names.ts";
import type { PortSpec, ServiceSpec } from "./service_spec.ts";
import { range } from "./short_syntax.ts";
import { runsToCompletion, selectorOf } from "./workload.ts";

/** Default ports of well-known images. Other services often refer to these by hostname only. */
const usual: readonly (readonly [RegExp, readonly number[]])[] = [
  [/postgres|postgis|pgvector|timescale/, [5432]],
  [/mysql|mariadb|percona/, [3306]],
  [/redis|valkey|keydb/, [6379]],
  [/mongo/, [27017]],
  [/rabbitmq/, [5672]],
  [/memcached/, [11211]],
  [/elasticsearch|opensearch/, [9200]],
  [/\bnats\b/, [4222]],
];

interface ExposedPort {
  readonly port: number;
  readonly protocol: "tcp" | "udp";
}

/**
 * In a Compose network, other services can reach every port of a service, declared or not. A Kubernetes Service needs a
 * list, so it gets the declared ports, the ports that other services' settings refer to, and the default ports of
 * databases. If no port is known, the Service is headless and all ports are reachable.
 */
export function servicesOf(context: Context, service: string, spec: ServiceSpec, words: string): ComposedObject[] {
  const { names, labels, note } = context;
  const name = names.get(service) ?? service;
  const selector = selectorOf(context, service);
  const others = [service, ...aliasesOf(context, service, spec)];
  const exposedPorts = exposedPortsOf(service, spec, others, words);
  // What ends when it is done serves nobody.
  if (exposedPorts.length === 0 && runsToCompletion(context, service, spec)) return [];
  const isHeadless = exposedPorts.length === 0 || spec.deploy?.endpoint_mode === "dnsrr";
  const inner = (called: string): ComposedObject => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: called, labels },
    spec: {
      selector,
      ...(isHeadless ? { clusterIP: "None" } : {}),
      ...(asksItself(spec, others) ? { publishNotReadyAddresses: true } : {}),
      ...(exposedPorts.length === 0 ? {} : { ports: exposedPorts.map((exposed) => portOf(exposed, exposed.port)) }),
    },
  });
  const outside = (spec.ports ?? []).filter(({ published, mode }) => published !== undefined && mode !== "host");
  const local = outside.filter(isLoopback);
  for (const { published, target } of local)
    note(
      `services.${service}.ports: ${published} is bound to localhost, so it is not published. To reach it, run: wherry port-forward service/${name} ${published}:${target}`,
    );
  const everywhere = outside.filter((port) => !isLoopback(port));
  for (const { published, host_ip: ip } of everywhere)
    if (ip !== undefined && !["0.0.0.0", "::"].includes(ip))
      note(`services.${service}.ports: ${published} is published on all addresses of the servers, not only on ${ip}`);
  for (const { published, target } of spec.ports ?? [])
    if (published === undefined)
      note(
        `services.${service}.ports: ${target} is reachable only from other services. To publish it on the servers, use "${target}:${target}"`,
      );
  for (const alias of others.slice(1).filter((one) => !isName(one)))
    note(`services.${service}: ${alias} is not a valid Service name, so other services must use ${name}`);
  // Once for IPv4 and once for IPv6 is once.
  const open = [...new Map(everywhere.map((port) => [`${port.protocol} ${port.published}`, port])).values()];
  const called = [...new Set([name, ...others.slice(1).flatMap((one) => (isName(one) ? [objectName(one)] : []))])];
  return [
    ...called.map(inner),
    ...(open.length === 0
      ? []
      : [
          {
            apiVersion: "v1",
            kind: "Service",
            metadata: { name: `${name.slice(0, 53)}-published`, labels },
            spec: {
              type: "LoadBalancer",
              selector,
              ports: open.map(({ target, published = target, protocol }) =>
                portOf({ port: published, protocol }, target),
              ),
            },
          },
        ]),
  ];
}

/** A health check that goes by the service's own name would never pass while only healthy pods have that name. */
function asksItself({ healthcheck }: ServiceSpec, names: readonly string[]): boolean {
  // The first word is a program, which may be called as the service is.
  const words = [healthcheck?.test ?? []]
    .flat()
    .join(" ")
    .replace(/^(CMD(-SHELL)? )?\S+/, "")
    .split(/[^\w.-]+/);
  return names.some((name) => words.includes(name));
}

const isLoopback = ({ host_ip: ip }: PortSpec) => ip !== undefined && /^127\.|^::1$/.test(ip);
const isName = (text: string) => /^[A-Za-z][\w-]*$/.test(text);

function portOf({ port, protocol }: ExposedPort, targetPort: number) {
  return { name: `${protocol}-${port}`, port, targetPort, protocol: protocol.toUpperCase() };
}

/** Other names by which the services know this one. */
function aliasesOf({ specs, names }: Context, service: string, spec: ServiceSpec): string[] {
  const own = Object.values(spec.networks ?? {}).flatMap(({ aliases = [] }) => aliases);
  const linked = [...specs.values()].flatMap(({ links = [] }) =>
    links.flatMap((link) => {
      const [other, alias] = link.split(":");
      return other === service && alias !== undefined ? [alias] : [];
    }),
  );
  const all = [...own, ...linked, ...(spec.container_name === undefined ? [] : [spec.container_name])];
  const taken = [...names.values()];
  return [...new Set(all)].filter((alias) => !taken.includes(alias.toLowerCase()));
}

function exposedPortsOf(service: string, spec: ServiceSpec, names: readonly string[], words: string): ExposedPort[] {
  const exposedPorts = new Map<string, ExposedPort>();
  const add = (port: number, protocol: ExposedPort["protocol"] = "tcp") => {
    if (port > 0 && port <= 65535) exposedPorts.set(`${protocol} ${port}`, { port, protocol });
  };
  for (const { target, protocol } of spec.ports ?? []) add(target, protocol);
  for (const text of spec.expose ?? []) {
    const [ports = "", protocol] = text.split("/");
    for (const port of range(ports, `services.${service}.expose`)) add(port, protocol === "udp" ? "udp" : "tcp");
  }
  for (const name of names) {
    const pattern = new RegExp(`(?<![\\w.-])${name.replaceAll(/[^\w-]/g, "\\$&")}:(\\d{2,5})(?!\\d)`, "g");
    for (const [, port] of words.matchAll(pattern)) add(Number(port));
  }
  const image = spec.image?.replace(/^.*\//, "").replace(/[:@].*$/, "") ?? "";
  // Nothing else tells of a port: then its name alone leads to all of them.
  if (exposedPorts.size > 0)
    for (const [pattern, ports] of usual) if (pattern.test(image)) for (const port of ports) add(port);
  return [...exposedPorts.values()].sort((a, b) => a.port - b.port);
}

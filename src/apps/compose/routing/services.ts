import {
  allAddressesAnnotation,
  allPortsAnnotation,
  dnsAliasesAnnotation,
  ipv4OnlyPortsAnnotation,
  ipv6Annotation,
  isDnsAlias,
  networksAnnotation,
  serveUnreadyAnnotation,
} from "../../../kinds/core/service/annotations.ts";
import { lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import { imagePortName } from "../../../wherry_api/deploy/image_ports.ts";
import { publicPortsAnnotation } from "../../../wherry_api/networking/local_ports.ts";
import { objectName } from "../project/names.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import { type ComposedObject, type ConversionContext, selectorOf } from "../service/context.ts";
import { networkNames, networkPoliciesOf } from "../service/networks.ts";
import { mainServiceOf, servicesInPod } from "../service/pod_groups.ts";
import { isLoopback, portsOf } from "../service/ports.ts";
import { parsePortRange } from "../syntax/short_syntax.ts";
import { ingressesOf, namedPortServiceName, routesOf, targetsPortByName } from "./routes.ts";

interface ExposedPort {
  readonly port: number;
  readonly protocol: "tcp" | "udp";
}

/**
 * Builds the Kubernetes Services, the NetworkPolicy and the Ingresses for a Compose service's pod.
 *
 * As in a Compose network, every port of the pod is reachable through its Service, whether or not the Service lists
 * that port. Ingresses and `port-forward`, however, work only with listed ports. The Services therefore list each port
 * that the Compose file declares, or that appears as NAME:PORT in `configText` (the text of the project's settings and
 * configuration files).
 */
export function networkObjectsOf(
  context: ConversionContext,
  service: string,
  spec: ServiceSpec,
  configText: string,
): ComposedObject[] {
  const { objectNames, labels, specs, note } = context;
  const name = objectNames.get(service) ?? service;
  const selector = selectorOf(context, service);
  // The "members" of the pod are this Compose service and the services that share its network namespace through
  // `network_mode`.
  const members = servicesInPod(specs, service);
  const routes = members.map(([member, memberSpec]) => [member, routesOf(context, member, memberSpec)] as const);
  const routedPorts = routes.flatMap(([, memberRoutes]) => memberRoutes.flatMap(({ port }) => port ?? []));
  const dockerNames = dockerDnsNames(context, service, spec);
  const knownPorts = exposedPortsOf(service, spec, dockerNames, configText, routedPorts);
  const exposedPorts = knownPorts.length > 0 ? knownPorts : builtImagePorts(context, service, spec);
  const serviceNames = serviceNamesOf(context, service, spec);
  const aliases = [...new Set(dockerNames.map((one) => one.toLowerCase()))].filter(
    (one) => !serviceNames.includes(one),
  );
  for (const alias of aliases.filter((one) => !isDnsAlias(one)))
    note`InvalidAlias: services.${service}: ${alias} is not a valid DNS name, so other services must use ${name}`;
  const networks = networkNames(context, service, spec);
  noteDnsDifferences(context, service, spec);
  const clusterIpService = (serviceName: string): ComposedObject => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: {
      name: serviceName,
      labels,
      annotations: {
        [allPortsAnnotation]: "true",
        [serveUnreadyAnnotation]: "true",
        ...(networks.length === 0 ? {} : { [networksAnnotation]: networks.join(",") }),
        ...(serviceName === name ? { [dnsAliasesAnnotation]: aliases.filter(isDnsAlias).join(",") } : {}),
      },
    },
    spec: {
      selector,
      ...(spec.deploy?.endpoint_mode === "dnsrr" ? { clusterIP: "None" } : {}),
      ...(exposedPorts.length === 0 ? {} : { ports: exposedPorts.map((exposed) => portOf(exposed, exposed.port)) }),
    },
  });
  const { loadBalancerPorts, hostPorts, ipv4OnlyPorts, publicPorts } = portsOf(context, service, spec);
  const ipv6Choice = spec.annotations?.[ipv6Annotation] ?? spec.labels?.[ipv6Annotation];
  const publishedService: ComposedObject = {
    apiVersion: "v1",
    kind: "Service",
    metadata: {
      name: `${name.slice(0, 53)}-published`,
      labels,
      annotations: {
        [serveUnreadyAnnotation]: "true",
        [allAddressesAnnotation]: "true",
        ...(ipv6Choice ? { [ipv6Annotation]: ipv6Choice } : {}),
        ...(ipv4OnlyPorts.length === 0 ? {} : { [ipv4OnlyPortsAnnotation]: ipv4OnlyPorts.join() }),
        ...(publicPorts.ofLoadBalancer.length > 0 && { [publicPortsAnnotation]: publicPorts.ofLoadBalancer.join() }),
      },
    },
    spec: {
      type: "LoadBalancer",
      // Disable node ports, because they would publish the service on ports that the Compose file does not list.
      allocateLoadBalancerNodePorts: false,
      selector,
      ports: loadBalancerPorts.map(({ target, published: port = target, protocol }) =>
        portOf({ port, protocol }, target),
      ),
    },
  };
  // An Ingress that names no port points at this Service, which targets the lowest TCP port that the image exposes.
  const imagePortServiceObject: ComposedObject = {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: namedPortServiceName(name), labels, annotations: { [serveUnreadyAnnotation]: "true" } },
    spec: { selector, ports: [{ name: "http", port: 80, targetPort: imagePortName, protocol: "TCP" }] },
  };
  const usesImagePort = routes.some(([, memberRoutes]) => memberRoutes.some(targetsPortByName));
  if (usesImagePort && !context.domains.some((one) => one.service === service))
    note`LowestPort: services.${service}.labels: no port is given, so requests go to the lowest port that the image exposes, except ports such as SSH's`;
  // The planner removes the ports that it closes (apps/plan/ports/local_ports.ts).
  const publishedTargets = [...loadBalancerPorts, ...hostPorts.filter((port) => !isLoopback(port))].map(
    ({ target, protocol }) => ({
      port: target,
      protocol: protocol.toUpperCase(),
    }),
  );
  return [
    ...networkPoliciesOf(context, service, spec, selector, publishedTargets),
    ...serviceNames.map(clusterIpService),
    ...(loadBalancerPorts.length === 0 ? [] : [publishedService]),
    ...(usesImagePort ? [imagePortServiceObject] : []),
    ...routes.flatMap(([member, memberRoutes]) => ingressesOf(context, member, name, memberRoutes)),
  ];
}

/**
 * Returns the TCP ports that a built service is expected to listen on, according to its image's EXPOSE. A worker often
 * runs the web server's image and listens on nothing, so EXPOSE counts only for the one service that runs the image's
 * own command. Disabling the health check opts out, because the port would be probed.
 */
function builtImagePorts({ specs, builtImages }: ConversionContext, service: string, spec: ServiceSpec): ExposedPort[] {
  const inputsOf = (name: string) => JSON.stringify(specs.get(name)?.build ?? builtImages.get(name)?.image);
  const image = builtImages.get(service);
  const usersOfCommand = [...specs].filter(
    ([name, { command, entrypoint }]) =>
      !command &&
      !entrypoint &&
      (builtImages.get(name)?.image === image?.image || inputsOf(name) === inputsOf(service)),
  );
  const isCheckDisabled = spec.healthcheck?.disable === true || spec.healthcheck?.test?.[0] === "NONE";
  if (isCheckDisabled || usersOfCommand.length !== 1 || usersOfCommand[0]?.[0] !== service) return [];
  return (image?.ports ?? []).flatMap(({ port, protocol }) => (protocol === "TCP" ? { port, protocol: "tcp" } : []));
}

function noteDnsDifferences(context: ConversionContext, service: string, spec: ServiceSpec): void {
  const { specs, note } = context;
  const networksOf = (name: string, serviceSpec: ServiceSpec) => networkNames(context, name, serviceSpec).sort().join();
  for (const alias of aliasesOf(context, service, spec))
    for (const [other, otherSpec] of specs) {
      const isShared = other !== service && [other, ...aliasesOf(context, other, otherSpec)].includes(alias);
      if (isShared && (other === alias || networksOf(other, otherSpec) !== networksOf(service, spec)))
        note`SharedAlias: services.${service}: ${alias} is also a name of ${other}, and it does not depend on the client's networks or links as in Docker. Use distinct names`;
    }
}

/**
 * Returns the names of the ClusterIP Services to create for a Compose service: its own name, and each valid alias that
 * no other Compose service uses.
 */
export function serviceNamesOf(context: ConversionContext, service: string, spec: ServiceSpec): string[] {
  const { specs, objectNames } = context;
  if (spec.network_mode === "none" || mainServiceOf(specs, service) !== service) return [];
  const aliasObjectNames = (owner: string, ownerSpec: ServiceSpec) =>
    aliasesOf(context, owner, ownerSpec).flatMap((alias) =>
      /^[A-Za-z][\w-]*$/.test(alias) ? [objectName(alias)] : [],
    );
  const ownAliases = aliasObjectNames(service, spec);
  const otherAliases =
    ownAliases.length === 0
      ? []
      : [...specs].flatMap(([other, otherSpec]) => (other === service ? [] : aliasObjectNames(other, otherSpec)));
  const taken = new Set([...objectNames.values(), ...otherAliases]);
  return [...new Set([objectNames.get(service) ?? service, ...ownAliases.filter((alias) => !taken.has(alias))])];
}

/** All names that Docker's DNS server would resolve to the service. */
export function dockerDnsNames(context: ConversionContext, service: string, spec: ServiceSpec): string[] {
  const { hostname, domainname, container_name: containerName } = spec;
  return [
    service,
    ...aliasesOf(context, service, spec),
    ...(containerName === undefined ? [`${context.project.name}-${service}-1`] : []),
    ...(hostname ? [hostname] : []),
    ...(hostname && domainname ? [`${hostname}.${domainname}`] : []),
  ];
}

function portOf({ port, protocol }: ExposedPort, targetPort: number) {
  return { name: `${protocol}-${port}`, port, targetPort, protocol: protocol.toUpperCase() };
}

/** The service's network aliases, link aliases and container name. */
function aliasesOf({ specs }: ConversionContext, service: string, spec: ServiceSpec): string[] {
  const networkAliases = Object.values(spec.networks ?? {}).flatMap(({ aliases = [] }) => aliases);
  const linkAliases = [...specs.values()].flatMap(({ links = [] }) =>
    links.flatMap((link) => {
      const [other, alias] = link.split(":");
      return other === service && alias !== undefined ? [alias] : [];
    }),
  );
  const all = [...networkAliases, ...linkAliases, ...(spec.container_name === undefined ? [] : [spec.container_name])];
  return [...new Set(all)];
}

function exposedPortsOf(
  service: string,
  spec: ServiceSpec,
  names: readonly string[],
  configText: string,
  routedPorts: readonly number[],
): ExposedPort[] {
  const exposedPorts = new Map<string, ExposedPort>();
  const add = (port: number, protocol: ExposedPort["protocol"] = "tcp") => {
    if (port > 0 && port <= 65535) exposedPorts.set(`${protocol} ${port}`, { port, protocol });
  };
  for (const { target, protocol } of spec.ports ?? []) add(target, protocol);
  for (const port of routedPorts) add(port);
  for (const text of spec.expose ?? []) {
    const [ports = "", protocol] = text.split("/");
    for (const port of parsePortRange(ports, `services.${service}.expose`))
      add(port, protocol === "udp" ? "udp" : "tcp");
  }
  for (const name of names) {
    const pattern = new RegExp(`(?<![\\w.-])${name.replaceAll(/[^\w-]/g, "\\$&")}:(\\d{2,5})(?!\\d)`, "g");
    for (const [, port] of configText.matchAll(pattern)) add(Number(port));
  }
  for (const port of lookUpImage(spec.image).likelyPorts) add(port);
  return [...exposedPorts.values()].sort((a, b) => a.port - b.port);
}

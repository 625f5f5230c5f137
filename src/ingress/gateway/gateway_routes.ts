import { createHash } from "node:crypto";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { GatewayClass } from "../../kinds/gateway/gateway_class.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { HttpBackend, HttpCertificate, HttpListener } from "../http_state.ts";
import { gatewayClaims } from "../owners/host_claims.ts";
import { HostOwners } from "../owners/host_owners.ts";
import { sourceKeyOf } from "../owners/namespace_limits.ts";
import type { OfferedCertificate } from "../owners/owned_certificates.ts";
import { attachRoutes, type ServedGateway, servedGateways } from "./attachment.ts";
import type { PolicyReport } from "./backend_tls.ts";
import type { GatewayCondition, GatewayObjects, PortProblem } from "./gateway_objects.ts";
import { gatewayServiceName, portServiceName } from "./gateway_service.ts";
import { protocolFamily, type ResolvedListener } from "./listeners.ts";
import { gatewayHosts, tlsRoutesOf } from "./port_table.ts";
import { type GatewayReport, gatewayReport } from "./reports.ts";
import { RouteAssignments, type RouteReport } from "./route_assignments.ts";
import { resolveCertificate } from "./tls_references.ts";

/**
 * The port of a TCP or UDP listener. Wherry exposes the port through a LoadBalancer Service, and forwards that
 * Service's traffic to `backends`.
 */
export interface ForwardedPort {
  /**
   * The two possible names ("NAMESPACE/NAME") of the Service that exposes the port. The first name applies if the
   * cluster has a load balancer address pool, and the second name applies otherwise.
   */
  readonly candidateServiceKeys: readonly string[];
  readonly port: number;
  readonly protocol: "TCP" | "UDP";
  readonly backends: readonly Pick<HttpBackend, "weight" | "endpoints">[];
}

export interface GatewayRoutes {
  readonly listeners: readonly HttpListener[];
  readonly forwardedPorts: readonly ForwardedPort[];
  readonly certificates: readonly OfferedCertificate[];
  /** The client certificates that the proxy presents to backends. */
  readonly clientCertificates: readonly HttpCertificate[];
  /** The GatewayClasses that Wherry serves. */
  readonly classes: readonly Observed<GatewayClass>[];
  readonly gateways: readonly GatewayReport[];
  /**
   * A report for every route, including routes that are not attached to any Gateway that Wherry serves. Those routes
   * need a report so that outdated entries are removed from their `status.parents`.
   */
  readonly routes: readonly RouteReport[];
  readonly policies: readonly PolicyReport[];
  /** The Gateways and ListenerSets that declare the programmed listeners. */
  readonly parents: readonly { readonly kind: string; readonly parent: ResolvedListener["parent"] }[];
  /** Maps the backend list of each TLSRoute to that route's "kind/namespace/name". */
  readonly routeKeyByBackends: ReadonlyMap<readonly HttpBackend[], string>;
}

/**
 * Translates Gateways and their routes to the proxy's listeners and to status reports. The order of the input does not
 * matter.
 * - `owners` determines which namespace owns each hostname. Its default value considers only `objects`, and not the
 *   ownership that is recorded on Namespaces.
 * - `ingressHosts` lists the hostnames that Ingresses use.
 */
export function gatewayRoutes(
  objects: GatewayObjects,
  owners = new HostOwners(gatewayClaims(objects), []),
  ingressHosts: readonly string[] = [],
): GatewayRoutes {
  const { classes, gateways, listeners } = servedGateways(objects, owners);
  const clientCertificates = clientCertificatesOf(gateways, objects);
  const assignments = new RouteAssignments(objects, owners, clientCertificates.ids);
  const routes = attachRoutes(objects, listeners).map((route) => assignments.add(route));
  const programmedListeners = gateways.flatMap((served) => served.listeners).filter(({ isProgrammed }) => isProgrammed);
  const { listenersByPort, rejected } = groupByPort(programmedListeners);
  return {
    listeners: [...listenersByPort].map(([port, portListeners]) =>
      proxyListener(port, portListeners, assignments, port === 443 ? ingressHosts : [], owners),
    ),
    forwardedPorts: programmedListeners
      .filter(({ proxyPort }) => proxyPort === undefined)
      .map((listener) => forwardedPort(listener, assignments)),
    certificates: certificatesOf([...listenersByPort.values()].flat()),
    clientCertificates: clientCertificates.certificates,
    classes,
    gateways: gateways.map((served) =>
      gatewayReport(served, {
        attachedRoutes: (listener) => assignments.attachedRouteCount(listener),
        portProblem: (listener) => rejected.get(listener) ?? objects.portProblem?.(listener),
        clientCertificateProblem: clientCertificates.problems.get(served.gateway),
      }),
    ),
    routes,
    policies: assignments.policies.reports(),
    parents: [...new Map(programmedListeners.map((listener) => [listener.parent, parentKind(listener)]))].map(
      ([parent, kind]) => ({ kind, parent }),
    ),
    routeKeyByBackends: new Map(assignments.streams.map(({ backends, source }) => [backends, source])),
  };
}

const parentKind = ({ parent, gateway }: Pick<ResolvedListener, "parent" | "gateway">) =>
  parent === gateway ? "Gateway" : "ListenerSet";

function proxyListener(
  port: number,
  listeners: readonly ResolvedListener[],
  assignments: RouteAssignments,
  ingressHosts: readonly string[],
  owners: HostOwners,
): HttpListener {
  const listenersOnPort = new Set(listeners);
  const routes = assignments.routes.filter(({ listener }) => listenersOnPort.has(listener));
  const streams = assignments.streams.filter(({ listener }) => listenersOnPort.has(listener));
  const { port: publicPort = port, protocol = "HTTP" } = listeners[0]?.spec ?? {};
  const hasTlsRoutes = listeners.some(({ spec }) => spec.protocol === "TLS");
  return {
    port,
    ...(publicPort === port ? {} : { publicPort }),
    tls: protocol !== "HTTP",
    hosts: gatewayHosts(listeners, routes, owners),
    ...(hasTlsRoutes && {
      tlsRoutes: tlsRoutesOf(listeners, streams, [...ingressHosts, ...routes.map(({ host }) => host)], owners),
    }),
  };
}

/**
 * Builds the forwarding entry for a TCP or UDP listener. If the listener has several routes, the oldest gets all
 * traffic.
 */
function forwardedPort(listener: ResolvedListener, { streams }: RouteAssignments): ForwardedPort {
  const { gateway, port, transport } = listener;
  const names = [gatewayServiceName(gateway), portServiceName(gateway, port, transport)];
  return {
    candidateServiceKeys: names.map((name) => `${gateway.metadata.namespace}/${name}`),
    port,
    protocol: transport,
    backends: streams.find((stream) => stream.listener === listener)?.backends ?? [],
  };
}

/**
 * Groups listeners by `proxyPort`, the port on which the ingress proxy listens. Several Gateways and Ingresses can
 * share a port, but they must use the same protocol. Port 80 is always HTTP, and port 443 is always HTTPS. On any other
 * port, the oldest Gateway decides. A listener with a different protocol is rejected.
 */
function groupByPort(listeners: readonly ResolvedListener[]) {
  const listenersByPort = new Map<number, ResolvedListener[]>();
  const rejected = new Map<ResolvedListener, PortProblem>();
  for (const listener of listeners) {
    const { proxyPort: port, spec } = listener;
    if (port === undefined || listener.awaitsNodePort) continue;
    const [first] = listenersByPort.get(port) ?? [];
    const establishedProtocol = { 80: "HTTP", 443: "HTTPS" }[port] ?? first?.spec.protocol ?? spec.protocol;
    if (protocolFamily(establishedProtocol) === protocolFamily(spec.protocol))
      listenersByPort.set(port, [...(listenersByPort.get(port) ?? []), listener]);
    else
      rejected.set(listener, {
        state: "unavailable",
        message: `port ${port} on the nodes is already used for ${establishedProtocol}`,
      });
  }
  return { listenersByPort, rejected };
}

function clientCertificatesOf(gateways: readonly ServedGateway[], objects: GatewayObjects) {
  const ids = new Map<Observed<Gateway>, string>();
  const problems = new Map<Observed<Gateway>, GatewayCondition>();
  const certificates = new Map<string, HttpCertificate>();
  for (const { gateway } of gateways) {
    const ref = gateway.spec.tls?.backend?.clientCertificateRef;
    if (ref === undefined) continue;
    const from = { kind: "Gateway", namespace: gateway.metadata.namespace ?? "" };
    const found = resolveCertificate(from, ref, "InvalidClientCertificateRef", objects);
    if ("reason" in found) {
      problems.set(gateway, found);
      continue;
    }
    // The ID is a hash of the certificate, so that connections opened with the old certificate are not reused after a
    // renewal.
    const id = createHash("sha256").update(found.certificate).digest("hex");
    ids.set(gateway, id);
    certificates.set(id, { id, hosts: [], certificate: found.certificate, key: found.key });
  }
  return { ids, problems, certificates: [...certificates.values()] };
}

/**
 * Returns the listeners' certificates, highest precedence first. The order matters because the proxy uses the first
 * matching certificate.
 */
function certificatesOf(listeners: readonly ResolvedListener[]): OfferedCertificate[] {
  const offersOf = ({ id, parent, gateway, hostname, certificates }: ResolvedListener) =>
    certificates.map(({ certificate, key, names }) => ({
      hosts: hostname === "" || certificates.length > 1 ? names : [hostname],
      certificate,
      key,
      namespace: parent.metadata.namespace ?? "",
      source: sourceKeyOf(parentKind({ parent, gateway }), parent),
      listener: id,
    }));
  // A listener with a hostname takes precedence over a listener for all hosts.
  return listeners.toSorted((a, b) => Number(a.hostname === "") - Number(b.hostname === "")).flatMap(offersOf);
}

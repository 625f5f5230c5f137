/** Decides what this server's proxy lets through the relay. Does no I/O. See `server/relay/DESIGN.md`. */
import type { HttpHost, HttpListener, HttpRoute, HttpState } from "../ingress/http_state.ts";
import { namespaceOfRoute } from "../ingress/owners/host_owners.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { isClosed } from "../wherry_api/networking/closed_service.ts";
import { consoleIngressRef } from "../wherry_api/networking/console_ingress.ts";
import type { Owner, Published } from "../wherry_api/networking/relay.ts";
import { findPortPublisher, relayApiPort } from "../wherry_api/networking/relay_ports.ts";
import type { PrivateRoute, RelayedPort, RelayState } from "./relay_state.ts";
import type { AdmittedClients } from "./route_policies.ts";
import { sourceRangesOf } from "./source_ranges.ts";
import type { EndpointAddress, Listener } from "./state.ts";

/** What the store says about an active relay. */
export interface RelaySettings extends Omit<RelayState, "domains" | "privateRoutes" | "ports" | "list"> {
  readonly published: Published;
  readonly listRevision: number;
}

export interface RelaySource {
  /** Resolves when `current` reflects the store. */
  readonly synced: Promise<unknown>;
  /** Undefined if this server must not dial. */
  current(): RelaySettings | undefined;
  onChange(listener: () => void): void;
}

export interface RelayInputs {
  readonly http: HttpState | undefined;
  readonly listeners: readonly Listener[];
  readonly apiServer: EndpointAddress | undefined;
  readonly admittedClients: AdmittedClients;
  servicesOf(namespace: string): readonly Observed<Service>[];
}

export function planRelay({ published, listRevision, ...link }: RelaySettings, inputs: RelayInputs): RelayState {
  const listeners = inputs.http?.listeners ?? [];
  const domains: string[] = [];
  const privateRoutes: PrivateRoute[] = [];
  for (const [domain, entries] of Map.groupBy(published.domains, (entry) => entry.domain)) {
    const owners = entries.map(({ owner }) => owner);
    if (!isHeldBy(owners, domain, listeners)) continue;
    domains.push(domain);
    const routes = listeners.flatMap(({ hosts }) => mostSpecific(hosts, domain)?.routes ?? []);
    const foreignKeys = new Set(routes.filter((route) => !isAllowedBeside(owners, route)).map(({ key }) => key));
    for (const key of foreignKeys) privateRoutes.push({ domain, key });
  }
  const ports = published.ports.flatMap(({ port, owner }) => relayedPort(port, owner, inputs) ?? []);
  if (published.isApiPublished && inputs.apiServer !== undefined)
    ports.push({ port: relayApiPort, target: inputs.apiServer, allowLists: [], isApi: true });
  const list = {
    revision: listRevision,
    domains: [...new Set(published.domains.map(({ domain }) => domain))],
    ports: [...published.ports.map(({ port }) => port), ...(published.isApiPublished ? [relayApiPort] : [])],
  };
  return { ...link, list, domains, ...(privateRoutes.length > 0 && { privateRoutes }), ports };
}

/** An undefined owner stands for the console. */
type Owners = readonly (Owner | undefined)[];

/** Whether an owner has a route for exactly this name, and no TLSRoute takes its connections. */
function isHeldBy(owners: Owners, domain: string, listeners: readonly HttpListener[]): boolean {
  const routes = listeners.flatMap(({ hosts }) => hosts.find(({ name }) => name === domain)?.routes ?? []);
  const modes = listeners.map(({ tlsRoutes = [] }) => mostSpecific(tlsRoutes, domain)?.mode ?? "https");
  return modes.every((mode) => mode === "https") && routes.some((route) => owners.some((one) => isRouteOf(one, route)));
}

function mostSpecific<Entry extends Pick<HttpHost, "name" | "wildcardLabels">>(
  entries: readonly Entry[],
  domain: string,
): Entry | undefined {
  const matches = ({ name, wildcardLabels }: Entry) => {
    if (!name.startsWith("*.")) return name === domain || name === "";
    return wildcardLabels === "one" ? domain.replace(/^[^.]+/, "*") === name : domain.endsWith(name.slice(1));
  };
  const rank = ({ name }: Entry) => (name === domain ? Number.MAX_SAFE_INTEGER : name.length);
  return entries.filter(matches).sort((a, b) => rank(b) - rank(a))[0];
}

function isRouteOf(owner: Owner | undefined, route: HttpRoute): boolean {
  if (owner === undefined)
    return route.key.startsWith(`ingress/${consoleIngressRef.namespace}/${consoleIngressRef.name}/`);
  return namespaceOfRoute(route) === owner.namespace && route.app === owner.app;
}

/** Wherry's ACME responses have no namespace. A route without an app, such as a redirect, goes with its namespace. */
function isAllowedBeside(owners: Owners, route: HttpRoute): boolean {
  const namespace = namespaceOfRoute(route);
  const isWithoutApp = (owner: Owner | undefined) => route.app === undefined && namespace === owner?.namespace;
  return namespace === undefined || owners.some((owner) => isRouteOf(owner, route) || isWithoutApp(owner));
}

function relayedPort(port: number, { namespace, app }: Owner, inputs: RelayInputs): RelayedPort | undefined {
  const { service } = findPortPublisher(inputs.servicesOf(namespace), app, port);
  if (service === undefined || isClosed(service.metadata)) return undefined;
  const { name = "" } = service.spec.ports?.find((one) => one.port === port && one.protocol !== "UDP") ?? {};
  const listener = inputs.listeners.find(({ key }) => key === `${namespace}/${service.metadata.name}:${name}/TCP`);
  if (listener?.frontend.type !== "clusterIP") return undefined;
  // The proxy connects as the node, which every NetworkPolicy admits, so it checks the visitor in their place.
  const policies = listener.endpoints.map((pod) => inputs.admittedClients(pod.address, pod.port, "TCP"));
  const allowLists = [sourceRangesOf(service), ...policies].filter((list) => list !== undefined);
  if (allowLists.some((list) => list.length === 0)) return undefined;
  return {
    port,
    target: { address: listener.frontend.address, port },
    allowLists: [...new Map(allowLists.map((list) => [list.join(), list])).values()],
  };
}

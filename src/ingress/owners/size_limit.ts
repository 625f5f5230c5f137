/**
 * Keeps the ingress proxy's state within one size limit, which all namespaces share. Without a limit, one namespace
 * could make the state too large to send, and the proxy would stop receiving updates for every namespace.
 *
 * - A "source" identifies an API object, as "kind/namespace/name" in lower case.
 * - A "table" lists the routes of one host. A host's "owner" is the namespace that controls the hostname.
 * - A "broad" route has a wildcard host, or no host.
 * - An object that does not fit is "shed". Its routes are then "closed": they return 503.
 */
import { fairShare } from "../../lib/fair_share.ts";
import { closedRouteFilter } from "../annotations/closing.ts";
import type { GatewayRoutes } from "../gateway/gateway_routes.ts";
import { bySpecificity } from "../gateway/port_table.ts";
import type { HttpCertificate, HttpHost, HttpListener, HttpRoute, HttpState, TlsRoute } from "../http_state.ts";
import type { IngressRoutes } from "../ingress_routes.ts";
import { type HostOwners, namespaceOfRoute } from "./host_owners.ts";
import { ingressKeyOf, maxStateBytes } from "./namespace_limits.ts";
import { chooseCertificatesWithOffers } from "./owned_certificates.ts";
import { gatewayObjectsBySource } from "./shed_reports.ts";
import { StateSizes } from "./state_sizes.ts";

/**
 * The routes and certificates of one API object, which are served or shed together. An item is "charged" to one
 * namespace: its size counts against that namespace's share of the limit. If an object is charged to several
 * namespaces, it has one item per namespace.
 */
interface Item {
  readonly source: string;
  /** The namespace that is charged. */
  readonly namespace: string;
  /** The item's size if it is served, excluding `sharedValues`. */
  bytes: number;
  /** The item's size if it is shed, which leaves only its closed routes. */
  closedBytes: number;
  /** The CAs and backend client certificates that the item uses. The state has one copy of each. */
  readonly sharedValues: Set<string>;
}

export interface BudgetedState {
  readonly http: HttpState;
  /** Maps the source of each shed object to the namespace that exceeded its share. */
  readonly shed: ReadonlyMap<string, string>;
}

/** The proxy routes that were built from the Ingresses and the Gateway API objects. */
export interface Translation {
  readonly ingresses: IngressRoutes;
  readonly gateways: GatewayRoutes;
}

/**
 * Returns `state` unchanged if it fits. Otherwise, small namespaces keep everything, and the large namespaces split the
 * remaining space equally. Each large namespace fills its share with its oldest objects, and the rest are shed. Shed
 * routes return 503 instead of being removed, because requests could otherwise fall through to a route without access
 * control.
 */
export function applySizeLimit(state: HttpState, translation: Translation, limit = maxStateBytes): BudgetedState {
  const sizes = new StateSizes(state);
  if (sizes.total() <= limit) return { http: state, shed: new Map() };
  const budget = new Budget(state, translation, sizes);
  budget.chooseItemsToShed(limit);
  return budget.result();
}

const sourceOfRoute = ({ key }: HttpRoute) => key.split("/", 3).join("/");
const namespaceOfSource = (source: string) => source.split("/", 2)[1] ?? "";
/** Whether the host is a wildcard or matches all names. */
const isBroad = ({ name }: HttpHost) => name === "" || name.startsWith("*.");
const sum = (values: Iterable<number>) => [...values].reduce((a, b) => a + b, 0);

function closedRoute({ key, path, method, headers, query }: HttpRoute): HttpRoute {
  const conditions = { ...(method && { method }), ...(headers && { headers }), ...(query && { query }) };
  return { key, path, ...conditions, filters: [closedRouteFilter], backends: [] };
}

class Budget {
  readonly #state: HttpState;
  readonly #translation: Translation;
  readonly #owners: HostOwners;
  readonly #sizes: StateSizes;
  readonly #items = new Map<string, Item>();
  /**
   * For each host, the item that each of its routes belongs to, in the order of `host.routes`. An ACME challenge route
   * has no item.
   */
  readonly #routeItems = new Map<HttpHost, readonly (Item | undefined)[]>();
  readonly #tlsRouteItems = new Map<TlsRoute, Item>();
  readonly #certificateItems = new Map<HttpCertificate, Item>();
  /** Maps each table to the item that is charged for the table's overhead (its size without routes). */
  readonly #tableItems = new Map<HttpHost | TlsRoute, Item>();
  readonly #shed = new Set<Item>();
  /** The namespaces that exceed their share even if all their routes return 503. Their routes are removed. */
  readonly #removedNamespaces = new Set<string>();

  constructor(state: HttpState, translation: Translation, sizes: StateSizes) {
    const { ingresses, gateways } = translation;
    this.#state = state;
    this.#translation = translation;
    this.#owners = ingresses.owners;
    this.#sizes = sizes;
    for (const listener of state.listeners) this.#chargeListener(listener);
    // An "offer" is a certificate that an Ingress or a Gateway provides for some hosts.
    const offers = [...ingresses.certificates, ...gateways.certificates];
    const offerByHost = new Map(
      chooseCertificatesWithOffers(offers, this.#owners).map(({ served, offer }) => [served.hosts[0], offer]),
    );
    for (const certificate of state.certificates) {
      const offer = offerByHost.get(certificate.hosts[0]);
      if (offer !== undefined)
        this.#certificateItems.set(
          certificate,
          this.#charge(offer.source, offer.namespace, sizes.sizeOf(certificate), 0),
        );
    }
  }

  #charge(source: string, namespace: string, bytes: number, closedBytes: number, shared: readonly string[] = []): Item {
    const id = `${namespace} ${source}`;
    const item = this.#items.get(id) ?? {
      source,
      namespace,
      bytes: 0,
      closedBytes: 0,
      sharedValues: new Set<string>(),
    };
    this.#items.set(id, item);
    item.bytes += bytes;
    item.closedBytes += closedBytes;
    for (const value of shared) item.sharedValues.add(value);
    return item;
  }

  #chargeListener({ port, hosts, tlsRoutes = [] }: HttpListener): void {
    const sizes = this.#sizes;
    const broadRoutes = hosts.filter(isBroad).flatMap(({ routes }) => routes);
    const broadKeys = new Set(broadRoutes.map(({ key }) => key));
    const chargedKeys = new Set<string>();
    // On ports other than 80 and 443, a broad route may match hosts that other namespaces own. Each such host gets an
    // empty table, so that the broad route cannot serve that host. These tables exist only because of the broad route,
    // so charge them to the route's namespace instead of the host's owner.
    const broadRouteNamespace =
      port === 80 || port === 443 ? undefined : broadRoutes.map(namespaceOfRoute).find((name) => name !== undefined);
    // A table does not come from a single API object, so its source is "".
    const chargeTable = (table: HttpHost | TlsRoute, namespace: string | undefined, bytes: number) =>
      namespace !== undefined && this.#tableItems.set(table, this.#charge("", namespace, bytes, bytes));
    for (const host of hosts.toSorted((a, b) => bySpecificity(b.name, a.name))) {
      const owner = this.#owners.ownerOf(host.name);
      const tableNamespace = host.routes.length === 0 ? (broadRouteNamespace ?? owner) : owner;
      chargeTable(host, tableNamespace, sizes.sizeOf({ ...host, routes: [] }));
      const items = host.routes.map((route) => {
        const namespace = namespaceOfRoute(route);
        if (namespace === undefined) return undefined;
        // A broad route is copied into the table of every host that it applies to. Charge the first copy to the route's
        // namespace, and each further copy to the host's owner. Otherwise, a tenant could use up another tenant's share
        // just by adding hosts.
        const chargedNamespace =
          broadKeys.has(route.key) && chargedKeys.has(route.key) ? (owner ?? namespace) : namespace;
        const bytes = sizes.sizeOf(route);
        const closedBytes = sizes.sizeOf(closedRoute(route));
        return this.#charge(sourceOfRoute(route), chargedNamespace, bytes, closedBytes, sizes.sharedValuesOf(route));
      });
      for (const { key } of host.routes) chargedKeys.add(key);
      this.#routeItems.set(host, items);
    }
    const { listeners, routeKeyByBackends } = this.#translation.gateways;
    const originalTlsRoutes = listeners.find((listener) => listener.port === port)?.tlsRoutes ?? [];
    const sourceByName = new Map(
      originalTlsRoutes.map(({ name, backends }) => [name, routeKeyByBackends.get(backends)]),
    );
    for (const route of tlsRoutes) {
      const source = sourceByName.get(route.name);
      const bytes = sizes.sizeOf(route);
      const closedBytes = sizes.sizeOf({ ...route, backends: [] });
      if (source === undefined) chargeTable(route, this.#owners.ownerOf(route.name), bytes);
      else {
        const item = this.#charge(source, namespaceOfSource(source), bytes, closedBytes, sizes.sharedValuesOf(route));
        this.#tlsRouteItems.set(route, item);
      }
    }
  }

  chooseItemsToShed(limit: number): void {
    const namespaces = [...Map.groupBy(this.#items.values(), ({ namespace }) => namespace)].map(([name, items]) => ({
      name,
      items,
      shared: new Set(items.flatMap(({ sharedValues }) => [...sharedValues])),
    }));
    // Namespaces that use the same CA or certificate are charged equal parts of its size.
    const namespaceCounts = new Map<string, number>();
    for (const { shared } of namespaces)
      for (const value of shared) namespaceCounts.set(value, (namespaceCounts.get(value) ?? 0) + 1);
    const sharedBytes = (values: ReadonlySet<string>) =>
      sum(
        [...values].map((value) =>
          Math.floor(this.#sizes.sizeOfSharedValue(value) / (namespaceCounts.get(value) ?? 1)),
        ),
      );
    const totals = namespaces.map(({ items, shared }) => sum(items.map(({ bytes }) => bytes)) + sharedBytes(shared));
    const share = fairShare(totals, limit);
    const { ingresses, gateways } = this.#translation;
    const objects = new Map(gatewayObjectsBySource(gateways));
    for (const ingress of ingresses.served) objects.set(ingressKeyOf(ingress), ingress);
    // Sort a namespace's own objects first, oldest to newest. Broad routes copied from other namespaces come last.
    const sortKey = ({ source, namespace }: Item) =>
      `${Number(namespaceOfSource(source) !== namespace)} ${objects.get(source)?.metadata.creationTimestamp ?? ""} ${source}`;
    for (const [index, { name, items }] of namespaces.entries()) {
      if ((totals[index] ?? 0) <= share) continue;
      let freeBytes = share - sum(items.map(({ closedBytes }) => closedBytes));
      if (freeBytes < 0) this.#removedNamespaces.add(name);
      const chargedSharedValues = new Set<string>();
      for (const item of items.toSorted((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1))) {
        const bytes = item.bytes - item.closedBytes + sharedBytes(item.sharedValues.difference(chargedSharedValues));
        if (this.#removedNamespaces.has(name) || bytes > freeBytes) {
          this.#shed.add(item);
          continue;
        }
        freeBytes -= bytes;
        for (const value of item.sharedValues) chargedSharedValues.add(value);
      }
    }
  }

  result(): BudgetedState {
    const served = [...this.#items.values()].filter((item) => !this.#shed.has(item));
    const usedSharedValues = new Set(served.flatMap(({ sharedValues }) => [...sharedValues]));
    const certificates = this.#state.certificates.filter((certificate) =>
      certificate.id === undefined
        ? !this.#isShed(this.#certificateItems.get(certificate))
        : usedSharedValues.has(certificate.id),
    );
    const listeners = this.#state.listeners.map((listener) => this.#reducedListener(listener));
    const shed = new Map([...this.#shed].map(({ source, namespace }) => [source, namespace]));
    return { http: { ...this.#state, listeners, certificates }, shed };
  }

  #isShed(item: Item | undefined): boolean {
    return item !== undefined && this.#shed.has(item);
  }

  #isRemoved(item: Item | undefined): boolean {
    return item !== undefined && this.#removedNamespaces.has(item.namespace);
  }

  #reducedListener(listener: HttpListener): HttpListener {
    const tables = listener.hosts.map((host) => {
      const items = this.#routeItems.get(host) ?? [];
      const routes = host.routes.flatMap((route, index) => {
        if (this.#isRemoved(items[index])) return [];
        return this.#isShed(items[index]) ? closedRoute(route) : route;
      });
      return { host, routes };
    });
    const hasBroadRoutes = tables.some(({ host, routes }) => isBroad(host) && routes.length > 0);
    const hosts = tables.flatMap(({ host, routes }) => {
      const item = this.#tableItems.get(host);
      // An empty table may still be needed to stop other namespaces' broad routes from serving the host.
      const protectsHost = hasBroadRoutes && item?.namespace !== this.#owners.ownerOf(host.name);
      return routes.length === 0 && this.#isRemoved(item) && !protectsHost ? [] : { ...host, routes };
    });
    const tlsRoutes = listener.tlsRoutes?.flatMap((route) => {
      const item = this.#tlsRouteItems.get(route) ?? this.#tableItems.get(route);
      if (this.#isRemoved(item)) return [];
      return this.#isShed(item) ? { ...route, backends: [] } : route;
    });
    return { ...listener, hosts, ...(tlsRoutes && { tlsRoutes }) };
  }
}

import type { Informer } from "../client/informer.ts";
import type { Informers } from "../client/informers.ts";
import type { Timer } from "../env/clock.ts";
import { type ConfigMap, configMapKind } from "../kinds/core/config_map.ts";
import type { Secret } from "../kinds/core/secret.ts";
import type { Service } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import { middlewareKind, type TraefikObject } from "../kinds/traefik/objects.ts";
import { addressPoolEntry, heldPortsOf, kubernetesServiceRef } from "../wherry_api/networking/held_ports.ts";
import { isFork } from "../wherry_api/storage/fork.ts";
import { gatewayTargets } from "./checks/gateway_targets.ts";
import { ingressTargets } from "./checks/ingress_targets.ts";
import { type CheckTarget, routesBySource } from "./checks/target.ts";
import type { GatewayObjects } from "./gateway/gateway_objects.ts";
import { type ForwardedPort, type GatewayRoutes, gatewayRoutes } from "./gateway/gateway_routes.ts";
import type { HttpState } from "./http_state.ts";
import { ingressHostsOf } from "./ingress_hosts.ts";
import { type IngressRoutes, ingressRoutes } from "./ingress_routes.ts";
import { mergedState } from "./merged_state.ts";
import { OnDemandSecretWatcher, OnDemandWatcher, type WatchOptions } from "./on_demand_watcher.ts";
import type { HostOwners } from "./owners/host_owners.ts";
import { ObservedHosts, type RouteChange } from "./owners/observed_hosts.ts";
import { type ReportedRoutes, withShedReports } from "./owners/shed_reports.ts";
import { applySizeLimit, type Translation } from "./owners/size_limit.ts";
import { type SecretUse, secretDataFor } from "./secret_uses.ts";
import { onSpecChange } from "./spec_changes.ts";

/** The label that names an EndpointSlice's Service. */
const serviceNameLabel = "kubernetes.io/service-name";
const sliceIndexName = "route-backend";
/** How long ports 80 and 443 answer 404 after the last Ingress is gone, so that re-creating it refuses no client. */
const lingerMs = 30_000;

/** The sources of the objects that routes are computed from. The caller must start the informers. */
export interface RouteSources extends WatchOptions {
  /** The informers for Ingresses, Gateways and related kinds. */
  readonly informers: Informers;
  /** Default: "cluster.local". */
  readonly clusterDomain?: string | undefined;
}

export interface RoutesOptions extends RouteSources {
  readonly services: Informer<Service>;
  /** May be omitted if the caller does not need the backends' endpoints. */
  readonly slices?: Informer<EndpointSlice>;
  readonly portProblem?: NonNullable<GatewayObjects["portProblem"]>;
  /**
   * Whether there is a load balancer address pool. By default, this is read from the PortsHeld condition of the
   * `kubernetes` Service, where the leader publishes it.
   */
  readonly hasAddressPool?: boolean;
}

/** Watches Ingresses, Gateways and the objects that they refer to, and translates them to routes. */
export class ObservedRoutes {
  readonly #options: RoutesOptions;
  readonly hosts: ObservedHosts;
  readonly #secrets: OnDemandSecretWatcher;
  /** How each Secret was used in the last call of `routes`, keyed by "NAMESPACE/NAME". */
  readonly #secretUses = new Map<string, Set<SecretUse>>();
  readonly #configMaps: OnDemandWatcher<ConfigMap>;
  readonly #middlewares: Informer<TraefikObject>;
  readonly synced: Promise<unknown>;
  /** Ports 80 and 443 are opened only once there is an Ingress to serve. Those that did open linger after it. */
  #ingressPorts: readonly number[] = [];
  #closeTimer: Timer | undefined;
  readonly #onChange: () => void;
  /**
   * The last known entries in the PortsHeld condition of the `kubernetes` Service. They include `addressPoolEntry` if
   * there is an address pool.
   */
  #lastHeldPorts: ReadonlySet<string> | undefined;

  constructor(options: RoutesOptions, onRouteChange: (change: RouteChange) => void, signal: AbortSignal) {
    const onChange = () => onRouteChange("other");
    this.#options = options;
    this.#onChange = onChange;
    signal.addEventListener("abort", () => this.#closeTimer?.cancel(), { once: true });
    const { informers, services, slices } = options;
    this.hosts = new ObservedHosts(informers, onRouteChange);
    this.#secrets = new OnDemandSecretWatcher(options, onChange, signal);
    this.#configMaps = new OnDemandWatcher(configMapKind, options, onChange, signal);
    this.#middlewares = informers.of(middlewareKind).makeOptional();
    onSpecChange(this.#middlewares, onChange);
    slices?.addIndex(sliceIndexName, ({ metadata }) => [
      `${metadata.namespace}/${metadata.labels?.[serviceNameLabel] ?? ""}`,
    ]);
    const caches = [this.hosts, this.#middlewares, services, ...(slices ? [slices] : [])];
    // Wait for all caches. The proxy keeps its certificates while this process restarts, and a state built from
    // partially synced caches would remove those certificates.
    this.synced = Promise.all(caches.map((cache) => cache.synced)).then(() => {
      this.routes();
      return Promise.all([this.#secrets.synced(), this.#configMaps.synced()]);
    });
  }

  #hasAddressPool(): boolean {
    const { hasAddressPool, services } = this.#options;
    // Keep the last recorded value while the `kubernetes` Service is being re-created.
    this.#lastHeldPorts =
      heldPortsOf(services.get(kubernetesServiceRef.namespace, kubernetesServiceRef.name)) ?? this.#lastHeldPorts;
    return hasAddressPool ?? this.#lastHeldPorts?.has(addressPoolEntry) === true;
  }

  owners(): HostOwners {
    return this.hosts.owners(this.#hasAddressPool());
  }

  routes(): { readonly ingresses: IngressRoutes; readonly gateways: GatewayRoutes } {
    const { services, slices, clock, clusterDomain, portProblem } = this.#options;
    this.#secretUses.clear();
    const lookups = {
      clusterDomain,
      serviceByClusterIp: (address: string) => services.list().find(({ spec }) => spec.clusterIP === address),
      service: (namespace: string, name: string) => services.get(namespace, name),
      slices: (namespace: string, name: string) => slices?.byIndex(sliceIndexName, `${namespace}/${name}`) ?? [],
      secret: (namespace: string, name: string, use: SecretUse) => {
        const key = `${namespace}/${name}`;
        this.#secretUses.set(key, (this.#secretUses.get(key) ?? new Set<SecretUse>()).add(use));
        return this.#secrets.get(namespace, name);
      },
      configMap: (namespace: string, name: string) => this.#configMaps.get(namespace, name),
      middlewares: (namespace: string) => this.#middlewares.list(namespace),
      isFork: (namespace: string) => isFork(this.hosts.namespaces.get(undefined, namespace)),
    };
    const { hosts } = this;
    const ingressObjects = { ingresses: hosts.ingresses(), classes: hosts.classes.list() };
    const ingresses = ingressRoutes({ ...lookups, ...ingressObjects }, clock.now(), this.owners());
    const { all: ingressHostnames, withTls } = ingressHostsOf(ingresses);
    const objects = {
      ...lookups,
      ...hosts.gateways.objects(),
      ingressTlsHosts: withTls,
      hasAddressPool: this.#hasAddressPool(),
      ...(portProblem && { portProblem }),
    };
    const gateways = gatewayRoutes(objects, this.owners(), ingressHostnames);
    this.#secrets.unwatchUnused();
    this.#configMaps.unwatchUnused();
    return { ingresses, gateways };
  }

  /** Whether the last call of `routes` needed the object. */
  refersTo(resource: "secrets" | "configmaps", namespace: string, name: string): boolean {
    return (resource === "secrets" ? this.#secrets : this.#configMaps).isWatched(namespace, name);
  }

  /** Resolves when the Secrets that the last call of `routes` needed are loaded. */
  secretsLoaded(): Promise<void> {
    return this.#secrets.synced();
  }

  /**
   * Returns a Secret and the part of its data that the routes use. Returns undefined unless the last call of `routes`
   * needed the Secret.
   */
  usedSecret(namespace: string, name: string): { secret: Observed<Secret>; data: Record<string, string> } | undefined {
    const uses = this.#secretUses.get(`${namespace}/${name}`);
    const secret = uses && this.#secrets.get(namespace, name);
    if (uses === undefined || secret === undefined) return undefined;
    return { secret, data: Object.fromEntries([...uses].flatMap((use) => Object.entries(secretDataFor(use, secret)))) };
  }

  /**
   * Computes the ingress proxy's desired state, within the cluster-wide size limit. `takenPorts` are those that it
   * could not open.
   */
  desiredProxyState(takenPorts: readonly number[] = []): {
    readonly http: HttpState;
    readonly forwardedPorts: readonly ForwardedPort[];
    readonly translation: Translation;
  } {
    const { ingresses, gateways } = this.routes();
    this.#updateIngressPorts(ingresses.served.length > 0, takenPorts);
    const merged = mergedState(ingresses, gateways, this.#ingressPorts.length > 0);
    const wantedPorts = [...this.#ingressPorts, ...gateways.listeners.map(({ port }) => port)];
    const listeners = merged.listeners.filter(({ port }) => wantedPorts.includes(port));
    const { http } = applySizeLimit({ ...merged, listeners }, { ingresses, gateways });
    return { http, forwardedPorts: gateways.forwardedPorts, translation: { ingresses, gateways } };
  }

  #updateIngressPorts(hasIngresses: boolean, takenPorts: readonly number[]): void {
    this.#ingressPorts = hasIngresses ? [80, 443] : this.#ingressPorts.filter((port) => !takenPorts.includes(port));
    if (hasIngresses) {
      this.#closeTimer?.cancel();
      this.#closeTimer = undefined;
    } else if (this.#ingressPorts.length > 0)
      this.#closeTimer ??= this.#options.clock.schedule(lingerMs, () => {
        this.#ingressPorts = [];
        this.#onChange();
      });
  }

  /** What to check for each domain. `http` is the state that was built from `translation` and sent to the proxy. */
  checkTargets({ ingresses, gateways }: Translation, http: HttpState): CheckTarget[] {
    const { hosts } = this;
    const shared = {
      routes: routesBySource(http),
      service: (namespace: string, name: string) => this.#options.services.get(namespace, name),
    };
    return [
      ...ingressTargets({
        ...shared,
        ingresses: hosts.ingresses(),
        classes: hosts.classes.list(),
        translated: ingresses,
      }),
      ...gatewayTargets({ ...shared, ...hosts.gateways.objects(), reports: gateways.routes }),
    ];
  }

  /**
   * Like `routes`, but adds events and statuses for "shed" objects. An object is shed (not served) if the proxy's state
   * would otherwise exceed its size limit.
   */
  routesWithShedReports(): ReportedRoutes {
    const { ingresses, gateways } = this.routes();
    const { shed } = applySizeLimit(mergedState(ingresses, gateways, ingresses.served.length > 0), {
      ingresses,
      gateways,
    });
    return withShedReports(ingresses, gateways, shed);
  }
}

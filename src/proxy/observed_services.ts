import { Buffer } from "node:buffer";
import type { Informer } from "../client/informer.ts";
import { clusterRecordsOf, type DnsService } from "../dns/cluster_records.ts";
import type { Namespace } from "../kinds/core/namespace.ts";
import type { Service } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import { tooLargeReason } from "../wherry_api/networking/host_record.ts";
import { isMarkedAsCopy } from "../wherry_api/storage/namespace_copy.ts";
import {
  healthCheckOf,
  localEndpointAddresses,
  loopbackListenersOf,
  type RuleOptions,
  restrictedPodProblems,
  serviceListeners,
  serviceNameLabel,
  wildcardListenersOf,
} from "./rules.ts";
import { parseProxyAnnotations } from "./service_annotations.ts";
import { type SizedService, servicesOverLimit, tooLargeMessage } from "./service_size_limit.ts";
import type { HealthCheck, Listener } from "./state.ts";

/**
 * The proxy configuration that is derived from all Services. If a field has not changed, the next view reuses the same
 * array.
 */
export interface ServicesView {
  readonly listeners: readonly Listener[];
  /**
   * Additional listeners that publish a Service's ports on all addresses of the node, or only at 127.0.0.1. If a host
   * process already listens on such a port, the traffic still goes to that process.
   */
  readonly wildcardListeners: readonly Listener[];
  /** The IPs of the endpoints on this node. */
  readonly ownEndpoints: readonly string[];
  readonly healthChecks: readonly HealthCheck[];
  /** The DNS records of the Services: one `DnsService` for each Service that has a DNS name. */
  readonly dnsRecords: readonly DnsService[];
  /** Parts of Services' configuration that cannot be applied. */
  readonly problems: readonly ServiceProblem[];
}

export interface ServiceProblem {
  readonly service: Observed<Service>;
  /** The reason of the Kubernetes Event that reports this problem. */
  readonly reason: string;
  readonly message: string;
}

/** The proxy configuration that is derived from one Service. */
interface ServiceConfig {
  readonly listeners: readonly Listener[];
  readonly wildcardListeners: readonly Listener[];
  readonly ownEndpoints: readonly string[];
  readonly healthChecks: readonly HealthCheck[];
  readonly dnsRecords: readonly DnsService[];
  readonly problems: readonly ServiceProblem[];
}

const emptyConfig: ServiceConfig = {
  listeners: [],
  wildcardListeners: [],
  ownEndpoints: [],
  healthChecks: [],
  dnsRecords: [],
  problems: [],
};
const serviceIndexName = "service";

/**
 * Watches Services and their EndpointSlices. Recomputes only the Services that changed, because there may be thousands
 * and they usually change one at a time.
 */
export class ObservedServices {
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #namespaces: Informer<Namespace> | undefined;
  readonly #options: RuleOptions;
  readonly #configsByService = new Map<string, ServiceConfig & SizedService>();
  /** What replaces the configuration of each Service that is over the size limit. */
  #oversized = new Map<string, ServiceConfig>();
  readonly #changedKeys = new Set<string>();
  /** The sorted keys of the Services. */
  #sortedKeys: readonly string[] = [];
  #view: ServicesView = emptyConfig;

  constructor(
    services: Informer<Service>,
    slices: Informer<EndpointSlice>,
    namespaces: Informer<Namespace> | undefined,
    options: RuleOptions,
    onChange: () => void,
  ) {
    this.#services = services;
    this.#slices = slices;
    this.#namespaces = namespaces;
    this.#options = options;
    slices.addIndex(serviceIndexName, (slice) => serviceKeyOf(slice) ?? []);
    const serviceChanged = ({ metadata }: Observed<Service>) => {
      this.#changedKeys.add(`${metadata.namespace}/${metadata.name}`);
      onChange();
    };
    const sliceChanged = (slice: Observed<EndpointSlice>, old?: Observed<EndpointSlice>) => {
      for (const key of [...(serviceKeyOf(slice) ?? []), ...((old && serviceKeyOf(old)) ?? [])])
        this.#changedKeys.add(key);
      onChange();
    };
    services.on({ add: serviceChanged, update: serviceChanged, delete: serviceChanged });
    slices.on({ add: (slice) => sliceChanged(slice), update: sliceChanged, delete: (slice) => sliceChanged(slice) });
    const namespaceChanged = (namespace: Observed<Namespace>, old?: Observed<Namespace>) => {
      if (isMarkedAsCopy(namespace) === isMarkedAsCopy(old)) return;
      this.recomputeAll();
      onChange();
    };
    namespaces?.on({ add: (namespace) => namespaceChanged(namespace), update: namespaceChanged });
  }

  get reservedPorts(): ReadonlySet<string> | undefined {
    return this.#options.reservedPorts;
  }

  slicesOf(key: string): readonly Observed<EndpointSlice>[] {
    return this.#slices.byIndex(serviceIndexName, key);
  }

  /**
   * Marks all Services for recomputation. Call this when an input that affects them all has changed, such as this
   * node's zone.
   */
  recomputeAll(): void {
    for (const { metadata } of this.#services.list()) this.#changedKeys.add(`${metadata.namespace}/${metadata.name}`);
  }

  /** Marks one Service for recomputation. Call this when the routes behind a Gateway's Service have changed. */
  recompute(key: string): void {
    this.#changedKeys.add(key);
  }

  /**
   * Marks the Services that use the userspace proxy (`relay`) for recomputation. Call this when a pod starts or stops
   * being restricted by a NetworkPolicy. Such a change does not affect other Services.
   */
  recomputeUserspaceServices(): void {
    for (const service of this.#services.list())
      if (parseProxyAnnotations(service).relay !== undefined)
        this.#changedKeys.add(`${service.metadata.namespace}/${service.metadata.name}`);
  }

  current(): ServicesView {
    const staleFields = new Set<keyof ServicesView>();
    for (const key of this.#changedKeys) {
      const old = this.#configsByService.get(key) ?? emptyConfig;
      const service = this.#services.byKey(key);
      const computed = service === undefined ? emptyConfig : this.#compute(service, this.slicesOf(key));
      const config = { ...computed, listeners: reuseUnchanged(old.listeners, computed.listeners) };
      for (const field of viewFields) if (differs(old[field], config[field])) staleFields.add(field);
      if (service === undefined) this.#configsByService.delete(key);
      else this.#configsByService.set(key, { ...config, service, bytes: sizeOf(config) });
    }
    this.#changedKeys.clear();
    if (staleFields.size === 0) return this.#view;
    const wasOverLimit = this.#oversized.size > 0;
    this.#oversized = new Map(
      servicesOverLimit([...this.#configsByService.values()]).map(({ service }) => [
        `${service.metadata.namespace}/${service.metadata.name}`,
        { ...emptyConfig, problems: [{ service, reason: tooLargeReason, message: tooLargeMessage(service) }] },
      ]),
    );
    if (wasOverLimit || this.#oversized.size > 0) for (const field of viewFields) staleFields.add(field);
    if (
      this.#sortedKeys.length !== this.#configsByService.size ||
      this.#sortedKeys.some((key) => !this.#configsByService.has(key))
    )
      // Sort the Services so that their listeners end up sorted by listener key. A listener key has the form
      // "SERVICE_KEY:...", so the comparison must include the colon.
      this.#sortedKeys = [...this.#configsByService.keys()].sort((a, b) => (`${a}:` < `${b}:` ? -1 : 1));
    const oldView = this.#view;
    const concatField = <P extends keyof ServicesView>(field: P): ServicesView[P][number][] => {
      const list: ServicesView[P][number][] = [];
      for (const key of this.#sortedKeys)
        list.push(...((this.#oversized.get(key) ?? this.#configsByService.get(key))?.[field] ?? []));
      return list;
    };
    this.#view = {
      listeners: staleFields.has("listeners") ? concatField("listeners") : oldView.listeners,
      wildcardListeners: staleFields.has("wildcardListeners")
        ? concatField("wildcardListeners")
        : oldView.wildcardListeners,
      ownEndpoints: staleFields.has("ownEndpoints")
        ? [...new Set(concatField("ownEndpoints"))].sort()
        : oldView.ownEndpoints,
      healthChecks: staleFields.has("healthChecks") ? concatField("healthChecks") : oldView.healthChecks,
      dnsRecords: staleFields.has("dnsRecords") ? concatField("dnsRecords") : oldView.dnsRecords,
      problems: staleFields.has("problems") ? concatField("problems") : oldView.problems,
    };
    return this.#view;
  }

  #compute(service: Observed<Service>, slices: readonly Observed<EndpointSlice>[]): ServiceConfig {
    const check = healthCheckOf(service, slices, this.#options);
    const listeners = serviceListeners(service, slices, this.#options).sort((a, b) => (a.key < b.key ? -1 : 1));
    const namespace = this.#namespaces?.get(undefined, service.metadata.namespace ?? "");
    return {
      listeners,
      wildcardListeners: [
        ...wildcardListenersOf(service, listeners, this.#options),
        ...loopbackListenersOf(service, listeners, this.#options),
      ],
      ownEndpoints: localEndpointAddresses(slices, this.#options.nodeName),
      healthChecks: check === undefined ? [] : [check],
      dnsRecords: clusterRecordsOf({ namespaces: namespace ? [namespace] : [], services: [service], slices }).services,
      problems: [
        ...parseProxyAnnotations(service).problems.map((message) => ({
          service,
          reason: "InvalidAnnotation",
          message,
        })),
        ...restrictedPodProblems(service, slices, this.#options).map((message) => ({
          service,
          reason: "RestrictedEndpoints",
          message,
        })),
      ],
    };
  }
}

const viewFields = [
  "listeners",
  "wildcardListeners",
  "ownEndpoints",
  "healthChecks",
  "dnsRecords",
  "problems",
] as const;

const sizeOf = (config: ServiceConfig) => Buffer.byteLength(JSON.stringify({ ...config, problems: [] }));

export function serviceKeyOf({ metadata }: Observed<EndpointSlice>): [string] | undefined {
  const name = metadata.labels?.[serviceNameLabel];
  return name === undefined ? undefined : [`${metadata.namespace}/${name}`];
}

/** Reuses the old object for each unchanged listener. */
function reuseUnchanged(old: readonly Listener[], current: readonly Listener[]): Listener[] {
  return current.map((listener) => {
    const oldListener = old.find(({ key }) => key === listener.key);
    return oldListener !== undefined && JSON.stringify(oldListener) === JSON.stringify(listener)
      ? oldListener
      : listener;
  });
}

function differs(old: readonly unknown[], current: readonly unknown[]): boolean {
  return old.length !== current.length || JSON.stringify(old) !== JSON.stringify(current);
}

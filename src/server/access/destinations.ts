/** Finds which app an address or a name leads to, and whether an app's limits close it. This module does no I/O. */
import type { DnsService } from "../../dns/cluster_records.ts";
import { namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { serviceSelects } from "../../health/diagnosis/routing.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { cidrsOverlap } from "../../lib/ipv4.ts";
import { proxyAddress } from "../../policy/ingress_proxy.ts";
import { serverPortsOf, shortPort } from "../../wherry_api/access/connections.ts";
import {
  type Limits,
  linkLocalAccess,
  namespaceAccess,
  networkAccess,
  networksOfLabels,
  publishedPortAccess,
} from "../../wherry_api/access/limits.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { linkLocalCidr } from "../../wherry_api/networking/link_local.ts";
import { internalNames } from "./internal_names.ts";
import type { Connection } from "./operations.ts";

type Owner = Observed<Pod> | Observed<Service>;

export interface ClusterObjects {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
  /** Only names need them, because a fork shares no network. */
  readonly namespaces?: readonly Observed<Namespace>[];
}

/** Something that the limits close. */
export interface Closed {
  /** Such as "port 587 of mail". */
  readonly to: string;
  /** The same, without the name of another app. */
  readonly anonymous: string;
  /** The command that opens it. Undefined if none does. */
  readonly command: string | undefined;
}

const hasEnded = ({ status }: Observed<Pod>) => status.phase === "Succeeded" || status.phase === "Failed";

/** A pod that has ended counts until another pod gets its address. */
export function podsByAddress(pods: readonly Observed<Pod>[]): Map<string, Observed<Pod>> {
  const own = pods.filter(({ spec, status }) => status.podIP && !spec.hostNetwork);
  const ordered = own.toSorted((a, b) => Number(hasEnded(b)) - Number(hasEnded(a)));
  return new Map(ordered.map((pod) => [pod.status.podIP ?? "", pod]));
}

/** DNS and the ingress proxy. */
const openProxyPorts = ["53/UDP", "53/TCP", "80/TCP", "443/TCP"];
const isPod = (owner: Owner): owner is Observed<Pod> => "containers" in owner.spec;
const projectOf = ({ metadata }: Owner) => metadata.labels?.[composeProjectLabel];

export class Destinations {
  readonly #limits: Limits;
  readonly #objects: ClusterObjects;
  readonly #pods: ReadonlyMap<string, Observed<Pod>>;
  readonly #publishers: readonly Owner[];
  #names: ReadonlyMap<string, DnsService> | undefined;

  constructor(limits: Limits, objects: ClusterObjects) {
    this.#limits = limits;
    this.#objects = objects;
    this.#pods = podsByAddress(objects.pods);
    this.#publishers = [...objects.services, ...this.#pods.values()].filter((one) => serverPortsOf(one).length > 0);
  }

  /** Follows `limitsPolicy`. Empty if the connection stays open, or if its destination no longer exists. */
  ofConnection({ address, port, endpoint }: Connection): Closed[] {
    const endsIn = (cidr: string) => cidrsOverlap(cidr, `${endpoint}/32`);
    const isRelayed = endpoint === proxyAddress;
    const atAddress = `port ${shortPort(port)} of ${address}`;
    const forGood = [{ to: atAddress, anonymous: atAddress, command: undefined }];
    if (isRelayed && openProxyPorts.includes(port)) return [];
    if (!isRelayed && !endsIn(this.#limits.clusterCidr)) {
      if (!endsIn(linkLocalCidr) || this.#limits.allowed.includes(linkLocalAccess)) return [];
      return [{ to: atAddress, anonymous: atAddress, command: this.#allowCommand(["--link-local"]) }];
    }
    const internal = this.#at(address);
    // The userspace proxy hides the pod behind a Service from the rules.
    if (internal !== undefined) return isRelayed ? forGood : this.#closed(internal, port);
    if (address === endpoint) return [];
    const publishers = this.#publishers.filter((one) => serverPortsOf(one).includes(port));
    const namespace = this.#pods.get(endpoint)?.metadata.namespace;
    const publisher = publishers.find(({ metadata }) => metadata.namespace === namespace) ?? publishers[0];
    return publisher === undefined ? [] : this.#closed(publisher, port, { isPublished: true });
  }

  /** Empty unless `host` is an internal name or address of another app. */
  ofInternalHost(host: string, clusterDomain: string): Closed[] {
    const first = this.#lookUp(host, clusterDomain);
    const found = first?.alias === undefined ? first : this.#lookUp(first.alias, clusterDomain);
    const named = this.#objects.services.find(
      ({ metadata }) => metadata.name === found?.name && metadata.namespace === found.namespace,
    );
    const owner = named ?? this.#at(host);
    // The nodes themselves serve these two.
    const isOfNodes = /^(default\/kubernetes|kube-system\/kube-dns)$/;
    return !owner || isOfNodes.test(`${owner.metadata.namespace}/${owner.metadata.name}`) ? [] : this.#closed(owner);
  }

  /** The published ports of the apps that have this domain: only `portNumber` if it is one of them, or else all. */
  ofDomain(domain: string, portNumber: string | undefined): Closed[] {
    const names = [domain, domain.replace(/^[^.]*/, "*")];
    const namespaces = this.#objects.ingresses
      .filter(({ spec }) => spec.rules?.some(({ host = "" }) => host !== "" && names.includes(host)))
      .map(({ metadata }) => metadata.namespace);
    const ports = this.#publishers
      .filter(({ metadata }) => namespaces.includes(metadata.namespace))
      .flatMap((owner) => serverPortsOf(owner).map((port) => ({ owner, port })));
    const named = ports.filter(({ port }) => port.startsWith(`${portNumber}/`));
    return (named.length > 0 ? named : ports).flatMap(({ owner, port }) =>
      this.#closed(owner, port, { isPublished: true }),
    );
  }

  /** The published ports among `portNumbers`, if `host` is a server. */
  ofServerPorts(host: string, portNumbers: readonly string[]): Closed[] {
    const addressesOf = (owner: Owner) =>
      isPod(owner) ? [owner.status.hostIP] : (owner.status.loadBalancer?.ingress ?? []).map(({ ip }) => ip);
    return this.#publishers
      .filter((owner) => host === "host.docker.internal" || addressesOf(owner).includes(host))
      .flatMap((owner) =>
        serverPortsOf(owner)
          .filter((port) => portNumbers.some((number) => port.startsWith(`${number}/`)))
          .flatMap((port) => this.#closed(owner, port, { isPublished: true })),
      );
  }

  #lookUp(host: string, clusterDomain: string): DnsService | undefined {
    this.#names ??= internalNames(this.#limits.namespace, { namespaces: [], ...this.#objects });
    const name = host.replace(`.svc.${clusterDomain}`, ".svc").replace(/\.svc$/, "");
    // The pods of a headless Service have names below its own.
    const parent = this.#names.get(/^[^.]+\.(.+\..+)/.exec(name)?.[1] ?? "");
    return this.#names.get(name) ?? (parent?.addresses ? undefined : parent);
  }

  #at(address: string): Owner | undefined {
    return this.#objects.services.find(({ spec }) => spec.clusterIP === address) ?? this.#pods.get(address);
  }

  #closed(owner: Owner, port?: string, { isPublished = false } = {}): Closed[] {
    const { namespace = "" } = owner.metadata;
    const limits = this.#limits;
    const published = isPublished ? port : undefined;
    const access = published ? publishedPortAccess(namespace, published) : namespaceAccess(namespace);
    const networks = this.#podsOf(owner).flatMap(({ metadata }) => networksOfLabels(metadata.labels));
    const opening = [access, namespaceAccess(namespace), ...networks.map(networkAccess)];
    if (namespace === limits.namespace || opening.some((one) => limits.allowed.includes(one))) return [];
    const app = projectOf(owner);
    const target =
      app !== undefined && this.#isFoundByName(app, namespace)
        ? ["--connect-to", published ? `${app}:${shortPort(published)}` : app]
        : [access];
    const prefix = port === undefined ? "" : `port ${shortPort(port)} of `;
    const command = this.#allowCommand(target);
    return [{ to: prefix + (app ?? namespace), anonymous: `${prefix}another app`, command }];
  }

  #allowCommand(what: readonly string[]): string {
    const { apps, namespace } = this.#limits;
    const own = { name: apps[0] ?? namespace, namespace };
    return wherryCommand(["access", "allow", own.name, ...what], namespaceToName(own));
  }

  #podsOf(owner: Owner): Observed<Pod>[] {
    if (isPod(owner)) return [owner];
    return this.#objects.pods.filter(
      ({ metadata }) => metadata.namespace === owner.metadata.namespace && serviceSelects(owner, metadata.labels),
    );
  }

  #isFoundByName(app: string, namespace: string): boolean {
    const namesakes = this.#objects.services.filter((one) => projectOf(one) === app);
    return app === namespace || namesakes.every(({ metadata }) => metadata.namespace === namespace);
  }
}

/** Finds which app an address or a name leads to, and whether an app's limits close it. This module does no I/O. */
import { namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { serviceSelects } from "../../health/diagnosis/routing.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { cidrsOverlap } from "../../lib/ipv4.ts";
import { proxyAddress } from "../../policy/ingress_proxy.ts";
import { serverPortsOf, shortPort } from "../../wherry_api/access/connections.ts";
import {
  type Limits,
  namespaceAccess,
  networkAccess,
  networksOfLabels,
  publishedPortAccess,
} from "../../wherry_api/access/limits.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { Connection } from "./operations.ts";

type Owner = Observed<Pod> | Observed<Service>;

export interface ClusterObjects {
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly ingresses: readonly Observed<Ingress>[];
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
    if (!isRelayed && !endsIn(this.#limits.clusterCidr)) return endsIn("169.254.0.0/16") ? forGood : [];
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
    const name = host.replace(`.svc.${clusterDomain}`, ".svc").replace(/\.svc$/, "");
    const named = this.#objects.services.find(({ metadata, spec }) => {
      const own = `${metadata.name}.${metadata.namespace}`;
      return name === own || (spec.clusterIP === "None" && name.replace(/^[^.]+\./, "") === own);
    });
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

  /** The published port that `host` and `portNumber` name, if `host` is a server. */
  ofServerPort(host: string, portNumber: string | undefined): Closed[] {
    return this.#objects.services
      .filter(({ status }) =>
        status.loadBalancer?.ingress?.some(({ ip }) => [ip, "host.docker.internal"].includes(host)),
      )
      .flatMap((service) =>
        serverPortsOf(service)
          .filter((port) => port.startsWith(`${portNumber}/`))
          .flatMap((port) => this.#closed(service, port, { isPublished: true })),
      );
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
    const own = { name: limits.apps[0] ?? limits.namespace, namespace: limits.namespace };
    const prefix = port === undefined ? "" : `port ${shortPort(port)} of `;
    const command = wherryCommand(["access", "allow", own.name, ...target], namespaceToName(own));
    return [{ to: prefix + (app ?? namespace), anonymous: `${prefix}another app`, command }];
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

import type { Informer } from "../../client/informer.ts";
import type { Informers } from "../../client/informers.ts";
import { type Namespace, namespaceKind } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import { type IngressClass, ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { ownedHostsAnnotation } from "../../wherry_api/networking/host_record.ts";
import { ObservedGateways } from "../gateway/observed_gateways.ts";
import { onSpecChange } from "../spec_changes.ts";
import { gatewayClaims, ingressClaims } from "./host_claims.ts";
import { HostOwners } from "./host_owners.ts";

/**
 * Watches Ingresses, Gateways and routes to work out which namespace owns each hostname. Also watches Namespaces, whose
 * annotations record the existing owners.
 */
export class ObservedHosts {
  readonly ingresses: Informer<Ingress>;
  readonly classes: Informer<IngressClass>;
  readonly gateways: ObservedGateways;
  readonly namespaces: Informer<Namespace>;
  readonly synced: Promise<unknown>;
  #owners: HostOwners | undefined;
  #hadAddressPool = false;

  constructor(informers: Informers, onChange: () => void) {
    const invalidate = () => {
      this.#owners = undefined;
      onChange();
    };
    this.ingresses = informers.of(ingressKind);
    this.classes = informers.of(ingressClassKind);
    this.namespaces = informers.of(namespaceKind);
    this.gateways = new ObservedGateways(informers, invalidate);
    onSpecChange(this.ingresses, invalidate);
    onSpecChange(this.classes, invalidate);
    const ownedHostsAnnotationOf = ({ metadata }: Observed<Namespace>) => metadata.annotations?.[ownedHostsAnnotation];
    this.namespaces.on({
      add: invalidate,
      update: (namespace, old) => ownedHostsAnnotationOf(namespace) !== ownedHostsAnnotationOf(old) && invalidate(),
      delete: invalidate,
    });
    this.synced = Promise.all(
      [this.ingresses, this.classes, this.namespaces, this.gateways].map(({ synced }) => synced),
    );
  }

  /**
   * Returns which namespace owns each hostname. Rules without a hostname are owned per path instead.
   *
   * `hasAddressPool` is true if a load balancer pool gives each Gateway its own address. Routes of different Gateways
   * then cannot collide, so Gateway routes do not take ownership of paths.
   */
  owners(hasAddressPool = false): HostOwners {
    if (hasAddressPool !== this.#hadAddressPool) this.#owners = undefined;
    this.#hadAddressPool = hasAddressPool;
    this.#owners ??= new HostOwners(
      [
        ...ingressClaims({ ingresses: this.ingresses.list(), classes: this.classes.list() }),
        ...gatewayClaims({ ...this.gateways.objects(), hasAddressPool }),
      ],
      this.namespaces.list(),
    );
    return this.#owners;
  }
}

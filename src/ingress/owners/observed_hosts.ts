import type { Informer } from "../../client/informer.ts";
import type { Informers } from "../../client/informers.ts";
import { type Namespace, namespaceKind } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import { type IngressClass, ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { ingressRouteKind, type TraefikObject } from "../../kinds/traefik/objects.ts";
import { ownedHostsAnnotation, recordedHostRoles } from "../../wherry_api/networking/host_record.ts";
import { forkOf } from "../../wherry_api/storage/fork.ts";
import { ObservedGateways } from "../gateway/observed_gateways.ts";
import { onSpecChange } from "../spec_changes.ts";
import { ingressesOfRoutes } from "../traefik/ingress_routes.ts";
import { gatewayClaims, ingressClaims } from "./host_claims.ts";
import { HostOwners } from "./host_owners.ts";
import { hasAccessControl } from "./namespace_limits.ts";

/**
 * An "openAddition" is a new Ingress without access control, or the leader's record of new hosts, which repeats what
 * each node has worked out itself. Until it is applied, visitors get what they got before, so it can wait.
 */
export type RouteChange = "openAddition" | "other";

function onlyAddsHosts(before: Observed<Namespace>, after: Observed<Namespace>): boolean {
  const oldRoles = recordedHostRoles(before);
  const newRoles = recordedHostRoles(after);
  return oldRoles !== undefined && [...oldRoles].every(([host, role]) => newRoles?.get(host) === role);
}

/**
 * Watches Ingresses, Gateways and routes to work out which namespace owns each hostname. Also watches Namespaces, whose
 * annotations record the existing owners.
 */
export class ObservedHosts {
  readonly #ingresses: Informer<Ingress>;
  readonly #ingressRoutes: Informer<TraefikObject>;
  #convertedRoutes: readonly Observed<Ingress>[] | undefined;
  readonly classes: Informer<IngressClass>;
  readonly gateways: ObservedGateways;
  readonly namespaces: Informer<Namespace>;
  readonly synced: Promise<unknown>;
  #owners: HostOwners | undefined;
  #hadAddressPool = false;

  constructor(informers: Informers, onChange: (change: RouteChange) => void) {
    const notify = (change: RouteChange) => {
      this.#owners = undefined;
      this.#convertedRoutes = undefined;
      onChange(change);
    };
    const invalidate = () => notify("other");
    this.#ingresses = informers.of(ingressKind);
    // Traefik's CRD may lack this version.
    this.#ingressRoutes = informers.of(ingressRouteKind).makeOptional();
    this.classes = informers.of(ingressClassKind);
    this.namespaces = informers.of(namespaceKind);
    this.gateways = new ObservedGateways(informers, invalidate);
    onSpecChange(this.#ingresses, invalidate, (added) => notify(hasAccessControl(added) ? "other" : "openAddition"));
    onSpecChange(this.#ingressRoutes, invalidate);
    onSpecChange(this.classes, invalidate);
    const recordOf = (namespace: Observed<Namespace>) => namespace.metadata.annotations?.[ownedHostsAnnotation];
    this.namespaces.on({
      add: invalidate,
      update: (namespace, old) => {
        if (forkOf(namespace)?.hosts?.join() !== forkOf(old)?.hosts?.join()) invalidate();
        else if (recordOf(namespace) !== recordOf(old))
          notify(onlyAddsHosts(old, namespace) ? "openAddition" : "other");
      },
      delete: invalidate,
    });
    this.synced = Promise.all(
      [this.#ingresses, this.#ingressRoutes, this.classes, this.namespaces, this.gateways].map(({ synced }) => synced),
    );
  }

  /** The Ingresses, and the IngressRoutes in the same form. */
  ingresses(): Observed<Ingress>[] {
    this.#convertedRoutes ??= ingressesOfRoutes(this.#ingressRoutes.list(), this.classes.list(), (name) =>
      this.namespaces.get(undefined, name),
    );
    return [...this.#ingresses.list(), ...this.#convertedRoutes];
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
        ...ingressClaims({ ingresses: this.ingresses(), classes: this.classes.list() }),
        ...gatewayClaims({ ...this.gateways.objects(), hasAddressPool }),
      ],
      this.namespaces.list(),
    );
    return this.#owners;
  }
}

import type { Informer } from "../../client/informer.ts";
import type { Informers } from "../../client/informers.ts";
import { type Namespace, namespaceKind } from "../../kinds/core/namespace.ts";
import { type Gateway, gatewayKind } from "../../kinds/gateway/gateway.ts";
import { type GatewayClass, gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import { type GRPCRoute, grpcRouteKind } from "../../kinds/gateway/grpc_route.ts";
import { type HTTPRoute, httpRouteKind } from "../../kinds/gateway/http_route.ts";
import { type ReferenceGrant, referenceGrantKind } from "../../kinds/gateway/reference_grant.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { onSpecChange } from "../spec_changes.ts";
import type { GatewayObjects } from "./gateway_objects.ts";

/** The Gateway API's objects, as they are now. */
export class ObservedGateways {
  readonly #classes: Informer<GatewayClass>;
  readonly #gateways: Informer<Gateway>;
  readonly #httpRoutes: Informer<HTTPRoute>;
  readonly #grpcRoutes: Informer<GRPCRoute>;
  readonly #grants: Informer<ReferenceGrant>;
  readonly #namespaces: Informer<Namespace>;
  readonly synced: Promise<unknown>;

  constructor(informers: Informers, changed: () => void) {
    const follow = <T extends KubeObject>(kind: Kind<T>): Informer<T> => {
      const informer = informers.of(kind);
      onSpecChange(informer, changed);
      return informer;
    };
    this.#classes = follow(gatewayClassKind);
    this.#gateways = follow(gatewayKind);
    this.#httpRoutes = follow(httpRouteKind);
    this.#grpcRoutes = follow(grpcRouteKind);
    this.#grants = follow(referenceGrantKind);
    this.#namespaces = informers.of(namespaceKind);
    // Listeners may choose namespaces by their labels.
    this.#namespaces.on({
      update: ({ metadata }, { metadata: old }) =>
        JSON.stringify(metadata.labels) !== JSON.stringify(old.labels) && changed(),
    });
    const caches = [this.#classes, this.#gateways, this.#httpRoutes, this.#grpcRoutes, this.#grants, this.#namespaces];
    this.synced = Promise.all(caches.map((cache) => cache.synced));
  }

  objects(): Omit<GatewayObjects, "service" | "slices" | "secret"> {
    return {
      gatewayClasses: this.#classes.list(),
      gateways: this.#gateways.list(),
      httpRoutes: this.#httpRoutes.list(),
      grpcRoutes: this.#grpcRoutes.list(),
      grants: this.#grants.list(),
      namespaceLabels: (name) => this.#namespaces.get(undefined, name)?.metadata.labels,
    };
  }
}

import type { Informer } from "../../client/informer.ts";
import type { Informers } from "../../client/informers.ts";
import { type Namespace, namespaceKind } from "../../kinds/core/namespace.ts";
import { type BackendTLSPolicy, backendTlsPolicyKind } from "../../kinds/gateway/backend_tls_policy.ts";
import { type Gateway, gatewayKind } from "../../kinds/gateway/gateway.ts";
import { type GatewayClass, gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import { type GRPCRoute, grpcRouteKind } from "../../kinds/gateway/grpc_route.ts";
import { type HTTPRoute, httpRouteKind } from "../../kinds/gateway/http_route.ts";
import { type ListenerSet, listenerSetKind } from "../../kinds/gateway/listener_set.ts";
import { type ReferenceGrant, referenceGrantKind } from "../../kinds/gateway/reference_grant.ts";
import { type StreamRoute, tcpRouteKind, tlsRouteKind, udpRouteKind } from "../../kinds/gateway/stream_routes.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { onSpecChange } from "../spec_changes.ts";
import type { GatewayObjects } from "./gateway_objects.ts";

/** Watches the Gateway API's objects. */
export class ObservedGateways {
  readonly #classes: Informer<GatewayClass>;
  readonly #gateways: Informer<Gateway>;
  readonly #httpRoutes: Informer<HTTPRoute>;
  readonly #grpcRoutes: Informer<GRPCRoute>;
  readonly #tlsRoutes: Informer<StreamRoute>;
  readonly #tcpRoutes: Informer<StreamRoute>;
  readonly #udpRoutes: Informer<StreamRoute>;
  readonly #listenerSets: Informer<ListenerSet>;
  readonly #backendTlsPolicies: Informer<BackendTLSPolicy>;
  readonly #grants: Informer<ReferenceGrant>;
  readonly #namespaces: Informer<Namespace>;
  readonly synced: Promise<unknown>;

  constructor(informers: Informers, onChange: () => void) {
    const synced: Promise<void>[] = [];
    const watch = <T extends KubeObject>(kind: Kind<T>): Informer<T> => {
      const informer = informers.of(kind);
      onSpecChange(informer, onChange);
      synced.push(informer.synced);
      return informer;
    };
    this.#classes = watch(gatewayClassKind);
    this.#gateways = watch(gatewayKind);
    this.#httpRoutes = watch(httpRouteKind);
    this.#grpcRoutes = watch(grpcRouteKind);
    this.#grants = watch(referenceGrantKind);
    // Make these informers optional, so that `synced` resolves even if their kinds are not served. Older Gateway API
    // CRDs have no v1 version of them.
    this.#tlsRoutes = watch(tlsRouteKind).makeOptional();
    this.#tcpRoutes = watch(tcpRouteKind).makeOptional();
    this.#udpRoutes = watch(udpRouteKind).makeOptional();
    this.#listenerSets = watch(listenerSetKind).makeOptional();
    this.#backendTlsPolicies = watch(backendTlsPolicyKind).makeOptional();
    this.#namespaces = informers.of(namespaceKind);
    // React to label changes, because a listener's allowedRoutes can select namespaces by label.
    this.#namespaces.on({
      update: ({ metadata }, { metadata: old }) =>
        JSON.stringify(metadata.labels) !== JSON.stringify(old.labels) && onChange(),
    });
    this.synced = Promise.all([...synced, this.#namespaces.synced]);
  }

  objects(): Omit<GatewayObjects, "service" | "slices" | "secret"> {
    return {
      gatewayClasses: this.#classes.list(),
      gateways: this.#gateways.list(),
      httpRoutes: this.#httpRoutes.list(),
      grpcRoutes: this.#grpcRoutes.list(),
      tlsRoutes: this.#tlsRoutes.list(),
      tcpRoutes: this.#tcpRoutes.list(),
      udpRoutes: this.#udpRoutes.list(),
      listenerSets: this.#listenerSets.list(),
      backendTlsPolicies: this.#backendTlsPolicies.list(),
      grants: this.#grants.list(),
      namespaceLabels: (name) => this.#namespaces.get(undefined, name)?.metadata.labels,
    };
  }
}

/** The Secrets and ConfigMaps that the Ingresses and Gateways of the cluster refer to, which agents may read. */
import { Informers } from "../../client/informers.ts";
import type { WatchOptions } from "../../ingress/named_secrets.ts";
import { ObservedRoutes } from "../../ingress/observed_routes.ts";
import { serviceKind } from "../../kinds/core/service.ts";

/** It computes the routes as an agent's proxy does, so the two agree on what is needed. */
export class RouteReferences {
  readonly #routes: ObservedRoutes;
  #isStale = true;

  constructor(options: WatchOptions & { readonly clusterDomain: string }, signal: AbortSignal) {
    const informers = new Informers(options);
    const services = informers.of(serviceKind);
    const changed = () => {
      this.#isStale = true;
    };
    services.on({ add: changed, update: changed, delete: changed });
    this.#routes = new ObservedRoutes({ ...options, informers, services }, changed, signal);
    informers.start(signal);
  }

  has(resource: "secrets" | "configmaps", namespace: string, name: string): boolean {
    if (this.#isStale) {
      this.#isStale = false;
      this.#routes.routes();
    }
    return this.#routes.refersTo(resource, namespace, name);
  }
}

/** The Secrets and ConfigMaps that the Ingresses and Gateways of the cluster refer to. */
import { Informers } from "../../client/informers.ts";
import { ObservedRoutes } from "../../ingress/observed_routes.ts";
import type { WatchOptions } from "../../ingress/on_demand_watcher.ts";
import { serviceKind } from "../../kinds/core/service.ts";

/**
 * Tracks which Secrets and ConfigMaps the routes refer to. It computes the routes with the same code as the ingress
 * proxy on an agent, so the server and the agent agree on which objects the agent needs.
 */
export class RouteReferences {
  readonly #routes: ObservedRoutes;
  readonly #listeners = new Set<() => void>();
  #isStale = true;

  constructor(options: WatchOptions & { readonly clusterDomain: string }, signal: AbortSignal) {
    const informers = new Informers(options);
    const services = informers.of(serviceKind);
    const markStale = () => {
      this.#isStale = true;
      for (const listener of this.#listeners) listener();
    };
    services.on({ add: markStale, update: markStale, delete: markStale });
    this.#routes = new ObservedRoutes({ ...options, informers, services }, markStale, signal);
    informers.start(signal);
  }

  has(resource: "secrets" | "configmaps", namespace: string, name: string): boolean {
    return this.#upToDateRoutes().refersTo(resource, namespace, name);
  }

  /** Returns a Secret together with the part of its data that the routes use. */
  async usedSecret(namespace: string, name: string): Promise<ReturnType<ObservedRoutes["usedSecret"]>> {
    await this.#upToDateRoutes().secretsLoaded();
    return this.#upToDateRoutes().usedSecret(namespace, name);
  }

  /** Calls `listener` whenever the routes may have changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #upToDateRoutes(): ObservedRoutes {
    if (this.#isStale) {
      this.#isStale = false;
      // Called for its side effect: computing the routes records which objects they refer to.
      this.#routes.routes();
    }
    return this.#routes;
  }
}

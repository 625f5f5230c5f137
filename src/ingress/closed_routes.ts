/**
 * Finds "closed routes". If Wherry cannot enforce an Ingress's access control, the Ingress fails closed and returns
 * 503.
 */

import { configMapKind } from "../kinds/core/config_map.ts";
import { namespaceKind } from "../kinds/core/namespace.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { secretKind } from "../kinds/core/secret.ts";
import { serviceKind } from "../kinds/core/service.ts";
import type { Kind, KubeObject, Observed } from "../kinds/kind.ts";
import { isNotFound, StatusError } from "../kinds/meta/status_error.ts";
import { type Ingress, ingressKind } from "../kinds/networking/ingress.ts";
import { ingressClassKind } from "../kinds/networking/ingress_class.ts";
import { ingressRouteKind, middlewareKind } from "../kinds/traefik/objects.ts";
import type { ClosedRoute } from "../wherry_api/networking/closed_route.ts";
import { routeKindOf } from "../wherry_api/networking/ingress_route.ts";
import { middlewaresAnnotation } from "../wherry_api/networking/routers.ts";
import { isFork } from "../wherry_api/storage/fork.ts";
import { closedRouteEventReason } from "./annotations/closing.ts";
import { type IngressObjects, ingressRoutes } from "./ingress_routes.ts";
import { ingressReadyCondition } from "./node_condition.ts";
import { ingressClaims } from "./owners/host_claims.ts";
import { HostOwners } from "./owners/host_owners.ts";
import { ingressesOfRoutes } from "./traefik/ingress_routes.ts";

/** Reads objects from the API. Both methods throw StatusError on failure, for example if the user lacks permission. */
export interface ObjectReader {
  /** An undefined namespace means all namespaces. */
  list<T extends KubeObject>(kind: Kind<T>, namespace: string | undefined): Promise<readonly Observed<T>[]>;
  get<T extends KubeObject>(kind: Kind<T>, namespace: string, name: string): Promise<Observed<T>>;
}

/**
 * Lists the Ingresses that return 503. It recomputes the routes in the same way as the nodes, instead of reading the
 * warning events, because events expire.
 */
export async function findClosedRoutes(
  reader: ObjectReader,
  onlyNamespace: string | undefined,
  nowMs: number,
): Promise<ClosedRoute[]> {
  // Traefik's CRDs may be missing, and the reader may lack the right to list them.
  const listOptional = <T extends KubeObject>(kind: Kind<T>, namespace: string | undefined) =>
    reader.list(kind, namespace).catch((error: unknown) => {
      if (error instanceof StatusError && [403, 404].includes(error.code)) return [];
      throw error;
    });
  const [plain, routes] = await Promise.all([
    reader.list(ingressKind, onlyNamespace),
    listOptional(ingressRouteKind, onlyNamespace),
  ]);
  if (plain.length + routes.length === 0) return [];
  const usesMiddlewares =
    routes.length > 0 ||
    plain.some(({ metadata }) => metadata.annotations?.[middlewaresAnnotation]?.includes("@kubernetescrd"));
  const [classes, nodes, services, namespaces, middlewares] = await Promise.all([
    reader.list(ingressClassKind, undefined),
    reader.list(nodeKind, undefined),
    reader.list(serviceKind, undefined),
    listOptional(namespaceKind, undefined),
    usesMiddlewares
      ? reader
          .list(middlewareKind, onlyNamespace)
          .catch((error: unknown) => (isNotFound(error) ? [] : Promise.reject(error)))
      : [],
  ]);
  const isProxyEnabled = nodes.some(({ status }) =>
    status.conditions?.some(({ type }) => type === ingressReadyCondition),
  );
  if (!isProxyEnabled) return [];
  const secrets = new LazyObjectCache(reader, secretKind);
  const configMaps = new LazyObjectCache(reader, configMapKind);
  const namespaceOf = (name: string) => namespaces.find(({ metadata }) => metadata.name === name);
  const objects = {
    ingresses: [...plain, ...ingressesOfRoutes(routes, classes, namespaceOf)],
    middlewares: (namespace) => middlewares.filter(({ metadata }) => metadata.namespace === namespace),
    isFork: (namespace) => isFork(namespaceOf(namespace)),
    classes,
    service: (namespace, name) =>
      services.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name),
    slices: () => [],
    // Every domain has a certificate, and its absence closes no route.
    secret: (namespace, name, use) => (use === "certificate" ? undefined : secrets.get(namespace, name)),
    configMap: (namespace: string, name: string) => configMaps.get(namespace, name),
  } satisfies IngressObjects & { configMap: unknown };
  const owners = new HostOwners(ingressClaims(objects), namespaces);
  // Computing the routes reveals which Secrets and ConfigMaps they need. Load those, and repeat until none is missing.
  for (;;) {
    const { findings } = ingressRoutes(objects, nowMs, owners);
    const didLoadObjects = await Promise.all([secrets.load(), configMaps.load()]);
    if (didLoadObjects.includes(true)) continue;
    const closedRoutes = findings
      .filter(({ reason }) => reason === closedRouteEventReason)
      .map(({ ingress, message, cause, advice }) => {
        const { namespace = "", name } = ingress.metadata;
        return {
          ...(routeKindOf(ingress) === "IngressRoute" && { kind: ingress.kind }),
          namespace,
          name,
          services: servicesOf(ingress),
          message,
          ...(advice && { cause, advice }),
        };
      });
    return [...new Map(closedRoutes.map((route) => [JSON.stringify(route), route])).values()];
  }
}

function servicesOf({ spec: { rules = [], defaultBackend } }: Observed<Ingress>): string[] {
  const backends = [defaultBackend, ...rules.flatMap(({ http }) => http?.paths.map(({ backend }) => backend) ?? [])];
  return backends.flatMap((backend) => backend?.service?.name ?? []);
}

/** A lazy cache of objects. `get` records a missing object as pending, and `load` fetches the pending objects. */
class LazyObjectCache<T extends KubeObject> {
  readonly #reader: ObjectReader;
  readonly #kind: Kind<T>;
  readonly #cache = new Map<string, Observed<T> | undefined>();
  #pending: { readonly namespace: string; readonly name: string }[] = [];

  constructor(reader: ObjectReader, kind: Kind<T>) {
    this.#reader = reader;
    this.#kind = kind;
  }

  get(namespace: string, name: string): Observed<T> | undefined {
    const key = `${namespace}/${name}`;
    if (!this.#cache.has(key) && namespace !== "" && name !== "") {
      this.#cache.set(key, undefined);
      this.#pending.push({ namespace, name });
    }
    return this.#cache.get(key);
  }

  /** Fetches the pending objects. Returns false if there were none. */
  async load(): Promise<boolean> {
    const pending = this.#pending;
    this.#pending = [];
    await Promise.all(
      pending.map(async ({ namespace, name }) => {
        try {
          this.#cache.set(`${namespace}/${name}`, await this.#reader.get(this.#kind, namespace, name));
        } catch (error) {
          if (!isNotFound(error)) throw error;
        }
      }),
    );
    return pending.length > 0;
  }
}

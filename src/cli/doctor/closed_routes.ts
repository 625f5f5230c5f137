import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { readList, readObject } from "../../client/rest/object.ts";
import type { ClosedRoute } from "../../diagnosis/observation.ts";
import { closedReason } from "../../ingress/annotations/closing.ts";
import { type IngressObjects, ingressRoutes } from "../../ingress/ingress_routes.ts";
import { ingressReady } from "../../ingress/node_condition.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { type Ingress, ingressKind } from "../../kinds/networking/ingress.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import type { Cli } from "../cli.ts";

/**
 * Computes the routes as the nodes do, because the events about closed routes expire. Returns nothing if the user may
 * not read all that the routes depend on.
 */
export async function readClosedRoutes(cli: Cli, namespace?: string): Promise<ClosedRoute[]> {
  const { api } = await cli.session();
  return closedRoutes(api, namespace, cli.env.clock.now()).catch((error: unknown) => {
    if (error instanceof StatusError) return [];
    throw error;
  });
}

async function closedRoutes(api: ApiConnection, only: string | undefined, nowMs: number): Promise<ClosedRoute[]> {
  const ingresses = await readList(api, ingressKind, only);
  if (ingresses.length === 0) return [];
  const [classes, nodes, services] = await Promise.all([
    readList(api, ingressClassKind, undefined),
    readList(api, nodeKind, undefined),
    readList(api, serviceKind, undefined),
  ]);
  const isProxyEnabled = nodes.some(({ status }) => status.conditions?.some(({ type }) => type === ingressReady));
  if (!isProxyEnabled) return [];
  const secrets = new NamedObjects(api, secretKind);
  const configMaps = new NamedObjects(api, configMapKind);
  const objects = {
    ingresses,
    classes,
    service: (namespace, name) =>
      services.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name),
    slices: () => [],
    secret: (namespace, name) => secrets.get(namespace, name),
    configMap: (namespace: string, name: string) => configMaps.get(namespace, name),
  } satisfies IngressObjects & { configMap: unknown };
  for (;;) {
    const { findings } = ingressRoutes(objects, nowMs);
    const loaded = await Promise.all([secrets.load(), configMaps.load()]);
    if (loaded.includes(true)) continue;
    const found = findings
      .filter(({ reason }) => reason === closedReason)
      .map(({ ingress, message }) => {
        const { namespace = "", name } = ingress.metadata;
        return { namespace, name, services: servicesOf(ingress), message };
      });
    return [...new Map(found.map((route) => [JSON.stringify(route), route])).values()];
  }
}

function servicesOf({ spec: { rules = [], defaultBackend } }: Observed<Ingress>): string[] {
  const backends = [defaultBackend, ...rules.flatMap(({ http }) => http?.paths.map(({ backend }) => backend) ?? [])];
  return backends.flatMap((backend) => backend?.service?.name ?? []);
}

/** Reads only the objects that `get` was asked for. */
class NamedObjects<T extends KubeObject> {
  readonly #api: ApiConnection;
  readonly #kind: Kind<T>;
  readonly #known = new Map<string, Observed<T> | undefined>();
  #pending: { readonly namespace: string; readonly name: string }[] = [];

  constructor(api: ApiConnection, kind: Kind<T>) {
    this.#api = api;
    this.#kind = kind;
  }

  get(namespace: string, name: string): Observed<T> | undefined {
    const key = `${namespace}/${name}`;
    if (!this.#known.has(key) && namespace !== "" && name !== "") {
      this.#known.set(key, undefined);
      this.#pending.push({ namespace, name });
    }
    return this.#known.get(key);
  }

  /** Resolves to whether there was anything to read. */
  async load(): Promise<boolean> {
    const pending = this.#pending;
    this.#pending = [];
    await Promise.all(
      pending.map(async ({ namespace, name }) => {
        try {
          this.#known.set(`${namespace}/${name}`, await readObject(this.#api, this.#kind, namespace, name));
        } catch (error) {
          if (!isNotFound(error)) throw error;
        }
      }),
    );
    return pending.length > 0;
  }
}

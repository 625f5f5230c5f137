/** Finds out before a deploy that a new domain is taken, so that the app does not lose the domain that it replaces. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, readList } from "../../../client/rest/object.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { recordedHostRoles, shareHostsAnnotation } from "../../../wherry_api/networking/host_record.ts";
import type { Bundle } from "../bundle.ts";
import type { LiveObject } from "../plan/plan.ts";
import { routesOf } from "./exposure.ts";
import { ignoreForbiddenOrNotFound } from "./store.ts";
import { isKind, projectOf } from "./workloads.ts";

const hostOf = (route: string) => route.replace(/\/.*/, "");
const routesIn = (all: readonly { readonly object: AnyObject }[]) => all.flatMap(({ object }) => routesOf(object));

/**
 * Returns the new routes of a project with domains that another namespace has, each with that namespace. The ingress
 * controller has the last word: it also refuses what the caller cannot see here, and the deploy then fails.
 */
export async function readTakenRoutes(
  api: RestClient,
  { project, namespace, manifests }: Bundle,
  objects: readonly LiveObject[],
): Promise<Map<string, string>> {
  const taken = new Map<string, string>();
  const ingresses = objects.filter((one) => isKind(one, "Ingress") && one.namespace === namespace);
  const served = routesIn(ingresses.filter((one) => projectOf(one) === project));
  const added = routesIn(manifests).filter((route) => !served.includes(route));
  if (project === undefined || served.length === 0 || added.length === 0) return taken;
  const [everyIngress = [], namespaces = []] = await Promise.all([
    readList(api, ingressKind, undefined).catch(ignoreForbiddenOrNotFound),
    readList(api, namespaceKind, undefined).catch(ignoreForbiddenOrNotFound),
  ]);
  for (const route of added) {
    const host = hostOf(route);
    const owner = namespaces.find((one) => recordedHostRoles(one)?.get(host) === "owner")?.metadata.name;
    if (owner === undefined || owner === namespace || routesIn(ingresses).map(hostOf).includes(host)) continue;
    const claims = everyIngress.filter(
      ({ metadata, spec }) => metadata.namespace === owner && spec.rules?.some((rule) => rule.host === host),
    );
    const isShared = claims.some(({ metadata }) =>
      metadata.annotations?.[shareHostsAnnotation]?.split(/[\s,]+/).some((name) => name === "*" || name === namespace),
    );
    if (claims.length > 0 && !isShared) taken.set(route, owner);
  }
  return taken;
}

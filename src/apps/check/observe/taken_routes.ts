/** Finds out before a deploy that a new domain is taken, so that the deploy changes nothing. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, readList } from "../../../client/rest/object.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { recordedHostRoles, shareHostsAnnotation } from "../../../wherry_api/networking/host_record.ts";
import type { Bundle } from "../../model/bundle.ts";
import { routesOf } from "../../model/objects/exposure.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isKind, projectOf } from "../../model/objects/workloads.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";

type Objects = readonly { readonly object: AnyObject }[];

const hostOf = (route: string) => route.replace(/\/.*/, "");
const routesIn = (all: Objects) => all.flatMap(({ object }) => routesOf(object));

/**
 * Returns the new routes of a project with domains that another namespace has, each with its message. The ingress
 * controller has the last word: it also refuses what the caller cannot see here, and the deploy then fails.
 */
export async function readTakenRoutes(
  api: RestClient,
  { project, namespace, manifests }: Pick<Bundle, "project" | "namespace"> & { readonly manifests: Objects },
  objects: readonly LiveObject[],
): Promise<Map<string, string>> {
  const taken = new Map<string, string>();
  const ingresses = objects.filter((one) => isKind(one, "Ingress") && one.namespace === namespace);
  const served = routesIn(ingresses.filter((one) => projectOf(one) === project));
  const added = routesIn(manifests).filter((route) => !served.includes(route));
  if (project === undefined || added.length === 0) return taken;
  const [everyIngress = [], namespaces = []] = await Promise.all([
    readList(api, ingressKind, undefined).catch(ignoreForbiddenOrNotFound),
    readList(api, namespaceKind, undefined).catch(ignoreForbiddenOrNotFound),
  ]);
  const ownerOf = (host: string) => namespaces.find((one) => recordedHostRoles(one)?.get(host) === "owner")?.metadata;
  const own = namespaces.find(({ metadata }) => metadata.name === namespace);
  for (const route of added) {
    const host = hostOf(route);
    // A wildcard reserves the hosts under it that have no owner, unless it is for a top-level domain.
    const claimed = ownerOf(host) ? host : host.replace(/^[^.]+(?=\..+\.)/, "*");
    const { name: owner, deletionTimestamp } = ownerOf(claimed) ?? {};
    if (owner === undefined || owner === namespace || deletionTimestamp) continue;
    if (routesIn(ingresses).map(hostOf).includes(host) || (own && recordedHostRoles(own)?.get(claimed) === "kept"))
      continue;
    const claims = everyIngress.filter(
      ({ metadata, spec }) => metadata.namespace === owner && spec.rules?.some((rule) => rule.host === claimed),
    );
    const guests = claims.flatMap(
      ({ metadata }) => metadata.annotations?.[shareHostsAnnotation]?.match(/[^\s,]+/g) ?? [],
    );
    if (claims[0] === undefined || guests.includes("*") || guests.includes(namespace)) continue;
    const problem = `the domain ${host} belongs to namespace "${owner}"`;
    const share = `wherry annotate ingress ${claims[0].metadata.name} -n ${owner} ${shareHostsAnnotation}=${[...guests, namespace].join()} --overwrite`;
    taken.set(
      route,
      claimed === host
        ? `${problem}. Use another domain, or remove it there first`
        : `${problem}, which has ${claimed}. Use another domain, or have its owner share the wildcard: ${share}`,
    );
  }
  return taken;
}

/**
 * Checks for ownership conflicts when a namespace is restored from a backup or from the trash. In the meantime, other
 * users may have created a namespace with the same name. Other namespaces may also have taken the Ingress hosts or load
 * balancer ports that the old namespace used.
 */

import type { Client } from "../../../client/client.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { grpcRouteKind } from "../../../kinds/gateway/grpc_route.ts";
import { httpRouteKind } from "../../../kinds/gateway/http_route.ts";
import type { Route } from "../../../kinds/gateway/route.ts";
import { tlsRouteKind } from "../../../kinds/gateway/stream_routes.ts";
import type { Kind, Observed } from "../../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { type RoleBinding, roleBindingKind } from "../../../kinds/rbac/role_binding.ts";
import { ingressRouteKind } from "../../../kinds/traefik/objects.ts";
import { formatPort, heldPortsOf } from "../../../wherry_api/networking/held_ports.ts";
import { recordedHostRoles, shareHostsAnnotation } from "../../../wherry_api/networking/host_record.ts";
import { ingressOfRoute } from "../../../wherry_api/networking/ingress_route.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import { metadataOf } from "../trash/undeleted_objects.ts";

type Listing<T> = Promise<{ readonly items: readonly T[] }>;

/**
 * Returns the listed items, or undefined on 403. A 403 is expected, because a user may be allowed to restore a
 * namespace without being allowed to list every kind that this file checks.
 */
async function itemsUnlessForbidden<T>(listing: Listing<T>): Promise<readonly T[] | undefined> {
  try {
    return (await listing).items;
  } catch (error) {
    if (error instanceof StatusError && error.code === 403) return undefined;
    throw error;
  }
}

const visibleItems = async <T>(listing: Listing<T>): Promise<readonly T[]> =>
  (await itemsUnlessForbidden(listing)) ?? [];

const subjectsOf = ({ metadata, subjects }: Observed<RoleBinding>): string[] =>
  (subjects ?? []).map(({ kind, namespace, name }) =>
    kind === "ServiceAccount" ? `${kind} ${namespace || metadata.namespace}/${name}` : `${kind} ${name}`,
  );

function subjectsOnlyInFirst(bindings: readonly Observed<RoleBinding>[], others: readonly Observed<RoleBinding>[]) {
  const known = new Set(others.flatMap(subjectsOf));
  return bindings.flatMap((binding) =>
    subjectsOf(binding)
      .filter((subject) => !known.has(subject))
      .map((subject) => `${subject} (rolebinding/${binding.metadata.name})`),
  );
}

/**
 * Returns an error message if a namespace with this name exists and now belongs to different users, because restoring
 * into it would expose data. The check compares the subjects of the saved and the current RoleBindings. Comparing the
 * namespace UIDs is not enough: the same users also get a new UID after a reinstall, a restore or an interrupted
 * undelete.
 */
export async function describeOwnershipChange(
  client: Client,
  namespace: string,
  saved: readonly RestorableObject[],
  isCopy = false,
): Promise<string | undefined> {
  const ofKind = ({ plural, apiVersion }: { readonly plural: string; readonly apiVersion: string }) =>
    saved.filter((each) => each.plural === plural && each.object.apiVersion === apiVersion);
  // Safe cast: the objects came from the API.
  const savedBindings = ofKind(roleBindingKind).map(({ object }) => object as unknown as Observed<RoleBinding>);
  // Skip the check if the caller may not list RoleBindings. Such a caller cannot restore them either.
  const currentBindings = await itemsUnlessForbidden(client.listAll(roleBindingKind, { namespace }));
  if (currentBindings === undefined) return undefined;
  const newSubjects = subjectsOnlyInFirst(currentBindings, savedBindings);
  const localAccountPrefix = `ServiceAccount ${namespace}/`;
  const formerSubjects = subjectsOnlyInFirst(savedBindings, currentBindings).filter(
    (subject) => !subject.startsWith(localAccountPrefix),
  );
  const exposedObject =
    newSubjects.length === 0 && formerSubjects.length > 0 ? await findNewObject(client, namespace, saved) : undefined;
  if (newSubjects.length === 0 && exposedObject === undefined) return undefined;
  const { uid } = (await client.get(namespaceKind, { name: namespace })).metadata;
  if (ofKind(namespaceKind).some(({ object }) => metadataOf(object).uid === uid)) return undefined;
  const problem =
    exposedObject === undefined
      ? `has users that the old one did not have: ${newSubjects.join(", ")}. They would get the old Secrets and data, and the old users would get theirs`
      : `has objects that the old one did not have, such as ${exposedObject}. These old users would get access to them: ${formerSubjects.join(", ")}`;
  return `the namespace ${namespace} ${isCopy ? "already exists" : "was created again"}, and ${problem}. If that is intended, add --allow-new-users`;
}

/**
 * Returns a live object that the saved namespace did not have. Such an object suggests that the namespace now runs a
 * different app, rather than a reinstall of the same app.
 */
async function findNewObject(client: Client, namespace: string, saved: readonly RestorableObject[]) {
  const known = new Set(saved.map(({ plural, object }) => `${plural}/${metadataOf(object).name}`));
  const claims = await visibleItems(client.listAll(persistentVolumeClaimKind, { namespace }));
  const currentObjects = {
    secrets: await visibleItems(client.listAll(secretKind, { namespace })),
    // Ignore the PVCs that back a Dockerfile's VOLUME paths, because they get a new name at every install.
    persistentvolumeclaims: claims.filter((claim) => imageVolumeOf(claim) === undefined),
    deployments: await visibleItems(client.listAll(deploymentKind, { namespace })),
  };
  return Object.entries(currentObjects)
    .flatMap(([plural, items]) => items.map(({ metadata }) => `${plural}/${metadata.name}`))
    .find((label) => !known.has(label));
}

/**
 * Returns a warning for each of the namespace's Ingress hosts and load balancer ports that another namespace now owns.
 */
export async function describeHostAndPortConflicts(client: Client, namespace: string): Promise<string[]> {
  return [...(await describeHostConflicts(client, namespace)), ...(await describePortConflicts(client, namespace))];
}

/** The Ingresses and Gateway routes of all namespaces, with their hosts. */
async function listRoutes(client: Client) {
  const gatewayRoutes = [httpRouteKind, grpcRouteKind, tlsRouteKind].map(async (kind: Kind<Route<unknown>>) => {
    // The kind is not served if another version of its definition is installed.
    const listing = client
      .listAll(kind)
      .catch((error: unknown) => (isNotFound(error) ? { items: [] } : Promise.reject(error)));
    return (await visibleItems(listing)).map(({ metadata, spec }) => ({
      plural: kind.plural,
      metadata,
      hosts: spec?.hostnames ?? [],
    }));
  });
  const traefikRoutes = await visibleItems(client.listAll(ingressRouteKind));
  const all = [
    ...(await visibleItems(client.listAll(ingressKind))),
    ...traefikRoutes.map((one) => ingressOfRoute(one)),
  ];
  const ingresses = all.map(({ kind, metadata, spec }) => ({
    plural: kind === ingressRouteKind.kind ? ingressRouteKind.plural : ingressKind.plural,
    metadata,
    hosts: spec.rules?.flatMap(({ host }) => host ?? []) ?? [],
  }));
  return [...ingresses, ...(await Promise.all(gatewayRoutes)).flat()];
}

async function describeHostConflicts(client: Client, namespace: string): Promise<string[]> {
  const routesByNamespace = Map.groupBy(await listRoutes(client), ({ metadata }) => metadata.namespace);
  const namespaceRoutes = routesByNamespace.get(namespace);
  if (namespaceRoutes === undefined) return [];
  const namespaces = await visibleItems(client.listAll(namespaceKind));
  const hostRolesByNamespace = new Map(namespaces.map((each) => [each.metadata.name, recordedHostRoles(each)]));
  const isShared = (host: string, owner: string) =>
    routesByNamespace.get(owner)?.some(({ metadata, hosts }) => {
      const sharedWith = metadata.annotations?.[shareHostsAnnotation]?.split(/[\s,]+/) ?? [];
      return hosts.includes(host) && (sharedWith.includes(namespace) || sharedWith.includes("*"));
    });
  return namespaceRoutes.flatMap(({ plural, metadata, hosts }) =>
    [...new Set(hosts)].flatMap((host) => {
      // An annotation on each Namespace lists the hosts that it may use, each with a role such as "owner" or "guest".
      // If this namespace has a role for the host, there is no conflict. The exception is the role "fallback", which
      // allows only wildcard rules, hostless rules and the default backend.
      if ((hostRolesByNamespace.get(namespace)?.get(host) ?? "fallback") !== "fallback") return [];
      const owner = [...hostRolesByNamespace].find(([, roles]) => roles?.get(host) === "owner")?.[0];
      if (owner === undefined || isShared(host, owner)) return [];
      return `the host ${host} of ${plural}/${metadata.name} belongs to namespace "${owner}", and is not served here until that namespace releases it or shares it with ${shareHostsAnnotation}`;
    }),
  );
}

async function describePortConflicts(client: Client, namespace: string): Promise<string[]> {
  const services = await visibleItems(client.listAll(serviceKind));
  const others = services.filter(({ metadata }) => metadata.namespace !== namespace);
  return services
    .filter(({ metadata, spec }) => metadata.namespace === namespace && spec.type === "LoadBalancer")
    .filter(({ spec }) => spec.loadBalancerClass === undefined)
    .flatMap(({ metadata, spec }) =>
      (spec.ports ?? []).map(formatPort).flatMap((port) => {
        const owningNamespace = others.find((other) => heldPortsOf(other)?.has(port))?.metadata.namespace;
        if (owningNamespace === undefined) return [];
        return `the port ${port} of services/${metadata.name} is held by a Service in namespace "${owningNamespace}", which gets the connections to that port of the nodes until it releases the port`;
      }),
    );
}

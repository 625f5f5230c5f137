/** Compares a namespace that comes back, from a backup or the trash, with the present owners of its names. */
import type { RestorableObject } from "../../backup/restored_objects.ts";
import type { Client } from "../../client/client.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { heldPortsOf, portName } from "../../kinds/core/service/held_ports.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { recordedHosts, shareHostsAnnotation } from "../../kinds/networking/host_record.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { type RoleBinding, roleBindingKind } from "../../kinds/rbac/role_binding.ts";
import { metadataOf } from "../trash/undeleted_objects.ts";

/** A namespace's own users can restore its objects, but may be unable to list these kinds. */
async function visible<T>(listing: Promise<{ readonly items: readonly T[] }>): Promise<readonly T[]> {
  try {
    return (await listing).items;
  } catch (error) {
    if (error instanceof StatusError && error.code === 403) return [];
    throw error;
  }
}

const subjectsOf = ({ metadata, subjects }: Observed<RoleBinding>): string[] =>
  (subjects ?? []).map(({ kind, namespace, name }) =>
    kind === "ServiceAccount" ? `${kind} ${namespace || metadata.namespace}/${name}` : `${kind} ${name}`,
  );

/**
 * Why the saved objects must not go into the namespace that has their name now, or undefined if they may. The UID alone
 * does not decide it, because a reinstall, a restore and an interrupted undelete all create the namespace again.
 */
export async function whyOtherUsers(
  client: Client,
  namespace: string,
  saved: readonly RestorableObject[],
): Promise<string | undefined> {
  const ofKind = ({ plural, apiVersion }: { readonly plural: string; readonly apiVersion: string }) =>
    saved.filter((each) => each.plural === plural && each.object.apiVersion === apiVersion);
  // Sound: the objects came from the API.
  const before = ofKind(roleBindingKind).map(({ object }) => object as unknown as Observed<RoleBinding>);
  const known = new Set(before.flatMap(subjectsOf));
  const added = (await visible(client.listAll(roleBindingKind, { namespace }))).flatMap((binding) =>
    subjectsOf(binding)
      .filter((subject) => !known.has(subject))
      .map((subject) => `${subject} (rolebinding/${binding.metadata.name})`),
  );
  if (added.length === 0) return undefined;
  const { uid } = (await client.get(namespaceKind, { name: namespace })).metadata;
  if (ofKind(namespaceKind).some(({ object }) => metadataOf(object).uid === uid)) return undefined;
  return `the namespace ${namespace} was created again, and has users that the old one did not have: ${added.join(", ")}. They would get the old Secrets and data, and the old users would get theirs. If that is intended, add --allow-new-users`;
}

/** Warnings about the namespace's Ingress hosts and load balancer ports that other namespaces hold. */
export async function describeTakenEntrances(client: Client, namespace: string): Promise<string[]> {
  return [...(await takenHosts(client, namespace)), ...(await takenPorts(client, namespace))];
}

async function takenHosts(client: Client, namespace: string): Promise<string[]> {
  const ingresses = Map.groupBy(await visible(client.listAll(ingressKind)), ({ metadata }) => metadata.namespace);
  const own = ingresses.get(namespace);
  if (own === undefined) return [];
  const namespaces = await visible(client.listAll(namespaceKind));
  const records = new Map(namespaces.map((each) => [each.metadata.name, recordedHosts(each)]));
  const isShared = (host: string, owner: string) =>
    ingresses.get(owner)?.some(({ metadata, spec }) => {
      const guests = metadata.annotations?.[shareHostsAnnotation]?.split(/[\s,]+/) ?? [];
      return spec.rules?.some((rule) => rule.host === host) && (guests.includes(namespace) || guests.includes("*"));
    });
  return own.flatMap(({ metadata, spec }) =>
    [...new Set(spec.rules?.flatMap(({ host }) => host ?? []))].flatMap((host) => {
      if ((records.get(namespace)?.get(host) ?? "fallback") !== "fallback") return [];
      const owner = [...records].find(([, roles]) => roles?.get(host) === "owner")?.[0];
      if (owner === undefined || isShared(host, owner)) return [];
      return `the host ${host} of ingresses/${metadata.name} belongs to namespace "${owner}", and is not served here until that namespace releases it or shares it with ${shareHostsAnnotation}`;
    }),
  );
}

async function takenPorts(client: Client, namespace: string): Promise<string[]> {
  const services = await visible(client.listAll(serviceKind));
  const others = services.filter(({ metadata }) => metadata.namespace !== namespace);
  return services
    .filter(({ metadata, spec }) => metadata.namespace === namespace && spec.type === "LoadBalancer")
    .filter(({ spec }) => spec.loadBalancerClass === undefined)
    .flatMap(({ metadata, spec }) =>
      (spec.ports ?? []).map(portName).flatMap((port) => {
        const holder = others.find((other) => heldPortsOf(other)?.has(port))?.metadata.namespace;
        if (holder === undefined) return [];
        return `the port ${port} of services/${metadata.name} is held by a Service in namespace "${holder}", which gets the connections to that port of the nodes until it releases the port`;
      }),
    );
}

/** Checks that the cluster serves an Ingress's hosts or a Service's ports, which may already be in use elsewhere. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject, readList, readObject } from "../../../client/rest/object.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { portsAvailableCondition, portsHeldCondition } from "../../wherry_api/networking/held_ports.ts";
import { hostTakenReason, recordedHostRoles, rulesAcceptedReason } from "../../wherry_api/networking/host_record.ts";
import type { ObjectRef } from "../manifest.ts";
import { ignoreForbiddenOrNotFound } from "../record/store.ts";

/**
 * The result of a check. "pending" means that the result is not known yet. `mayBeTransient` is true if the problem
 * often resolves itself.
 */
export type Outcome = "ok" | "pending" | { readonly problem: string; readonly mayBeTransient?: boolean };

/**
 * How long to wait for a result. This must exceed the 5 s that Wherry's ingress controller takes to report a rejected
 * host. A limit is needed because an Ingress that belongs to another controller never gets a result.
 */
export const ingressOrServiceTimeoutMs = 12_000;

/**
 * Checks an Ingress or a Service. Returns "ok" for other kinds, and for an object that is missing or that the caller
 * may not read.
 */
export async function ingressOrServiceOutcome(api: RestClient, ref: ObjectRef): Promise<Outcome> {
  const isKind = ({ apiVersion, kind }: Pick<ObjectRef, "apiVersion" | "kind">) =>
    apiVersion === ref.apiVersion && kind === ref.kind;
  const check = isKind(ingressKind) ? hostsOutcome : isKind(serviceKind) ? addressOutcome : undefined;
  return (await check?.(api, ref).catch(ignoreForbiddenOrNotFound)) ?? "ok";
}

/**
 * Checks whether the Ingress's hosts are served. A namespace can use a host only if the ingress controller has granted
 * the host to that namespace.
 * - If the controller grants a host, it immediately records a "role" for that host on the Namespace.
 * - If the controller rejects a host, it only creates an Event, which says where the host is already used.
 */
async function hostsOutcome(api: RestClient, { namespace = "", name }: ObjectRef): Promise<Outcome> {
  const [ingress, namespaceObject] = await Promise.all([
    findObject(api, resourcePath(ingressKind, namespace, name)),
    readObject(api, namespaceKind, undefined, namespace).catch(ignoreForbiddenOrNotFound),
  ]);
  const hostRoles = namespaceObject && recordedHostRoles(namespaceObject);
  const hosts = listAt(ingress, "spec", "rules").map((rule) => String(fieldOf(rule, "host") ?? "").toLowerCase());
  // The "fallback" role is not a full grant: it covers only wildcards, hostless rules and default backends.
  const ungrantedHosts = hosts.filter((host) => host !== "" && (hostRoles?.get(host) ?? "fallback") === "fallback");
  // A rejection Event's message starts with the host, or with "the path" for a rule that has no host.
  const messagePrefixes = hosts.includes("") ? [...ungrantedHosts, "the path"] : ungrantedHosts;
  if (messagePrefixes.length === 0) return "ok";
  const fieldSelector = `involvedObject.uid=${ingress?.metadata?.uid}`;
  const [latestEvent] = (await readList(api, eventKind, namespace, { fieldSelector }))
    .filter(
      ({ reason, message }) =>
        reason === rulesAcceptedReason ||
        (reason === hostTakenReason && messagePrefixes.some((subject) => message?.startsWith(`${subject} `))),
    )
    .sort((a, b) => Date.parse(b.lastTimestamp ?? "") - Date.parse(a.lastTimestamp ?? ""));
  if (latestEvent?.reason === hostTakenReason) return { problem: latestEvent.message ?? "", mayBeTransient: true };
  // An Ingress gets an address only if at least one of its rules is served.
  return ungrantedHosts.length === 0 && listAt(ingress, "status", "loadBalancer", "ingress").length > 0
    ? "ok"
    : "pending";
}

async function addressOutcome(api: RestClient, { namespace, name }: ObjectRef): Promise<Outcome> {
  const { spec, status } = await readObject(api, serviceKind, namespace, name);
  const { conditions = [], loadBalancer } = status;
  const failedCondition = conditions.find(
    (one) => ["AddressAssigned", portsAvailableCondition].includes(one.type) && one.status === "False",
  );
  if (failedCondition !== undefined) {
    const ports = spec.ports?.map(({ port }) => port).join(", ");
    const portHoldHint = failedCondition.message?.includes("a process on ")
      ? ". A node holds a port for up to five minutes after its process exits. The port is then published automatically"
      : "";
    return { problem: `cannot publish ${ports}: ${failedCondition.message}${portHoldHint}`, mayBeTransient: true };
  }
  if (spec.type === "LoadBalancer") return loadBalancer?.ingress?.length ? "ok" : "pending";
  return spec.externalIPs?.length && !conditions.some(({ type }) => type === portsHeldCondition) ? "pending" : "ok";
}

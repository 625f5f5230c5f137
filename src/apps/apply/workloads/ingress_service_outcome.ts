/** Checks that the cluster serves a route's hosts or a Service's ports, which may already be in use elsewhere. */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { readDomainChecks } from "../../../client/rest/checks.ts";
import { findObject, readList, readObject } from "../../../client/rest/object.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { gatewayGroup } from "../../../kinds/gateway/gateway_kind.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { ingressRouteKind } from "../../../kinds/traefik/objects.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { portsAvailableCondition, portsHeldCondition } from "../../../wherry_api/networking/held_ports.ts";
import { hostTakenReason, recordedHostRoles, rulesAcceptedReason } from "../../../wherry_api/networking/host_record.ts";
import { isClosedByLabels } from "../../model/objects/exposure.ts";
import type { FailureCode } from "../../model/objects/failure_code.ts";
import { ingressRulesOf } from "../../model/objects/fields.ts";
import type { ObjectRef } from "../../model/objects/manifest.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";

/**
 * The result of a check. "pending" means that the result is not known yet. `mayBeTransient` is true if the problem
 * often resolves itself.
 */
export type Outcome =
  | "ok"
  | "pending"
  | {
      readonly code: FailureCode;
      readonly problem: string;
      readonly mayBeTransient?: boolean;
      readonly isBeingReleased?: boolean;
    };

/**
 * How long to wait for a result. This must exceed the 5 s that Wherry's ingress controller takes to report a rejected
 * host. A limit is needed because an Ingress that belongs to another controller never gets a result.
 */
export const ingressOrServiceTimeoutMs = 12_000;

/**
 * Checks a route or a Service. Returns "ok" for other kinds, and for an object that is missing or
 * that the caller may not read.
 */
export async function ingressOrServiceOutcome(api: RestClient, ref: ObjectRef): Promise<Outcome> {
  const isKind = ({ apiVersion, kind }: Pick<ObjectRef, "apiVersion" | "kind">) =>
    apiVersion === ref.apiVersion && kind === ref.kind;
  const isRoute =
    isKind(ingressKind) ||
    isKind(ingressRouteKind) ||
    (ref.apiVersion.startsWith(`${gatewayGroup}/`) && ref.kind.endsWith("Route"));
  const check = isRoute ? routeOutcome : isKind(serviceKind) ? addressOutcome : undefined;
  return (await check?.(api, ref).catch(ignoreForbiddenOrNotFound)) ?? "ok";
}

/**
 * Fails a route whose host, path or port belongs to something else. A route whose class, Gateway or Service does not
 * exist passes, because objects may be applied in any order. A release's trial judges such a route.
 */
async function routeOutcome(api: RestClient, ref: ObjectRef): Promise<Outcome> {
  if (ref.kind === ingressKind.kind) {
    const ingress = await findObject(api, resourcePath(ingressKind, ref.namespace, ref.name));
    // It serves nothing, so it loses nothing if its host or path is taken.
    if (ingress !== undefined && isClosedByLabels(ingress)) return "ok";
  }
  const checks = (await readDomainChecks(api, ref.namespace, { isFresh: true, skipsApps: true })).filter(
    ({ route }) => route.kind === ref.kind && route.name === ref.name,
  );
  for (const { cause, reason, warning, isBeingReleased } of checks) {
    const problem = cause === "refused" || cause === "portTaken" ? reason : warning;
    const code = cause === "portTaken" ? "PortTaken" : "RouteRefused";
    if (problem !== undefined)
      return { code, problem, mayBeTransient: true, ...(isBeingReleased && { isBeingReleased }) };
  }
  if (checks.some(({ cause }) => cause === "unknownClass" || cause === "incomplete")) return "ok";
  // An IngressRoute has no status.
  if (ref.kind === ingressRouteKind.kind) return checks.length > 0 ? "ok" : "pending";
  return ref.kind === ingressKind.kind ? hostsOutcome(api, ref, checks.length > 0) : acceptedOutcome(api, ref);
}

/** Waits for the status of the route's current version, which the checks may not have seen yet. */
async function acceptedOutcome(api: RestClient, { apiVersion, kind, namespace, name }: ObjectRef): Promise<Outcome> {
  const route = await findObject(
    api,
    resourcePath({ apiVersion, plural: `${kind.toLowerCase()}s`, namespaced: true }, namespace, name),
  );
  if (listAt(route, "spec", "parentRefs").length === 0) return "ok";
  const conditions = listAt(route, "status", "parents")
    .flatMap((parent) => listAt(parent, "conditions"))
    .filter(
      (one) =>
        fieldOf(one, "type") === "Accepted" && fieldOf(one, "observedGeneration") === route?.metadata?.generation,
    );
  if (conditions.length === 0) return "pending";
  if (conditions.some((one) => fieldOf(one, "status") === "True")) return "ok";
  const problem = `the route is refused: ${fieldOf(conditions[0], "message")}`;
  return { code: "RouteRefused", problem, mayBeTransient: true };
}

/**
 * Checks whether the Ingress's hosts are served. A namespace can use a host only if the ingress controller has granted
 * the host to that namespace.
 * - If the controller grants a host, it immediately records a "role" for that host on the Namespace.
 * - If the controller rejects a host, it only creates an Event, which says where the host is already used.
 */
async function hostsOutcome(
  api: RestClient,
  { namespace = "", name }: ObjectRef,
  isChecked: boolean,
): Promise<Outcome> {
  const [ingress, namespaceObject] = await Promise.all([
    findObject(api, resourcePath(ingressKind, namespace, name)),
    readObject(api, namespaceKind, undefined, namespace).catch(ignoreForbiddenOrNotFound),
  ]);
  const hostRoles = namespaceObject && recordedHostRoles(namespaceObject);
  const hosts = ingressRulesOf(ingress).map((rule) => String(rule.host ?? "").toLowerCase());
  // The "fallback" role is not a full grant: it covers only wildcards, hostless rules and default backends.
  const ungrantedHosts = hosts.filter((host) => host !== "" && (hostRoles?.get(host) ?? "fallback") === "fallback");
  // An Ingress gets an address only if at least one of its rules is served.
  const hasAddress = listAt(ingress, "status", "loadBalancer", "ingress").length > 0;
  if (ungrantedHosts.length === 0 && !hosts.includes(""))
    return hasAddress || isChecked || hosts.length === 0 ? "ok" : "pending";
  const fieldSelector = `involvedObject.uid=${ingress?.metadata?.uid}`;
  const [latestEvent] = (await readList(api, eventKind, namespace, { fieldSelector }))
    .filter(({ reason }) => reason === rulesAcceptedReason || reason === hostTakenReason)
    .sort((a, b) => Date.parse(b.lastTimestamp ?? "") - Date.parse(a.lastTimestamp ?? ""));
  if (latestEvent?.reason === hostTakenReason)
    return { code: "RouteRefused", problem: latestEvent.message ?? "", mayBeTransient: true };
  return ungrantedHosts.length === 0 && hasAddress ? "ok" : "pending";
}

async function addressOutcome(api: RestClient, { namespace, name }: ObjectRef): Promise<Outcome> {
  const { spec, status } = await readObject(api, serviceKind, namespace, name);
  const { conditions = [], loadBalancer } = status;
  const failedCondition = conditions.find(
    (one) => ["AddressAssigned", portsAvailableCondition].includes(one.type) && one.status === "False",
  );
  if (failedCondition !== undefined) {
    const ports = spec.ports?.map(({ port }) => port).join(", ");
    const portHoldHint =
      failedCondition.reason === "PortTaken"
        ? ". The port is published automatically once it is free, which can be five minutes after a process exits"
        : "";
    return {
      code: "PortPending",
      problem: `cannot publish ${ports}: ${failedCondition.message}${portHoldHint}`,
      mayBeTransient: true,
    };
  }
  if (spec.type === "LoadBalancer") return loadBalancer?.ingress?.length ? "ok" : "pending";
  return spec.externalIPs?.length && !conditions.some(({ type }) => type === portsHeldCondition) ? "pending" : "ok";
}

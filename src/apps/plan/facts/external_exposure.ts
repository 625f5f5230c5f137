/** Determines which ports and routes would be opened or closed by applying a Service or an Ingress. Does no I/O. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { isRecord, listAt } from "../../../lib/record.ts";
import { localPortsAnnotation, localPortsOf, portIn } from "../../../wherry_api/networking/local_ports.ts";
import { closedTargetPort, externalPortsOf, openRoutesOf } from "../../model/objects/exposure.ts";
import { ingressRulesOf, servicePortsOf, serviceTypeOf } from "../../model/objects/fields.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { isKind } from "../../model/objects/workloads.ts";

const withSpec = (object: AnyObject, fields: object): AnyObject => ({
  ...object,
  spec: { ...(isRecord(object.spec) ? object.spec : {}), ...fields },
});

const declaredPortsAndRoutes = (object: AnyObject) => [...externalPortsOf(object), ...openRoutesOf(object)];

function exposedPortsAndRoutes(object: AnyObject | undefined): string[] {
  if (object === undefined) return [];
  const ports = servicePortsOf(object).filter((one) => one.targetPort !== closedTargetPort);
  return declaredPortsAndRoutes(withSpec(object, { ports }));
}

export const opensPortOrRoute = (next: AnyObject, live: AnyObject | undefined): boolean =>
  declaredPortsAndRoutes(next).some((one) => !exposedPortsAndRoutes(live).includes(one));

/** Whether the Service gives other hosts a port that it now serves only at 127.0.0.1. */
export function reopensLocalPort({ object, addedAnnotations }: Manifest, live: AnyObject | undefined): boolean {
  if (addedAnnotations?.[localPortsAnnotation] === undefined) return false;
  const local = localPortsOf({ metadata: { annotations: addedAnnotations } });
  const ports = servicePortsOf(object).map((port) => portIn(port, "port"));
  return localPortsOf(live).some((port) => ports.includes(port) && !local.includes(port));
}

export const closesPortOrRoute = (next: AnyObject, live: AnyObject): boolean =>
  declaredPortsAndRoutes(live).some((one) => !declaredPortsAndRoutes(next).includes(one));

/** Whether the only change to the Ingress's rules is that one rule's hostname becomes `domain`. */
export function onlyRenamesHost(next: AnyObject, live: AnyObject, domain: string | undefined): boolean {
  const rulesOnlyIn = (ingress: AnyObject, other: AnyObject) =>
    ingressRulesOf(ingress).filter((rule) => !ingressRulesOf(other).some((one) => equalJson(one, rule)));
  const renamed = rulesOnlyIn(live, next).map((rule) => ({ host: domain, http: rule.http }));
  return domain !== undefined && renamed.length === 1 && equalJson(renamed, rulesOnlyIn(next, live));
}

/**
 * Returns a copy of `next` without the ports and routes that `live` does not expose yet. Applying this copy closes the
 * ports and routes that `next` removes, but opens no new ones. Deleting `live` would close them too, but would lose any
 * authentication or allow-list settings that a user added.
 */
export function withoutNewPortsAndRoutes(next: AnyObject, live: AnyObject): AnyObject {
  const opens = (fields: object) => opensPortOrRoute(withSpec(next, fields), live);
  const entries = (key: string) => listAt(next, "spec", key).filter(isRecord);
  if (next.kind === "Service") {
    const ports = entries("ports").map((one) =>
      opens({ ports: [one] }) ? { ...one, targetPort: closedTargetPort } : one,
    );
    return withSpec(next, { ports });
  }
  const rules = entries("rules").map(({ http, ...rule }) => {
    const paths = listAt(http, "paths").filter((one) => !opens({ rules: [{ ...rule, http: { paths: [one] } }] }));
    return paths.length === 0 ? rule : { ...rule, http: { paths } };
  });
  return withSpec(next, { rules });
}

/** Whether the object makes pods reachable from outside the cluster. */
export const isExternallyExposed = (one: LiveObject): boolean =>
  isKind(one, "Ingress") ||
  (isKind(one, "Service") && ["LoadBalancer", "NodePort"].includes(String(serviceTypeOf(one.object))));

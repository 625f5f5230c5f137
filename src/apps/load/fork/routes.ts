/** Gives an app's Ingress the fork's domains, with TLS and the fork's password. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { addressInHost } from "../../../wherry_api/networking/apps_domain.ts";
import { httpsRedirectAnnotation, withHttpsOnly } from "../../../wherry_api/networking/https_redirect.ts";
import { parseRouters, routersAnnotation } from "../../../wherry_api/networking/routers.ts";
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { isOutboundAnnotation } from "../../../wherry_api/storage/fork_rules.ts";
import { isClosedByLabels } from "../../model/objects/exposure.ts";
import { recordsAt } from "./storage.ts";

/** The Secret with the fork's login. While it is missing, the proxy serves nobody. */
export const passwordSecretName = "wherry-fork-password";

/** These name the original's domains and certificates, or hand the route to a controller that may ignore the login. */
const ofOriginal = /redirect|share-hosts|external-dns|cert-manager|tls-acme|ingress\.class|default-backend|canary/;
const ofOtherLogin = /\/(auth-|satisfy)/;

/** Returns undefined if the Ingress has no domain that the fork serves. */
export function ingressInFork(ingress: AnyObject, fork: ForkRecord): AnyObject | undefined {
  const { hosts = [], domains = {}, isPublic } = fork;
  const given = recordsAt(ingress, "spec", "rules");
  const rules = given.flatMap((rule) => {
    const original = String(rule.host || "*");
    const host = hosts.includes(original) ? original : fieldOf(domains, original);
    return typeof host === "string" ? [{ ...rule, host }] : [];
  });
  if (rules.length === 0) return undefined;
  // It was written for this fork, as a preview's is.
  if (isPublic && given.every(({ host }) => hosts.includes(String(host)))) return ingress;
  if (isClosedByLabels(ingress)) return undefined;
  const kept = Object.entries(ingress.metadata?.annotations ?? {}).filter(
    ([key]) => !ofOriginal.test(key) && !isOutboundAnnotation(key) && (isPublic || !ofOtherLogin.test(key)),
  );
  // A drill is compared with the original, and many apps reject a host that they do not know.
  const original = given.map(({ host }) => String(host)).find((host) => host in domains && !host.startsWith("*"));
  // Such a name may never get a public certificate, and a copy of production's data is not served over plain HTTP.
  const addressNames = rules.map(({ host }) => host).filter((host) => addressInHost(host) !== undefined);
  const ownTls = addressNames.length === rules.length ? "internal" : undefined;
  const annotations = {
    ...(fork.purpose === "drill" && original && { "nginx.ingress.kubernetes.io/upstream-vhost": original }),
    ...Object.fromEntries(kept),
    ...routersInFork(ingress, fork),
    [tlsAnnotation]: fork.tls ?? ownTls ?? ingress.metadata?.annotations?.[tlsAnnotation] ?? "auto",
    [httpsRedirectAnnotation]: withHttpsOnly("true", isPublic ? [] : addressNames),
    ...(!isPublic && {
      "nginx.ingress.kubernetes.io/auth-type": "basic",
      "nginx.ingress.kubernetes.io/auth-secret": passwordSecretName,
    }),
  };
  return { ...ingress, metadata: { ...ingress.metadata, annotations }, spec: { rules } };
}

/** Moves the routers of Traefik's labels to the fork's domains. The fork's password replaces their logins. */
function routersInFork(ingress: AnyObject, { domains = {}, isPublic }: ForkRecord): Record<string, string> {
  const parsed = parseRouters(ingress.metadata?.annotations?.[routersAnnotation]);
  if (parsed === undefined) return {};
  const routers = parsed.routers.map((router) => ({
    ...router,
    hosts: router.hosts.map((host) => String(fieldOf(domains, host) ?? host)),
  }));
  const specs = Object.entries(parsed.middlewares ?? {}).map(([name, spec]) => {
    const isReplaced = !isPublic && (fieldOf(spec, "basicAuth") ?? fieldOf(spec, "forwardAuth")) !== undefined;
    return [name, isReplaced ? { chain: {} } : spec];
  });
  return { [routersAnnotation]: JSON.stringify({ ...parsed, routers, middlewares: Object.fromEntries(specs) }) };
}

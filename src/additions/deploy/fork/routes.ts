/** Gives an app's Ingress the fork's domains, with TLS and the fork's password. Pure. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { httpsRedirectAnnotation } from "../../../wherry_api/networking/https_redirect.ts";
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { isOutboundAnnotation } from "../../../wherry_api/storage/fork_rules.ts";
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
  const kept = Object.entries(ingress.metadata?.annotations ?? {}).filter(
    ([key]) => !ofOriginal.test(key) && !isOutboundAnnotation(key) && (isPublic || !ofOtherLogin.test(key)),
  );
  const annotations = {
    ...Object.fromEntries(kept),
    [tlsAnnotation]: fork.tls ?? ingress.metadata?.annotations?.[tlsAnnotation] ?? "auto",
    [httpsRedirectAnnotation]: "true",
    ...(!isPublic && {
      "nginx.ingress.kubernetes.io/auth-type": "basic",
      "nginx.ingress.kubernetes.io/auth-secret": passwordSecretName,
    }),
  };
  return { ...ingress, metadata: { ...ingress.metadata, annotations }, spec: { rules } };
}

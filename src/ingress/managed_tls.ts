import type { Observed } from "../kinds/kind.ts";
import type { Ingress, IngressTLS } from "../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { type TlsMode, tlsAnnotation, tlsModes } from "../wherry_api/networking/tls_annotation.ts";

/**
 * Returns the mode in the wherry.io/tls annotation, or undefined if the user or another controller provides the
 * certificates.
 */
export function tlsModeOf({ metadata }: Observed<Ingress>): TlsMode | undefined {
  return tlsModes.find((mode) => mode === metadata.annotations?.[tlsAnnotation]);
}

/**
 * Returns the Ingress's effective `spec.tls`. With the wherry.io/tls annotation, `spec.tls` is optional and defaults to
 * all hosts in the rules.
 */
export function effectiveTlsOf(ingress: Observed<Ingress>): readonly DeepReadonly<IngressTLS>[] {
  const { tls = [], rules = [] } = ingress.spec;
  if (tlsModeOf(ingress) === undefined) return tls;
  const secretName = `${ingress.metadata.name}-tls`;
  const hosts = [...new Set(rules.flatMap(({ host }) => host || []))];
  if (tls.length === 0) return hosts.length === 0 ? [] : [{ hosts, secretName }];
  return tls.map((entry) => ({
    ...entry,
    hosts: entry.hosts?.length ? entry.hosts : hosts,
    secretName: entry.secretName || secretName,
  }));
}

export { tlsRetryAnnotation } from "../wherry_api/networking/tls_annotation.ts";

/**
 * The Secret that holds the responses to pending HTTP-01 challenges (RFC 8555, 8.3), each under the key
 * "<host>_<token>".
 */
export const challengeSecret = { namespace: "kube-system", name: "wherry-acme-challenges" };
/** The path prefix of ACME challenges. It is never redirected to HTTPS, because there may be no certificate yet. */
export const challengePath = "/.well-known/acme-challenge/";

/** True if a rule's path is /.well-known/acme-challenge or a path below it. */
export const isChallengePath = (path: string): boolean => `${path}/`.startsWith(challengePath);

export interface Challenge {
  readonly host: string;
  readonly token: string;
  readonly keyAuthorization: string;
}

export function parseChallenges(data: Readonly<Record<string, string>> = {}): Challenge[] {
  return Object.entries(data).map(([key, value]) => {
    const separatorIndex = key.indexOf("_");
    return {
      host: key.slice(0, separatorIndex),
      token: key.slice(separatorIndex + 1),
      keyAuthorization: Buffer.from(value, "base64").toString(),
    };
  });
}

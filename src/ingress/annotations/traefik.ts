/** Traefik's annotations on an Ingress that choose between HTTP and HTTPS. */
import { traefikPrefix } from "../ingress_classes.ts";
import type { Annotations } from "./reader.ts";
import { commaSeparated } from "./values.ts";

export interface Schemes {
  readonly http: boolean;
  readonly https: boolean;
}

/** The names in Traefik's Helm chart and in k3s, and those of Traefik 1. */
const httpEntryPoints = ["web", "http"];
const httpsEntryPoints = ["websecure", "https"];

const spellings = (name: string, label: string) => [traefikPrefix + name, `ingress.kubernetes.io/${name}`, label];
const entryPointNames = [
  `${traefikPrefix}router.entrypoints`,
  ...spellings("frontend-entry-points", "traefik.frontend.entrypoints"),
];
const redirectNames = spellings("redirect-entry-point", "traefik.frontend.redirect.entrypoint");
const tlsName = `${traefikPrefix}router.tls`;

/** At least one scheme is true, so that a closed Ingress still has routes that keep its paths from other Ingresses. */
export function servedSchemes(annotations: Annotations): Schemes {
  let schemes = { http: !requiresTls(annotations), https: true };
  for (const name of entryPointNames) {
    const listed = commaSeparated(annotations.take(name) ?? "");
    if (listed.length === 0) continue;
    const http = schemes.http && listed.some((entryPoint) => httpEntryPoints.includes(entryPoint));
    const https = schemes.https && listed.some((entryPoint) => httpsEntryPoints.includes(entryPoint));
    const others = listed
      .filter((entryPoint) => !httpEntryPoints.includes(entryPoint) && !httpsEntryPoints.includes(entryPoint))
      .join(", ");
    if (http || https) {
      schemes = { http, https };
      if (others !== "") annotations.ignore(name, `there is no entry point ${others}`);
    } else if (others !== "")
      annotations.guard(name, `the entry point ${others} may be private; only web and websecure exist`);
    else annotations.guard(name, `the entry point ${listed.join(", ")} contradicts the Ingress's other annotations`);
  }
  for (const name of redirectNames) {
    const target = annotations.take(name);
    if (target === undefined) continue;
    if (httpsEntryPoints.includes(target)) schemes = { http: false, https: true };
    else annotations.guard(name, `cannot redirect to the entry point ${target}`);
  }
  return schemes;
}

/** In Traefik, any `router.tls.*` option makes a router accept only TLS. An unreadable value counts as true. */
function requiresTls(annotations: Annotations): boolean {
  const hasOption = annotations
    .names()
    .some((name) => name.startsWith(`${tlsName}.`) && annotations.peek(name) !== undefined);
  const isSet = annotations.peek(tlsName) !== undefined;
  return (annotations.flag(tlsName) ?? isSet) || hasOption;
}

/** Traefik's annotations on an Ingress that choose between HTTP and HTTPS. */
import { traefikPrefix } from "../ingress_classes.ts";
import type { Annotations } from "./reader.ts";
import { words } from "./values.ts";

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
export function servedSchemes(given: Annotations): Schemes {
  let schemes = { http: !requiresTls(given), https: true };
  for (const name of entryPointNames) {
    const listed = words(given.take(name) ?? "");
    if (listed.length === 0) continue;
    const http = schemes.http && listed.some((one) => httpEntryPoints.includes(one));
    const https = schemes.https && listed.some((one) => httpsEntryPoints.includes(one));
    const others = listed.filter((one) => !httpEntryPoints.includes(one) && !httpsEntryPoints.includes(one)).join(", ");
    if (http || https) {
      schemes = { http, https };
      if (others !== "") given.ignore(name, `there is no entry point ${others}`);
    } else if (others !== "")
      given.guard(name, `the entry point ${others} may be private; only web and websecure exist`);
    else given.guard(name, `the entry point ${listed.join(", ")} contradicts the Ingress's other annotations`);
  }
  for (const name of redirectNames) {
    const target = given.take(name);
    if (target === undefined) continue;
    if (httpsEntryPoints.includes(target)) schemes = { http: false, https: true };
    else given.guard(name, `cannot redirect to the entry point ${target}`);
  }
  return schemes;
}

/** In Traefik, any `router.tls.*` option makes a router accept only TLS. An unreadable value counts as true. */
function requiresTls(given: Annotations): boolean {
  const hasOption = given.names().some((name) => name.startsWith(`${tlsName}.`) && given.peek(name) !== undefined);
  const isSet = given.peek(tlsName) !== undefined;
  return (given.flag(tlsName) ?? isSet) || hasOption;
}

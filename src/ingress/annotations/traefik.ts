/** Parses the Traefik annotations that decide whether an Ingress is served over HTTP, HTTPS or both. */
import { traefikPrefix } from "../ingress_classes.ts";
import type { Annotations } from "./reader.ts";
import { splitCommaSeparated } from "./values.ts";

export interface Schemes {
  readonly http: boolean;
  readonly https: boolean;
}

/**
 * The entry point names used by Traefik's Helm chart and k3s ("web", "websecure") and by Traefik 1 ("http", "https").
 */
const httpEntryPoints = ["web", "http"];
const httpsEntryPoints = ["websecure", "https"];

/**
 * Returns the three spellings of a setting: with Traefik's prefix, with the generic prefix, and in Traefik 1's dotted
 * label syntax.
 */
const annotationNamesFor = (name: string, dottedName: string) => [
  traefikPrefix + name,
  `ingress.kubernetes.io/${name}`,
  dottedName,
];
const entryPointAnnotations = [
  `${traefikPrefix}router.entrypoints`,
  ...annotationNamesFor("frontend-entry-points", "traefik.frontend.entrypoints"),
];
const redirectAnnotations = annotationNamesFor("redirect-entry-point", "traefik.frontend.redirect.entrypoint");
const tlsAnnotation = `${traefikPrefix}router.tls`;

/**
 * Returns the schemes on which the Ingress is served. At least one scheme is always enabled, because an Ingress without
 * a scheme has no routes, and its requests would go to other Ingresses. An Ingress whose annotations cannot be enforced
 * also needs its routes, so that it can respond with 503.
 */
export function servedSchemes(annotations: Annotations): Schemes {
  let schemes = { http: !requiresTls(annotations), https: true };
  for (const name of entryPointAnnotations) {
    const entryPoints = splitCommaSeparated(annotations.take(name) ?? "");
    if (entryPoints.length === 0) continue;
    const http = schemes.http && entryPoints.some((entryPoint) => httpEntryPoints.includes(entryPoint));
    const https = schemes.https && entryPoints.some((entryPoint) => httpsEntryPoints.includes(entryPoint));
    const unknownEntryPoints = entryPoints
      .filter((entryPoint) => !httpEntryPoints.includes(entryPoint) && !httpsEntryPoints.includes(entryPoint))
      .join(", ");
    if (http || https) {
      schemes = { http, https };
      if (unknownEntryPoints !== "") annotations.ignore(name, `there is no entry point ${unknownEntryPoints}`);
    } else if (unknownEntryPoints !== "")
      annotations.markUnenforceable(
        name,
        `the entry point ${unknownEntryPoints} may be private; only web and websecure exist`,
      );
    else
      annotations.markUnenforceable(
        name,
        `the entry point ${entryPoints.join(", ")} contradicts the Ingress's other annotations`,
      );
  }
  for (const name of redirectAnnotations) {
    const target = annotations.take(name);
    if (target === undefined) continue;
    if (httpsEntryPoints.includes(target)) schemes = { http: false, https: true };
    else annotations.markUnenforceable(name, `cannot redirect to the entry point ${target}`);
  }
  return schemes;
}

/**
 * Whether the Ingress accepts only TLS. In Traefik, any `router.tls.*` option implies this. An invalid `router.tls`
 * value counts as true.
 */
function requiresTls(annotations: Annotations): boolean {
  const hasOption = annotations
    .names()
    .some((name) => name.startsWith(`${tlsAnnotation}.`) && annotations.peek(name) !== undefined);
  const isSet = annotations.peek(tlsAnnotation) !== undefined;
  return (annotations.flag(tlsAnnotation) ?? isSet) || hasOption;
}

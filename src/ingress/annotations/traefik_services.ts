/** Parses Traefik's annotations on an Ingress's backend Service, and applies Traefik's default backend protocol. */
import { createHash } from "node:crypto";
import type { HttpBackend } from "../http_state.ts";
import { classNameOf, isWrittenForTraefik, traefikPrefix } from "../ingress_classes.ts";
import type { PortLookupResult } from "../service_backends.ts";
import { closedRouteFilter, reportUnappliedAnnotations } from "./closing.ts";
import type { AnnotationContext } from "./context.ts";
import { Annotations } from "./reader.ts";
import { optionalProperty, parseHttpToken, patternParser } from "./values.ts";

type ResolvedServicePort = Exclude<PortLookupResult, { readonly problem: string }>;
type Overrides = Partial<Pick<HttpBackend, "protocol" | "affinityCookie" | "filters">>;

const schemes = ["http", "https", "h2c"] as const;
const sameSiteValues = ["None", "Lax", "Strict"] as const;
const stickyAnnotation = `${traefikPrefix}service.sticky.cookie`;

/**
 * Returns the backend settings that Traefik would derive from the Service. A `backend-protocol` annotation on the
 * Ingress overrides the derived protocol. If the Service has an access-control annotation that Wherry cannot enforce,
 * the backend is "closed": it responds with 503.
 */
export function traefikBackendOverrides({ service, port }: ResolvedServicePort, context: AnnotationContext): Overrides {
  const { ingress } = context;
  if (classNameOf(ingress) === "nginx") return {};
  const { namespace, name, annotations = {} } = service.metadata;
  const reader = new Annotations(Object.fromEntries(Object.entries(annotations).filter(([key]) => isTraefikKey(key))));
  const scheme = reader.read(`${traefikPrefix}service.serversscheme`, (text) =>
    schemes.find((value) => value === text),
  );
  const looksLikeHttps = isWrittenForTraefik(ingress) && (port.port === 443 || port.name?.startsWith("https") === true);
  const ingressSetsProtocol =
    new Annotations(ingress.metadata.annotations ?? {}).peek("backend-protocol") !== undefined;
  const protocol = ingressSetsProtocol ? undefined : (scheme ?? (looksLikeHttps ? "https" : undefined));
  const affinityCookie = stickyCookie(reader, `${namespace}/${name}`);
  return {
    ...optionalProperty("protocol", protocol),
    ...optionalProperty("affinityCookie", affinityCookie),
    // The call returns true if the annotations request access control that cannot be enforced.
    ...(reportUnappliedAnnotations(reader, context, name) ? { filters: [closedRouteFilter] } : {}),
  };
}

const isTraefikKey = (key: string) => key.startsWith("traefik.");

/**
 * Reads the sticky cookie's settings. Setting any cookie option enables the cookie, unless it is explicitly disabled.
 */
function stickyCookie(reader: Annotations, serviceKey: string): HttpBackend["affinityCookie"] {
  const hasOption = reader.names().some((name) => name.startsWith(`${stickyAnnotation}.`));
  if (!(reader.flag(stickyAnnotation) ?? hasOption)) return undefined;
  const option = (name: string, pattern: RegExp) => reader.read(`${stickyAnnotation}.${name}`, patternParser(pattern));
  const parseSameSite = (text: string) => sameSiteValues.find((value) => value.toLowerCase() === text.toLowerCase());
  if (reader.flag(`${stickyAnnotation}.httponly`) === false)
    reader.ignore(`${stickyAnnotation}.httponly`, "the cookie is always HttpOnly");
  const defaultName = `_${createHash("sha256").update(serviceKey).digest("hex").slice(0, 5)}`;
  return {
    name: reader.read(`${stickyAnnotation}.name`, parseHttpToken) ?? defaultName,
    path: option("path", /^\/[!-:<-~]*$/) ?? "/",
    ...optionalProperty("domain", option("domain", /^[\w.-]+$/)),
    ...optionalProperty("maxAgeSeconds", Number(option("maxage", /^\d{1,10}$/) ?? 0) || undefined),
    ...optionalProperty("secure", reader.flag(`${stickyAnnotation}.secure`)),
    ...optionalProperty("sameSite", reader.read(`${stickyAnnotation}.samesite`, parseSameSite)),
  };
}

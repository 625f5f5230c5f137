/** Parses Traefik's annotations on an Ingress's backend Service, and applies Traefik's default backend protocol. */
import { createHash } from "node:crypto";
import type { HttpBackend } from "../http_state.ts";
import { classNameOf, isForTraefik, traefikPrefix } from "../ingress_classes.ts";
import type { FoundPort } from "../service_backends.ts";
import { closed, mustClose } from "./closing.ts";
import type { AnnotationContext } from "./context.ts";
import { Annotations } from "./reader.ts";
import { defined, matching, token } from "./values.ts";

type ResolvedPort = Exclude<FoundPort, { readonly problem: string }>;
type Overrides = Partial<Pick<HttpBackend, "protocol" | "affinityCookie" | "filters">>;

const schemes = ["http", "https", "h2c"] as const;
const sameSiteValues = ["None", "Lax", "Strict"] as const;
const sticky = `${traefikPrefix}service.sticky.cookie`;

/** The backend's fields that Traefik derives from the Service. The Ingress's `backend-protocol` takes precedence. */
export function traefikBackend({ service, port }: ResolvedPort, context: AnnotationContext): Overrides {
  const { ingress } = context;
  if (classNameOf(ingress) === "nginx") return {};
  const { namespace, name, annotations = {} } = service.metadata;
  const reader = new Annotations(Object.fromEntries(Object.entries(annotations).filter(([key]) => isTraefikKey(key))));
  const scheme = reader.read(`${traefikPrefix}service.serversscheme`, (text) =>
    schemes.find((value) => value === text),
  );
  const looksLikeHttps = isForTraefik(ingress) && (port.port === 443 || port.name?.startsWith("https") === true);
  const hasOwnProtocol = new Annotations(ingress.metadata.annotations ?? {}).peek("backend-protocol") !== undefined;
  const protocol = hasOwnProtocol ? undefined : (scheme ?? (looksLikeHttps ? "https" : undefined));
  const affinityCookie = stickyCookie(reader, `${namespace}/${name}`);
  return {
    ...defined("protocol", protocol),
    ...defined("affinityCookie", affinityCookie),
    ...(mustClose(reader, context, name) ? { filters: [closed] } : {}),
  };
}

const isTraefikKey = (key: string) => key.startsWith("traefik.");

/**
 * Reads the sticky cookie's settings. Setting any cookie option enables the cookie, unless it is explicitly disabled.
 */
function stickyCookie(reader: Annotations, serviceKey: string): HttpBackend["affinityCookie"] {
  const hasOption = reader.names().some((name) => name.startsWith(`${sticky}.`));
  if (!(reader.flag(sticky) ?? hasOption)) return undefined;
  const option = (name: string, pattern: RegExp) => reader.read(`${sticky}.${name}`, matching(pattern));
  const sameSite = (text: string) => sameSiteValues.find((value) => value.toLowerCase() === text.toLowerCase());
  if (reader.flag(`${sticky}.httponly`) === false) reader.ignore(`${sticky}.httponly`, "the cookie is always HttpOnly");
  const defaultName = `_${createHash("sha256").update(serviceKey).digest("hex").slice(0, 5)}`;
  return {
    name: reader.read(`${sticky}.name`, token) ?? defaultName,
    path: option("path", /^\/[!-:<-~]*$/) ?? "/",
    ...defined("domain", option("domain", /^[\w.-]+$/)),
    ...defined("maxAgeSeconds", Number(option("maxage", /^\d{1,10}$/) ?? 0) || undefined),
    ...defined("secure", reader.flag(`${sticky}.secure`)),
    ...defined("sameSite", reader.read(`${sticky}.samesite`, sameSite)),
  };
}

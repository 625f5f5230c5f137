/** Translates Traefik's `headers` middleware. */
import type { OptionsOf } from "../../kinds/traefik/middleware.ts";
import type { HttpFilter } from "../http_state.ts";

type Options = OptionsOf<"headers">;

/** Leaves out empty values. Line breaks become spaces, as in Go, because YAML's block strings end with one. */
const headersOf = (values: Readonly<Record<string, string | false | undefined>> = {}) =>
  Object.entries(values).flatMap(([name, value]) =>
    value ? { name: name.toLowerCase(), value: value.replace(/[\r\n]/g, " ").trim() } : [],
  );

/** An empty value removes the header. */
const changeOf = (values: Readonly<Record<string, string>> = {}) => ({
  set: headersOf(values),
  remove: Object.keys(values).flatMap((name) => (values[name] === "" ? name.toLowerCase() : [])),
});

/** In Traefik's order: CORS, custom headers, security headers. */
export function headerFilters(options: Options): HttpFilter[] {
  const request = changeOf(options.customRequestHeaders);
  const response = changeOf(options.customResponseHeaders);
  const host = request.set.find(({ name }) => name === "host")?.value;
  const security = securityHeaders(options);
  const filters: (HttpFilter | false | undefined)[] = [
    corsFilter(options),
    request.set.length + request.remove.length > 0 && { type: "requestHeaders", change: request },
    host !== undefined && { type: "rewrite", host },
    response.set.length + response.remove.length > 0 && { type: "outerHeaders", ...response },
    // Traefik 3 ignores this option of Traefik 2, but a user who sets it does not want plain HTTP.
    options.sslRedirect && { type: "redirectScheme", scheme: "https", port: "", isPermanent: true },
    security.length > 0 && { type: "outerHeaders", set: security, remove: [] },
    strictTransportSecurity(options),
  ];
  return filters.flatMap((filter) => filter || []);
}

const securityHeaders = (options: Options) =>
  headersOf({
    "x-frame-options": options.customFrameOptionsValue || (options.frameDeny && "DENY"),
    "x-content-type-options": options.contentTypeNosniff && "nosniff",
    "x-xss-protection": options.customBrowserXSSValue || (options.browserXssFilter && "1; mode=block"),
    "content-security-policy": options.contentSecurityPolicy,
    "content-security-policy-report-only": options.contentSecurityPolicyReportOnly,
    "referrer-policy": options.referrerPolicy,
    "permissions-policy": options.permissionsPolicy,
    "feature-policy": options.featurePolicy,
  });

function strictTransportSecurity(options: Options): HttpFilter | undefined {
  const { stsSeconds, stsIncludeSubdomains, stsPreload, forceSTSHeader, isDevelopment } = options;
  if (!stsSeconds || isDevelopment) return undefined;
  const value = `max-age=${stsSeconds}${stsIncludeSubdomains ? "; includeSubDomains" : ""}${stsPreload ? "; preload" : ""}`;
  return {
    type: "outerHeaders",
    set: [{ name: "strict-transport-security", value }],
    remove: [],
    ...(!forceSTSHeader && { secureIf: headersOf(options.sslProxyHeaders) }),
  };
}

function corsFilter(options: Options): HttpFilter | undefined {
  const isSet = (value: unknown) => (Array.isArray(value) ? value.length > 0 : Boolean(value));
  if (!Object.entries(options).some(([name, value]) => /^(accessControl|addVary)/.test(name) && isSet(value)))
    return undefined;
  const credentials = { "access-control-allow-credentials": options.accessControlAllowCredentials && "true" };
  return {
    type: "traefikCors",
    origins: options.accessControlAllowOriginList ?? [],
    originPatterns: options.accessControlAllowOriginListRegex ?? [],
    preflight: headersOf({
      ...credentials,
      "access-control-allow-headers": options.accessControlAllowHeaders?.join(),
      "access-control-allow-methods": options.accessControlAllowMethods?.join(),
      "access-control-max-age": `${options.accessControlMaxAge ?? 0}`,
    }),
    headers: headersOf({ ...credentials, "access-control-expose-headers": options.accessControlExposeHeaders?.join() }),
    addsVary: options.addVaryHeader === true,
  };
}

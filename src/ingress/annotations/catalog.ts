/**
 * Every documented annotation of ingress-nginx, Traefik and F5's NGINX Ingress Controller, and the effect of ignoring
 * it. The manual's ingress-annotations.md is generated from this table: run `bun scripts/annotation_docs.ts` after a
 * change.
 */
import { defaultTlsOptions } from "../../kinds/traefik/objects.ts";
import { nginxPrefix, traefikPrefix } from "../ingress_classes.ts";
import { isSecurityHeader, snippetRisk } from "./snippets.ts";
import { splitCommaSeparated } from "./values.ts";

export interface Classification {
  /** Whether the annotation blocks some requests, so that ignoring it would be unsafe. */
  readonly restrictsAccess: boolean;
  /**
   * Whether Wherry implements the annotation. Even an implemented annotation can go unapplied, for example because a
   * related annotation is missing. The other fields then describe the effect of ignoring it.
   */
  readonly implemented?: boolean;
  /** An explanation, shown in parentheses after the annotation's name in events, and in the docs. */
  readonly note?: string;
  /**
   * Matches the values that describe Wherry's built-in behavior. Ignoring such a value changes nothing, so no event is
   * reported.
   */
  readonly noopValues?: RegExp;
  /**
   * Decides per value whether the annotation restricts access, overriding `restrictsAccess`. Returns why ignoring the
   * value would be unsafe, or undefined if it is safe.
   */
  readonly risk?: (value: string) => string | undefined;
  /**
   * The name of an ingress-nginx annotation that this one depends on. For example, `auth-method` requires `auth-url`.
   * If the required annotation is missing, this one has no effect, and so does not restrict access.
   */
  readonly requiredAnnotation?: string;
  /** "host": the annotation affects all Ingresses of the host. "paths": it changes which paths the Ingress matches. */
  readonly scope?: "host" | "paths";
  /** The name of the equivalent ingress-nginx annotation. This annotation is parsed as if it had that name. */
  readonly sameAs?: string;
  /** Maps this annotation's values to those of the `sameAs` annotation. */
  readonly values?: Readonly<Record<string, string>>;
  /** Whether the annotation is set on the Service instead of the Ingress. */
  readonly onService?: boolean;
}

export interface CatalogRow extends Classification {
  readonly names: readonly string[];
}

export interface CatalogSection {
  readonly title: string;
  readonly prefixes: readonly string[];
  readonly rows: readonly CatalogRow[];
}

type Details = Omit<Classification, "restrictsAccess">;

const row = (restrictsAccess: boolean, names: string, details: Details): CatalogRow => ({
  names: names.trim().split(/\s+/),
  restrictsAccess,
  ...details,
});
/** Creates a row for annotations that do not restrict access. `names` is separated by whitespace. */
const nonRestricting = (names: string, details: Details = {}) => row(false, names, details);
const restricting = (names: string, details: Details = {}) => row(true, names, details);
const implemented = (entry: CatalogRow): CatalogRow => ({ ...entry, implemented: true });
const alias = (entry: CatalogRow, sameAs: string): CatalogRow => ({ ...entry, implemented: true, sameAs });

const anyValue = /^/;
const offValue = /^(false|off)$/i;
const onValue = /^(true|on)$/i;
const riskUnless = (pattern: RegExp, reason: string) => (value: string) => (pattern.test(value) ? undefined : reason);
const rewriteRisk = "without the rewrite, other paths of the backend would be exposed";

function requestHeaderRisk(separator: string) {
  return (value: string) => {
    const headers = value.split(separator).map((header) => header.split(/:(.*)/s).map((part) => part.trim()));
    const found = headers.find(([name = "", text]) => text !== undefined && isSecurityHeader(name, text));
    return found && `the backend may trust the header ${found[0]}`;
  };
}

const portRisk = (port: string) => (value: string) =>
  splitCommaSeparated(value).includes(port) ? undefined : `Wherry would serve it on port ${port} instead`;

const notes = {
  balancing: "Wherry uses its own load balancing",
  buffers: "Wherry streams bodies and sizes its own buffers",
  ciphers: "Wherry uses its own TLS settings",
  errors: "error responses are passed on unchanged",
  headers: "the response header is not changed; set it in the application",
  health: "endpoints are chosen by their readiness probes",
  logs: "`false` turns the request log off",
  unsupportedFeature: "it configures a feature that Wherry does not have",
  priority: "the longest matching path wins",
  redirect: "use nginx.ingress.kubernetes.io/force-ssl-redirect",
  sticky: "use nginx.ingress.kubernetes.io/affinity",
  tracing: "the proxy does not emit traces",
  waf: "Wherry has no web application firewall",
} as const;

const headerBufferSize = nonRestricting("proxy-buffer-size", {
  noopValues: /^([1-5]?\dk|6[0-4]k|\d{1,4})$/i,
  note: "response headers can always be up to 64 KiB, and no larger",
});

const ingressNginx: readonly CatalogRow[] = [
  // Access control
  implemented(restricting("allowlist-source-range whitelist-source-range denylist-source-range")),
  implemented(restricting("auth-type auth-url")),
  implemented(nonRestricting("auth-secret auth-secret-type auth-realm satisfy")),
  implemented(
    restricting("auth-method auth-proxy-set-headers auth-response-headers", { requiredAnnotation: "auth-url" }),
  ),
  implemented(restricting("auth-snippet", { requiredAnnotation: "auth-url", note: "only proxy_set_header" })),
  implemented(nonRestricting("auth-signin auth-signin-redirect-param auth-request-redirect auth-always-set-cookie")),
  implemented(nonRestricting("auth-cache-key auth-cache-duration")),
  nonRestricting("auth-keepalive auth-keepalive-requests auth-keepalive-share-vars auth-keepalive-timeout", {
    noopValues: anyValue,
    note: "Wherry reuses its connections anyway",
  }),
  restricting("enable-global-auth", { noopValues: offValue, note: "there is no global authentication; set auth-url" }),
  implemented(restricting("auth-tls-secret")),
  implemented(restricting("auth-tls-verify-client", { noopValues: offValue })),
  implemented(restricting("auth-tls-verify-depth auth-tls-match-cn", { requiredAnnotation: "auth-tls-secret" })),
  implemented(nonRestricting("auth-tls-error-page auth-tls-pass-certificate-to-upstream")),
  implemented(restricting("limit-rps limit-rpm limit-connections", { noopValues: /^0$/ })),
  implemented(nonRestricting("limit-burst-multiplier limit-allowlist limit-whitelist")),
  nonRestricting("limit-rate limit-rate-after", { noopValues: /^0$/, note: "bandwidth is not limited" }),
  restricting("global-rate-limit", { noopValues: /^0$/, note: "use limit-rps or limit-rpm" }),
  nonRestricting("global-rate-limit-window global-rate-limit-key global-rate-limit-ignored-cidrs", {
    note: notes.unsupportedFeature,
  }),
  restricting("enable-modsecurity enable-owasp-core-rules", { noopValues: offValue, note: notes.waf }),
  restricting("modsecurity-snippet", { noopValues: /^SecRuleEngine\s+Off$/i, note: notes.waf }),
  restricting("lua-resty-waf", { noopValues: /^inactive$/, note: notes.waf }),
  nonRestricting(
    `modsecurity-transaction-id lua-resty-waf-allow-unknown-content-types lua-resty-waf-debug lua-resty-waf-extra-rules
    lua-resty-waf-ignore-rulesets lua-resty-waf-process-multipart-body lua-resty-waf-score-threshold`,
    { note: notes.unsupportedFeature },
  ),
  restricting("configuration-snippet stream-snippet", { risk: snippetRisk }),
  restricting("server-snippet", { risk: snippetRisk, scope: "host" }),

  // Routing
  implemented(nonRestricting("app-root rewrite-target use-regex ssl-redirect force-ssl-redirect")),
  implemented(nonRestricting("permanent-redirect permanent-redirect-code temporal-redirect temporal-redirect-code")),
  implemented(
    nonRestricting("from-to-www-redirect preserve-trailing-slash relative-redirects", { noopValues: offValue }),
  ),
  nonRestricting("use-port-in-redirects", { noopValues: offValue, note: "redirects to HTTPS use port 443" }),
  nonRestricting("server-alias", { note: "add a rule for each host" }),
  nonRestricting("default-backend", { note: "a Service without endpoints returns 503" }),
  implemented(nonRestricting("canary canary-weight canary-weight-total canary-by-cookie")),
  implemented(nonRestricting("canary-by-header canary-by-header-value canary-by-header-pattern")),
  implemented(
    nonRestricting("enable-cors cors-allow-origin cors-allow-methods cors-allow-headers cors-allow-credentials"),
  ),
  implemented(nonRestricting("cors-expose-headers cors-max-age")),
  nonRestricting("custom-headers", { note: notes.headers }),
  nonRestricting("custom-http-errors", { note: notes.errors }),
  nonRestricting("disable-proxy-intercept-errors", { noopValues: anyValue, note: notes.errors }),
  nonRestricting("mirror-target mirror-host mirror-request-body mirror-uri", {
    note: "use an HTTPRoute to mirror requests",
  }),
  nonRestricting("add-base-url base-url-scheme", { note: "response bodies are not changed" }),
  nonRestricting("ssl-passthrough", {
    noopValues: offValue,
    note: "Wherry terminates TLS; set backend-protocol to HTTPS, or use a TLSRoute",
  }),
  nonRestricting("ssl-ciphers ssl-prefer-server-ciphers", { note: notes.ciphers }),

  // Backends
  implemented(nonRestricting("backend-protocol")),
  nonRestricting("secure-backends grpc-backend", { noopValues: offValue, note: "use backend-protocol" }),
  nonRestricting("fastcgi-index fastcgi-params-configmap", { note: notes.unsupportedFeature }),
  implemented(nonRestricting("proxy-body-size proxy-connect-timeout proxy-read-timeout proxy-send-timeout")),
  implemented(nonRestricting("proxy-next-upstream proxy-next-upstream-timeout proxy-next-upstream-tries")),
  implemented(restricting("proxy-ssl-verify", { noopValues: offValue })),
  restricting("secure-verify-ca-secret", { note: "use proxy-ssl-secret and proxy-ssl-verify" }),
  implemented(nonRestricting("proxy-ssl-secret proxy-ssl-name proxy-ssl-server-name")),
  nonRestricting("proxy-ssl-ciphers proxy-ssl-protocols proxy-ssl-verify-depth", { note: notes.ciphers }),
  implemented(nonRestricting("upstream-vhost x-forwarded-prefix")),
  nonRestricting("proxy-cookie-domain proxy-cookie-path proxy-redirect-from proxy-redirect-to", {
    noopValues: offValue,
    note: notes.headers,
  }),
  implemented(nonRestricting("affinity session-cookie-name session-cookie-path session-cookie-max-age")),
  implemented(
    nonRestricting("affinity-mode affinity-canary-behavior session-cookie-change-on-failure session-cookie-domain"),
  ),
  implemented(nonRestricting("session-cookie-expires session-cookie-samesite session-cookie-secure")),
  implemented(nonRestricting("session-cookie-conditional-samesite-none")),
  nonRestricting("session-cookie-hash", { noopValues: anyValue, note: "the cookie's value is opaque" }),
  implemented(nonRestricting("load-balance upstream-hash-by")),
  nonRestricting("upstream-hash-by-subset upstream-hash-by-subset-size", {
    note: notes.balancing,
  }),
  nonRestricting("service-upstream", { noopValues: offValue, note: "requests go directly to the Service's endpoints" }),
  nonRestricting("upstream-fail-timeout upstream-max-fails", { note: notes.health }),

  // Tuning and observability
  nonRestricting("client-body-buffer-size proxy-buffers-number proxy-busy-buffers-size proxy-max-temp-file-size", {
    noopValues: anyValue,
    note: notes.buffers,
  }),
  headerBufferSize,
  nonRestricting("proxy-buffering proxy-request-buffering", { noopValues: offValue, note: notes.buffers }),
  nonRestricting("proxy-http-version", { noopValues: /^1\.1$/, note: "backends get HTTP/1.1" }),
  nonRestricting("connection-proxy-header", {
    noopValues: /^(keep-alive|upgrade)$/i,
    note: "Wherry manages its own connections",
  }),
  nonRestricting("websocket-services", { noopValues: anyValue, note: "WebSockets need no annotation" }),
  nonRestricting("http2-push-preload", { noopValues: offValue, note: "HTTP/2 server push is not used" }),
  implemented(nonRestricting("enable-access-log", { note: notes.logs })),
  nonRestricting("enable-rewrite-log", { noopValues: offValue, note: "rewrites are not logged" }),
  nonRestricting(
    `enable-opentelemetry opentelemetry-operation-name opentelemetry-trust-incoming-span enable-opentracing
    opentracing-trust-incoming-span`,
    { noopValues: offValue, note: notes.tracing },
  ),
  nonRestricting("enable-influxdb influxdb-host influxdb-measurement influxdb-port influxdb-server-name", {
    noopValues: offValue,
    note: "scrape the node's metrics instead",
  }),
];

const traefik: readonly CatalogRow[] = [
  implemented(restricting("router.entrypoints", { note: "web and websecure; other entry points close the route" })),
  implemented(restricting("router.tls", { note: "HTTPS only" })),
  implemented(restricting("router.middlewares", { note: "the common types, from the Ingress's own namespace" })),
  restricting("router.tls.options", {
    noopValues: defaultTlsOptions,
    note: "options other than default may require client certificates",
  }),
  restricting("router.pathmatcher", { noopValues: /^PathPrefix$/, scope: "paths", note: "use pathType" }),
  nonRestricting("router.tls.certresolver router.tls.domains.n.main router.tls.domains.n.sans", {
    note: "set wherry.io/tls to auto to get a certificate",
  }),
  implemented(nonRestricting("router.priority", { note: "among the routes of the Ingress's namespace" })),
  nonRestricting("router.rulesyntax", { note: "paths are matched as Kubernetes defines" }),
  implemented(nonRestricting("router.observability.accesslogs", { note: notes.logs })),
  nonRestricting("router.observability.metrics", { noopValues: onValue, note: "every route has metrics" }),
  nonRestricting("router.observability.tracing router.observability.traceverbosity", {
    noopValues: offValue,
    note: notes.tracing,
  }),
  implemented(nonRestricting("service.serversscheme", { onService: true })),
  implemented(
    nonRestricting(
      "service.sticky.cookie service.sticky.cookie.name service.sticky.cookie.path service.sticky.cookie.maxage",
      {
        onService: true,
      },
    ),
  ),
  implemented(nonRestricting("service.sticky.cookie.secure service.sticky.cookie.httponly", { onService: true })),
  implemented(nonRestricting("service.sticky.cookie.samesite service.sticky.cookie.domain", { onService: true })),
  restricting("service.middlewares", { onService: true, note: "list the middlewares on the Ingress instead" }),
  nonRestricting("service.serverstransport", { onService: true, note: "ServersTransport objects are not read" }),
  nonRestricting("service.passhostheader", {
    onService: true,
    noopValues: onValue,
    note: "the client's Host header is passed on",
  }),
  nonRestricting("service.nativelb service.nodeportlb", {
    onService: true,
    noopValues: offValue,
    note: "requests go directly to the Service's endpoints",
  }),
];

const traefikV1: readonly CatalogRow[] = [
  alias(restricting("auth-type"), "auth-type"),
  alias(nonRestricting("auth-secret"), "auth-secret"),
  alias(nonRestricting("auth-realm"), "auth-realm"),
  alias(restricting("whitelist-source-range"), "whitelist-source-range"),
  alias(nonRestricting("app-root"), "app-root"),
  alias(nonRestricting("ssl-redirect"), "ssl-redirect"),
  alias(nonRestricting("force-ssl-redirect"), "force-ssl-redirect"),
  alias(nonRestricting("proxy-body-size"), "proxy-body-size"),
  alias(nonRestricting("protocol", { values: { http: "HTTP", https: "HTTPS", h2c: "GRPC" } }), "backend-protocol"),
  implemented(restricting("frontend-entry-points", { note: "http and https; other entry points close the route" })),
  implemented(restricting("redirect-entry-point", { note: "https; other entry points close the route" })),
  restricting("auth-url auth-tls-secret", { note: "use the annotation of ingress-nginx" }),
  restricting("auth-header-field", { note: "clients could set this header themselves" }),
  nonRestricting("auth-response-headers auth-trust-headers auth-tls-insecure pass-tls-cert pass-client-tls-cert", {
    note: notes.unsupportedFeature,
  }),
  nonRestricting("auth-remove-header", { noopValues: onValue, note: "the password is never passed on" }),
  restricting("whitelist-x-forwarded-for", {
    noopValues: offValue,
    note: "list the proxy among the trusted proxies instead",
  }),
  restricting("allowed-hosts", { note: "list the hosts in the Ingress's rules" }),
  restricting("rate-limit", { note: "use nginx.ingress.kubernetes.io/limit-rps" }),
  restricting("redirect-regex", { note: "the redirect may hide paths of the backend" }),
  restricting("request-modifier", { note: rewriteRisk }),
  restricting("rewrite-target", { risk: riskUnless(/^\/$/, rewriteRisk), note: "use the annotation of ingress-nginx" }),
  restricting("rule-type", {
    noopValues: /^PathPrefix$/,
    risk: riskUnless(/^PathPrefixStrip$/, "it changes which paths match"),
    note: "use pathType and nginx.ingress.kubernetes.io/rewrite-target",
  }),
  restricting("custom-request-headers", { risk: requestHeaderRisk("||"), note: "request headers are not changed" }),
  nonRestricting("redirect-permanent redirect-replacement is-development proxy-headers ssl-proxy-headers", {
    note: notes.unsupportedFeature,
  }),
  nonRestricting("ssl-temporary-redirect ssl-host ssl-force-host", { noopValues: offValue, note: notes.redirect }),
  nonRestricting(
    `browser-xss-filter content-security-policy content-type-nosniff custom-browser-xss-value custom-frame-options-value
    custom-response-headers force-hsts frame-deny hsts-include-subdomains hsts-max-age hsts-preload public-key
    referrer-policy`,
    { noopValues: offValue, note: notes.headers },
  ),
  nonRestricting("affinity session-cookie-name session-secure session-http-only session-same-site", {
    note: notes.sticky,
  }),
  nonRestricting(
    "load-balancer-method service-weights circuit-breaker-expression max-conn-amount max-conn-extractor-func",
    {
      note: notes.balancing,
    },
  ),
  nonRestricting("buffering responseforwarding-flushinterval", { note: notes.buffers }),
  nonRestricting("error-pages", { note: notes.errors }),
  nonRestricting("preserve-host", { noopValues: onValue, note: "the client's Host header is passed on" }),
  nonRestricting("priority", { note: notes.priority }),
];

const traefikLabels: readonly CatalogRow[] = [
  implemented(restricting("frontend.entrypoints frontend.redirect.entrypoint")),
  restricting("frontend.redirect.regex", { note: "the redirect may hide paths of the backend" }),
  restricting("frontend.rule.type", {
    noopValues: /^PathPrefix$/,
    risk: riskUnless(/^PathPrefixStrip$/, "it changes which paths match"),
  }),
  nonRestricting(
    `frontend.passhostheader frontend.passtlscert frontend.priority frontend.redirect.replacement backend.circuitbreaker
    backend.loadbalancer.method backend.loadbalancer.sticky backend.loadbalancer.stickiness
    backend.loadbalancer.stickiness.cookiename`,
  ),
];

const f5: readonly CatalogRow[] = [
  alias(nonRestricting("client-max-body-size"), "proxy-body-size"),
  alias(nonRestricting("proxy-connect-timeout"), "proxy-connect-timeout"),
  alias(nonRestricting("proxy-read-timeout"), "proxy-read-timeout"),
  alias(nonRestricting("proxy-send-timeout"), "proxy-send-timeout"),
  alias(nonRestricting("app-root"), "app-root"),
  alias(nonRestricting("ssl-redirect"), "ssl-redirect"),
  restricting("basic-auth-secret", { note: "use nginx.ingress.kubernetes.io/auth-secret" }),
  restricting("jwt-key", { note: "use nginx.ingress.kubernetes.io/auth-url" }),
  restricting("policies", { note: "Policy objects are not read, and may authenticate or filter clients" }),
  restricting("limit-req-rate", { note: "use nginx.ingress.kubernetes.io/limit-rps" }),
  restricting("listen-ports", { noopValues: /^80$/, risk: portRisk("80"), note: "Ingresses use port 80" }),
  restricting("listen-ports-ssl", { noopValues: /^443$/, risk: portRisk("443"), note: "Ingresses use port 443" }),
  restricting("location-snippets", { risk: snippetRisk }),
  restricting("server-snippets", { risk: snippetRisk, scope: "host" }),
  restricting("path-regex", { scope: "paths", note: "use pathType or nginx.ingress.kubernetes.io/use-regex" }),
  restricting("rewrite-target", { risk: riskUnless(/^\/$/, rewriteRisk), note: "use the annotation of ingress-nginx" }),
  restricting("rewrites", {
    risk: riskUnless(/^(\s*serviceName=\S+ rewrite=\/\s*(;|$))+$/, rewriteRisk),
    note: "use nginx.ingress.kubernetes.io/rewrite-target",
  }),
  restricting("proxy-set-headers", { risk: requestHeaderRisk(","), note: "request headers are not changed" }),
  nonRestricting(
    `basic-auth-realm jwt-login-url jwt-realm jwt-token limit-req-burst limit-req-delay limit-req-dry-run limit-req-key
    limit-req-log-level limit-req-no-delay limit-req-reject-code limit-req-scale limit-req-zone-size`,
    { note: notes.unsupportedFeature },
  ),
  nonRestricting("mergeable-ingress-type", {
    note: "Ingresses of one host are merged, but do not inherit annotations",
  }),
  nonRestricting("redirect-to-https http-redirect-code", { noopValues: offValue, note: notes.redirect }),
  nonRestricting("ssl-services grpc-services", { note: "use nginx.ingress.kubernetes.io/backend-protocol" }),
  nonRestricting("sticky-cookie-services", { note: notes.sticky }),
  nonRestricting(
    `add-header add-header-inherit hsts hsts-behind-proxy hsts-include-subdomains hsts-max-age proxy-hide-headers
    proxy-pass-headers proxy-redirect-from proxy-redirect-to server-tokens`,
    { noopValues: offValue, note: notes.headers },
  ),
  nonRestricting("custom-http-errors", { note: notes.errors }),
  nonRestricting("fail-timeout max-fails health-checks health-checks-mandatory health-checks-mandatory-queue", {
    note: notes.health,
  }),
  nonRestricting(
    `keepalive lb-method max-conns proxy-next-upstream proxy-next-upstream-timeout proxy-next-upstream-tries slow-start
    use-cluster-ip`,
    { note: notes.balancing },
  ),
  nonRestricting("ssl-ciphers ssl-prefer-server-ciphers", { note: notes.ciphers }),
  headerBufferSize,
  nonRestricting("proxy-buffering", { noopValues: offValue, note: notes.buffers }),
  nonRestricting(
    `client-body-buffer-size proxy-buffers proxy-busy-buffers-size proxy-max-temp-file-size
    upstream-zone-size`,
    { noopValues: anyValue, note: notes.buffers },
  ),
  nonRestricting("websocket-services", { noopValues: anyValue, note: "WebSockets need no annotation" }),
];

const appProtect: readonly CatalogRow[] = [
  restricting("app-protect-enable", { noopValues: offValue, note: notes.waf }),
  restricting("app-protect-policy app-protect-dos-resource", { note: notes.waf }),
  nonRestricting("app-protect-security-log app-protect-security-log-destination app-protect-security-log-enable", {
    note: notes.unsupportedFeature,
  }),
];

/** Traefik 1 and early versions of ingress-nginx both read this prefix. */
export const legacyPrefix = "ingress.kubernetes.io/";

export const catalog: readonly CatalogSection[] = [
  { title: "ingress-nginx", prefixes: [nginxPrefix], rows: ingressNginx },
  { title: "Traefik 2 and 3", prefixes: [traefikPrefix], rows: traefik },
  { title: "Traefik 1 and the old prefix", prefixes: [legacyPrefix, traefikPrefix], rows: traefikV1 },
  { title: "Traefik 1 labels", prefixes: ["traefik."], rows: traefikLabels },
  { title: "F5 NGINX Ingress Controller", prefixes: ["nginx.org/", "nginx.com/"], rows: f5 },
  { title: "F5 App Protect", prefixes: ["appprotect.f5.com/", "appprotectdos.f5.com/"], rows: appProtect },
];

const byName: ReadonlyMap<string, Classification> = new Map(
  catalog.flatMap(({ prefixes, rows }) =>
    rows.flatMap((entry) => prefixes.flatMap((prefix) => entry.names.map((name) => [prefix + name, entry] as const))),
  ),
);

/**
 * Normalizes an annotation key. Traefik's keys are case-insensitive, and the index in ".domains.0." is replaced with
 * "n".
 */
export function canonicalName(key: string): string {
  return key.startsWith("traefik.") ? key.toLowerCase().replace(/\.domains\.\d+\./, ".domains.n.") : key;
}

const accessControlKeywords =
  /auth|allow|deny|block|whitelist|blacklist|source|cidr|acl|limit|snippet|config|waf|secur|protect|jwt|oidc|key|secret|passw|verify|polic|middleware|entry-?point|tls|internal|private|restrict/i;

/** Looks up an annotation in the catalog. Returns undefined if it belongs to none of the listed controllers. */
export function classify(key: string): Classification | undefined {
  const name = canonicalName(key);
  const catalogEntry = byName.get(name);
  if (catalogEntry !== undefined) return catalogEntry;
  const prefix = catalog.flatMap(({ prefixes }) => prefixes).find((candidate) => name.startsWith(candidate));
  // Keys such as "traefik.io/..." are not Traefik 1 labels.
  if (prefix === undefined || name.includes("/", prefix.length)) return undefined;
  const shortName = name.slice(prefix.length);
  const nginxEntry = prefix === legacyPrefix ? byName.get(nginxPrefix + shortName) : undefined;
  if (nginxEntry?.implemented) return { ...nginxEntry, implemented: false, note: `use the prefix ${nginxPrefix}` };
  if (nginxEntry !== undefined) return nginxEntry;
  return accessControlKeywords.test(shortName) && !shortName.startsWith("cors-")
    ? { restrictsAccess: true, note: "unknown, and its name suggests access control" }
    : { restrictsAccess: false, note: "unknown" };
}

/** Random routers and middlewares for one host, and random requests that tend to hit them. */
import * as fc from "fast-check";
import {
  credentials,
  htpasswd,
  type TestRequest,
} from "../../../src/proxy/dataplane/http/routing/ingress_fixture.test_support.ts";

/** As in Traefik's file provider, but a chain has its middlewares in place, and "LOGIN" stands for an address. */
export type TestMiddleware = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

export interface TestRouter {
  readonly path: string;
  readonly isExact: boolean;
  readonly priority: number | undefined;
  readonly middlewares: readonly TestMiddleware[];
}

export interface Site {
  readonly form: "IngressRoute" | "Ingress" | "Compose";
  readonly routers: readonly TestRouter[];
  readonly requests: readonly TestRequest[];
}

type Model = Record<string, fc.Arbitrary<unknown>>;

const oneOf = fc.constantFrom;
const yes = fc.constant(true);
const options = (type: string, required: Model, optional: Model = {}) =>
  fc
    .record({ ...required, ...optional }, { requiredKeys: Object.keys(required) })
    .map((values): TestMiddleware => ({ [type]: { ...values } }));

const redirectRegex = fc
  .tuple(
    oneOf(
      ["^http://([^/]+)/app/(.*)", `http://$1/new/\${2}`],
      ["^https?://[^/]+/api$", "/api/"],
      ["/x(\\?|$)", "/y$1"],
      ["(?i)ADMIN", "root"],
      ["^http://(?P<name>[a-z0-9]+)\\.test/(v1|in)(.*)", `https://\${name}.example/$2x$$$3`],
      ["(.*)", "$1"],
    ),
    fc.boolean(),
  )
  .map(([[regex, replacement], permanent]): TestMiddleware => ({ redirectRegex: { regex, replacement, permanent } }));

const customHeaders = options(
  "headers",
  {
    customRequestHeaders: oneOf<object>(
      { "x-team": "a" },
      { "x-team": "", "x-user": "fixed" },
      { authorization: "" },
      { ...credentials },
      { "x-forwarded-proto": "https" },
      { "x-login": "ok" },
    ),
  },
  {
    customResponseHeaders: oneOf<object>(
      { "x-served": "one" },
      { "x-served": "two", "x-frame-options": "X" },
      { "x-backend": "" },
    ),
  },
);

const securityHeaders = options(
  "headers",
  { referrerPolicy: oneOf("no-referrer", "same-origin") },
  {
    frameDeny: yes,
    customFrameOptionsValue: oneOf("SAMEORIGIN"),
    contentTypeNosniff: yes,
    browserXssFilter: yes,
    contentSecurityPolicy: oneOf("default-src 'self'"),
    permissionsPolicy: oneOf("camera=(), microphone=()"),
    stsSeconds: oneOf(60),
    stsIncludeSubdomains: yes,
    stsPreload: yes,
    forceSTSHeader: yes,
    sslProxyHeaders: oneOf({ "x-team": "a" }),
    customResponseHeaders: oneOf({ "referrer-policy": "origin" }),
  },
);

const cors = options(
  "headers",
  { accessControlAllowMethods: oneOf(["GET", "PUT"]) },
  {
    accessControlAllowOriginList: oneOf(["*"], ["https://a.example", "https://b.example"]),
    accessControlAllowOriginListRegex: oneOf(["^https://[bc]\\."]),
    accessControlAllowHeaders: oneOf(["x-team", "x-user"]),
    accessControlExposeHeaders: oneOf(["x-served"]),
    accessControlAllowCredentials: yes,
    accessControlMaxAge: oneOf(100),
    addVaryHeader: yes,
  },
);

const middleware: fc.Arbitrary<TestMiddleware> = fc.oneof(
  options("stripPrefix", { prefixes: oneOf(["/app"], ["/api", "/app/"], ["/app/admin", "/app"], ["/v1"], ["/"]) }),
  options("stripPrefix", { prefixes: oneOf(["/app"], ["/api"]) }),
  options("addPrefix", { prefix: oneOf("/v1", "/app", "/in/") }),
  options("redirectScheme", { scheme: oneOf("https", "http", "http") }, { port: oneOf("443", "8443"), permanent: yes }),
  redirectRegex,
  customHeaders,
  securityHeaders,
  cors,
  options(
    "basicAuth",
    { users: oneOf([htpasswd.trim()]) },
    { realm: oneOf("staff"), removeHeader: yes, headerField: oneOf("X-User") },
  ),
  options(
    "ipAllowList",
    { sourceRange: oneOf(["127.0.0.1"], ["10.0.0.0/8", "127.0.0.0/8"], ["192.0.2.0/24", "::1"]) },
    { rejectStatusCode: oneOf(404) },
  ),
  options(
    "forwardAuth",
    { address: oneOf("http://LOGIN/verify", "http://LOGIN/verify?a=b") },
    {
      trustForwardHeader: fc.boolean(),
      authResponseHeaders: oneOf(["X-User", "X-Saw"], ["x-saw"]),
      authResponseHeadersRegex: oneOf("^X-(Saw|Team)"),
      authRequestHeaders: oneOf(["X-Login"], ["x-login", "authorization"]),
      addAuthCookiesToResponse: oneOf(["session"]),
      preserveLocationHeader: yes,
      preserveRequestMethod: yes,
    },
  ),
  options(
    "compress",
    { minResponseBodyBytes: oneOf(0, 100, 5000) },
    { excludedContentTypes: oneOf(["text/html"], ["image/png"]) },
  ),
  // The period is so long that the result does not depend on timing.
  options("rateLimit", { average: oneOf(1), period: oneOf("24h"), burst: oneOf(0, 3, 8) }),
);

const chain = fc
  .array(middleware, { minLength: 1, maxLength: 3 })
  .map((middlewares): TestMiddleware => ({ chain: { middlewares } }));

const router = fc.record({
  path: oneOf("/", "/", "/app", "/app/", "/app/admin", "/api", "/v1"),
  isExact: oneOf(false, false, false, false, true),
  priority: oneOf(undefined, undefined, undefined, 1, 2, 200, 300),
  middlewares: fc.array(fc.oneof({ arbitrary: middleware, weight: 6 }, { arbitrary: chain, weight: 1 }), {
    maxLength: 4,
  }),
});

const header = (name: string, ...values: string[]) =>
  oneOf<Record<string, string>>({}, ...values.map((value) => ({ [name]: value })));

const request: fc.Arbitrary<TestRequest> = fc.record({
  method: oneOf("GET", "GET", "GET", "POST", "HEAD", "OPTIONS"),
  target: fc
    .tuple(
      oneOf("", "/app", "/app", "/app/admin", "/api", "/v1", "/%61pp", "/apps", "/API"),
      oneOf("", "", "/", "/x", "/x", "/admin/x", "/a%20b", "/%C3%a9", "//x", "/./x", "/x/../admin"),
      oneOf("", "", "?q=1&r=%2F"),
    )
    .map(([first, rest, query]) => `${first + rest || "/"}${query}`),
  headers: fc
    .tuple(
      header("authorization", credentials.authorization, credentials.authorization, `Basic ${btoa("ann:wrong")}`),
      header("x-login", "ok", "ok", "ok", "away", "broken"),
      header("x-user", "forged"),
      header("x-team", "a"),
      header("x-forwarded-uri", "/forged"),
      header("x-forwarded-prefix", "/forged"),
      header("x-forwarded-for", "192.0.2.1"),
      header("origin", "https://a.example", "https://c.example"),
      header("access-control-request-method", "PUT"),
      header("accept-encoding", "gzip", "deflate, gzip;q=0.5", "identity"),
    )
    .map((parts) => Object.assign({}, ...parts)),
});

/** Equal for two routers if their priorities are. */
const rankOf = ({ priority, path, isExact }: TestRouter) =>
  priority ?? -`${isExact ? "Path" : "PathPrefix"}${path}`.length;

export const siteArbitrary: fc.Arbitrary<Site> = fc.record({
  form: oneOf("IngressRoute", "Ingress", "Compose"),
  // Traefik leaves the order of equal priorities open.
  routers: fc.uniqueArray(router, {
    minLength: 1,
    maxLength: 4,
    comparator: (a, b) =>
      (a.path === b.path && a.isExact === b.isExact) ||
      (rankOf(a) === rankOf(b) && (a.path.startsWith(b.path) || b.path.startsWith(a.path))),
  }),
  requests: fc.array(request, { minLength: 25, maxLength: 25 }),
});

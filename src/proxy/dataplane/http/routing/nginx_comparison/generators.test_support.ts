/** Random Ingresses for one host, and random requests that tend to hit their paths. */
import * as fc from "fast-check";
import { credentials, host, type TestRequest } from "../ingress_fixture.test_support.ts";
import type { TestIngress } from "./nginx.test_support.ts";

type Annotations = TestIngress["annotations"];

export const services = ["a", "b", "c", "d"];

const oneOf = fc.constantFrom;
const joinedRepeats = (parts: fc.Arbitrary<string>, minLength: number, maxLength: number) =>
  fc.array(parts, { minLength, maxLength }).map((all) => all.join(""));
const concat = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map((all) => all.join(""));
/** Generates the annotations with a probability of 1 / `rarity`, and no annotations otherwise. */
const sometimes = (rarity: number, annotations: fc.Arbitrary<Annotations>) =>
  fc.oneof({ arbitrary: fc.constant<Annotations>({}), weight: rarity - 1 }, { arbitrary: annotations, weight: 1 });
/** Generates a group of related annotations. The first is always present, and the others are optional. */
const annotationGroup = (model: Record<string, fc.Arbitrary<string>>): fc.Arbitrary<Annotations> =>
  fc.record(model, { requiredKeys: Object.keys(model).slice(0, 1) });

const basePaths = ["/app", "/app/admin", "/api", "/API", "/v1.0"];
const literalPath = fc.oneof(oneOf("/"), concat(oneOf(...basePaths), oneOf("", "", "/")));
const regexPath = concat(
  oneOf("", "/app", "/api", "/(?i)api", "/(?-i)app", "/(app|api)", "/(?:v1\\.0)"),
  oneOf(
    "/?(.*)",
    "/(.*)",
    "/(.+)$",
    "/([^/]+)/(.*)",
    "/(.*)/(.*)/x",
    "/(?!admin)(.*)",
    "/((?:[a-z]+/?)+)$",
    "/([[:alpha:]]{1,3})(\\d*)",
    "/(.*?)\\.(php|css)$",
    "/(\\w+)\\b(\\S*)",
  ),
);
const anyRegexPath = fc.oneof(regexPath, concat(oneOf(...basePaths), oneOf("(/|$)(.*)", "(.*)")));

const capture = oneOf("$1", "$2");
const pathPart = fc.oneof(capture, oneOf("-x", "/", "/base/", ".php", "$uri", "$host", "$arg_a", "$request_uri"));
const queryPart = fc.oneof(capture, oneOf("&k=", "-v", "$args", "$arg_a", "$http_x_team", "$cookie_lang", "%20"));
const query = fc.oneof(
  oneOf(""),
  oneOf("", "?"),
  concat(oneOf("?q="), joinedRepeats(queryPart, 0, 3), oneOf("", "", "?")),
);
const rewriteTarget = fc.oneof(
  oneOf("/", "/$1", "/$2", "/app"),
  concat(oneOf("/"), joinedRepeats(pathPart, 0, 3), query),
  concat(oneOf("/", "/", "https://other.test/", "$scheme://$host:8443/"), oneOf("", "$1", "$2"), query),
);
const redirectUrl = concat(
  oneOf("https://other.test", "http://Other.test:80", "https://other.test:8443", "$scheme://www.$host", "/moved"),
  oneOf("", "/", "$request_uri", "/x$request_uri", "$uri", "$uri$is_args$args", "/a%20b?c=%2F&d", "/#top"),
);
const redirectCode = oneOf("301", "302", "303", "307");

const optionalAnnotations = fc
  .tuple(
    sometimes(
      8,
      annotationGroup({
        "permanent-redirect": redirectUrl,
        "permanent-redirect-code": fc.oneof(redirectCode, oneOf("308")),
      }),
    ),
    sometimes(16, annotationGroup({ "temporal-redirect": redirectUrl, "temporal-redirect-code": redirectCode })),
    sometimes(8, annotationGroup({ "relative-redirects": oneOf("true") })),
    sometimes(8, annotationGroup({ "from-to-www-redirect": oneOf("true") })),
    sometimes(
      5,
      annotationGroup({ "upstream-vhost": oneOf("in.test", "in.test:81", "$service_name.$namespace.svc", "$host") }),
    ),
    sometimes(5, fc.constant({ "auth-type": "basic", "auth-secret": "users" })),
    sometimes(8, annotationGroup({ "allowlist-source-range": oneOf("127.0.0.0/8", "192.0.2.0/24") })),
    sometimes(6, annotationGroup({ "proxy-body-size": oneOf("0", "8", "1k") })),
    sometimes(
      4,
      annotationGroup({
        "enable-cors": oneOf("true", "true", "false"),
        "cors-allow-origin": oneOf("*", "https://a.test", "https://*.a.test, null", "http://b.test:81,https://A.test"),
        "cors-allow-credentials": oneOf("true", "false"),
        "cors-allow-methods": oneOf("GET", "PUT,get"),
        "cors-allow-headers": oneOf("X-A", "X-A, x_b"),
        "cors-expose-headers": oneOf("*", "ETag,X-B"),
        "cors-max-age": oneOf("0", "600"),
      }),
    ),
  )
  .map((all): Annotations => Object.assign({}, ...all));

const rewriteAnnotations = annotationGroup({
  "rewrite-target": rewriteTarget,
  "x-forwarded-prefix": oneOf("/app", "/$host"),
});
const literalRule = fc.record({
  path: literalPath,
  type: oneOf<TestIngress["type"]>("Prefix", "Prefix", "Exact", "ImplementationSpecific"),
  annotations: sometimes(6, rewriteAnnotations),
});
const regexRule = fc.record({
  path: anyRegexPath,
  type: oneOf<TestIngress["type"]>("ImplementationSpecific"),
  annotations: fc.oneof(rewriteAnnotations, rewriteAnnotations, annotationGroup({ "use-regex": oneOf("true") })),
});
const ingressArbitrary = fc.tuple(fc.oneof(literalRule, literalRule, regexRule), optionalAnnotations);

/** Generates the Ingresses of one host. Their paths are unique, because nginx rejects duplicate locations. */
export const ingressesArbitrary: fc.Arbitrary<TestIngress[]> = fc
  .tuple(
    fc.uniqueArray(ingressArbitrary, {
      minLength: 1,
      maxLength: services.length,
      selector: ([{ path }]) => path.replace(/\/$/, ""),
    }),
    sometimes(5, annotationGroup({ "app-root": oneOf("/app", "/login$is_args$args", "/a%20b?c=d", "/app/#/start") })),
  )
  .map(([all, appRoot]) =>
    all.map(([rule, optional], at) => ({
      ...rule,
      service: services[at] ?? "",
      annotations: { ...rule.annotations, ...optional, ...(at === 0 ? appRoot : {}) },
    })),
  );

const plainPiece = oneOf("/", "/", "/x", "/admin", "/a/b", "x", "7", ".php", "/style.css");
const unusualPiece = oneOf(
  ..."// /. /.. /../ .. %2e %2E%2e %2F %2f %252F %5C \\ ; ;v=1 %3B %3F %23 %25 %20 + %2B & %26 = %0A %0D%0A %09".split(
    " ",
  ),
  ...`%C3%A4 %FF %61 %41 : @ , ' " < | [ ] { ^ ~ * ! $1 % %zz %00`.split(" "),
);
const target = concat(
  oneOf("/", "/app", "/app", ...basePaths, "/App", "/%61pp", "//app", "/v1x0"),
  joinedRepeats(fc.oneof(plainPiece, unusualPiece), 0, 4),
  oneOf("", "", "", "?", "?a=1", "?page=2&A=%2F+x", "?a=/../?b", "?&"),
);

export const requestArbitrary: fc.Arbitrary<TestRequest> = fc
  .record({
    target,
    host: fc.oneof(
      { arbitrary: oneOf(host), weight: 3 },
      oneOf(`${host}:8080`, "Shop.Test", `${host}.`, `www.${host}`, "x.test"),
    ),
    method: oneOf("GET", "GET", "GET", "HEAD", "POST", "OPTIONS"),
    headers: fc.record(
      {
        origin: oneOf(
          "https://a.test",
          "https://x.a.test",
          "https://x.y.a.test",
          "https://a.test.evil",
          "HTTP://b.test:81",
          "null",
        ),
        authorization: oneOf(credentials.authorization, `Basic ${btoa("ann:wrong")}`),
        "x-team": oneOf("blue"),
        "x-forwarded-prefix": oneOf("/from-client"),
        cookie: oneOf("a=1; lang=de", "LANG=fr"),
      },
      { requiredKeys: [] },
    ),
  })
  .map((generated) => (generated.method === "POST" ? { ...generated, body: "0123456789" } : generated));

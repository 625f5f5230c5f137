import { expect, test } from "bun:test";
import type { Secret } from "../../kinds/core/secret.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { clusterOf, ingressOf, nginxAnnotations, responseFor, routeFor, stored } from "../objects.test_support.ts";

type AnnotationValues = Readonly<Record<string, string>>;

const secret = (name: string, auth: string, namespace = "shop") =>
  stored<Secret>({ metadata: { namespace, name }, data: { auth: btoa(auth) } });
const secrets = [
  secret("users", "ann:{PLAIN}a\n\nbob:{PLAIN}b\n"),
  secret("mixed", `ann:{PLAIN}a\nbob:hunter2\ncy:$y$j9T$salt$hash\ndi:$2y$20$${"a".repeat(53)}\n`),
  secret("blank", "# no users\n"),
  secret("staff", "eve:hunter2", "other"),
  stored<Secret>({ metadata: { name: "keyless" } }),
];

/**
 * Translates an Ingress with these annotations into routes. `response` shows what happens to a request: it is the
 * Service's name ("web") if the request is forwarded, or the HTTP status if the proxy responds itself.
 */
function translate(annotations: AnnotationValues) {
  const ingress = ingressOf("web", { annotations: nginxAnnotations(annotations), paths: [{ to: "web" }] });
  const { httpsHosts, findings } = ingressRoutes(clusterOf([ingress], { secrets }), 0);
  return {
    response: responseFor(httpsHosts, "x", "/"),
    filters: routeFor(httpsHosts, "x", "/")?.filters ?? [],
    events: findings.map(({ reason, message }) => `${reason}: ${message}`),
  };
}

const basicAuth = { "auth-type": "basic", "auth-secret": "users" };
const authUrl = { "auth-url": "https://sso.example.com/check" };

test("filters run in nginx's order", () => {
  const ranges = { "whitelist-source-range": "10.0.0.0/8, 2001:db8::/32", "denylist-source-range": "10.0.0.1" };
  const { filters, events } = translate({
    ...basicAuth,
    "auth-realm": "Staff",
    ...authUrl,
    ...ranges,
    "limit-rps": "2",
  });
  expect(events).toEqual([]);
  expect(filters).toMatchObject([
    { type: "rateLimit", rates: [{ requests: 2, perMs: 1000, burst: 10 }] },
    { type: "deniedSources", denied: ["10.0.0.1"] },
    { type: "sources", allowed: ["10.0.0.0/8", "2001:db8::/32"] },
    { type: "basicAuth", realm: "Staff", users: ["ann:{PLAIN}a", "bob:{PLAIN}b"] },
    {
      type: "forwardAuth",
      backend: {
        protocol: "https",
        dnsName: { name: "sso.example.com", port: 443 },
        tls: { serverName: "sso.example.com" },
      },
    },
  ]);
});

test.each<[AnnotationValues, string]>([
  [{ "allowlist-source-range": "" }, "allowlist-source-range (it is empty"],
  [{ "whitelist-source-range": " , " }, "whitelist-source-range (it is empty"],
  [{ "allowlist-source-range": "10.0.0.0/8 10.1.0.0/16" }, '"10.0.0.0/8 10.1.0.0/16"'],
  [{ "denylist-source-range": "10.0.0.1,10.0.0.300" }, '"10.0.0.300"'],
  [{ "denylist-source-range": "" }, "it is empty"],
  [{ "limit-rps": "0.5" }, '"0.5"'],
  [{ "limit-connections": "-1" }, '"-1"'],
  [{ "auth-type": "digest" }, '"digest"'],
  [{ "auth-type": "basic" }, "auth-secret is missing"],
  [{ ...basicAuth, "auth-secret": "none" }, 'Secret "none" does not exist'],
  [{ ...basicAuth, "auth-secret": "keyless" }, 'no key "auth"'],
  [{ ...basicAuth, "auth-secret": "a,b=c" }, '"a,b=c"'],
  [{ ...basicAuth, "auth-secret-type": "list" }, '"list"'],
  [{ ...basicAuth, "auth-secret": "other/staff", "auth-secret-type": "auth-map" }, "another namespace"],
  [{ ...basicAuth, "auth-secret": "none", satisfy: "any", "allowlist-source-range": "10.0.0.1" }, "does not exist"],
  [{ "auth-url": "" }, "it is empty"],
  [{ "auth-url": "sso.example.com/check" }, '"sso.example.com/check"'],
  [{ "auth-url": "http://user:pw@sso.example.com/" }, "is not of the form"],
  [{ "auth-url": "http://sso.example.com:99999/" }, "is not of the form"],
  [{ "auth-url": "http://auth.$host/" }, "a client could choose the server"],
  [{ "auth-url": "http://$host:4180/" }, "a client could choose the server"],
  [{ "auth-url": "http://sso.example.com$http_x/" }, "a client could choose the server"],
  [{ "auth-url": "http://sso.example.com/$ssl_cipher" }, "$ssl_cipher"],
  [{ "auth-url": "http://no-auth.shop.svc/" }, 'no Service "no-auth"'],
  [{ ...authUrl, "auth-method": "get" }, '"get"'],
  [{ ...authUrl, "auth-response-headers": "X-User X-Mail" }, '"x-user x-mail"'],
  [{ ...authUrl, "auth-response-headers": "Content-Length" }, '"content-length"'],
  [{ ...authUrl, "auth-proxy-set-headers": "none" }, 'ConfigMap "none" does not exist'],
  [{ ...authUrl, "auth-proxy-set-headers": "other/extra" }, "another namespace"],
  [{ ...authUrl, "auth-snippet": "return 200;" }, '"return"'],
  [{ ...authUrl, "auth-snippet": "proxy_set_header Transfer-Encoding chunked;" }, "cannot be set"],
  [{ ...authUrl, "auth-snippet": 'proxy_set_header X-A "a\r\nX-B: b";' }, "control character"],
  [{ "auth-signin": "https://sso.example.com/" }, "set auth-url"],
  [{ "enable-global-auth": "true" }, "set auth-url"],
  [{ "auth-tls-secret": "shop/none" }, "does not exist"],
  [{ "auth-tls-secret": "other/staff" }, "another namespace"],
  [{ "auth-tls-secret": "shop/keyless" }, '"ca.crt"'],
  [{ "auth-tls-verify-client": "on" }, "auth-tls-secret is missing"],
  [{ "auth-tls-secret": "shop/none", "auth-tls-match-cn": "CN=(" }, '"CN=("'],
])("returns 503 for the annotations %j", (annotations, reason) => {
  const { response, events } = translate(annotations);
  expect(response).toBe("503");
  expect(events.filter((event) => event.startsWith("NotServed"))).toEqual([expect.stringContaining(reason)]);
});

test.each<[AnnotationValues, string]>([
  [{ "allowlist-source-range": "10.0.0.0/8,office" }, '"office"'],
  [{ "allowlist-source-range": "10.0.0.1", "whitelist-source-range": "10.0.0.2" }, "applies instead"],
  [{ "limit-rps": "1", "limit-whitelist": "office" }, '"office"'],
  [{ "limit-rps": "1", "limit-burst-multiplier": "x" }, '"x"'],
  [{ "limit-rate": "100" }, "limit-rate"],
  [{ satisfy: "either" }, '"either"'],
  [{ "auth-secret": "users" }, "no password is required"],
  [{ ...basicAuth, "auth-secret": "blank" }, "lists no user"],
  [{ "auth-method": "POST" }, "auth-url is not set"],
  [{ ...authUrl, "auth-signin": "https://sso.example.com/$nothing" }, "$nothing"],
  [{ ...authUrl, "auth-cache-key": "$nothing" }, "$nothing"],
  [{ ...authUrl, "auth-cache-key": "$remote_user", "auth-cache-duration": "200" }, '"200"'],
])("an Ingress with the annotations %j is still served, but gets a warning event", (annotations, reason) => {
  const { response, events } = translate(annotations);
  expect([response, events]).toEqual(["web", [expect.stringContaining(reason)]]);
});

test.each<AnnotationValues>([
  { "enable-global-auth": "false" },
  { "limit-rps": "0" },
  { "auth-tls-verify-client": "off" },
  { satisfy: "any" },
])("the annotations %j produce no filter and no event", (annotations) => {
  expect(translate(annotations)).toEqual({ response: "web", filters: [], events: [] });
});

test("an event names the users with unusable password hashes without revealing the hashes", () => {
  const { response, events } = translate({ ...basicAuth, "auth-secret": "mixed" });
  expect(response).toBe("web");
  expect(events).toEqual([expect.stringMatching(/"bob" has plain text.*"cy" has .* \$y\$ hash.*"di" has .* cost/)]);
  expect(events.join()).not.toMatch(/hunter2|salt|"ann"/);
});

test("an htpasswd file in another namespace is accepted, but events do not reveal its user names", () => {
  const { filters, events } = translate({ ...basicAuth, "auth-secret": "other/staff" });
  expect(filters).toMatchObject([{ type: "basicAuth", users: ["eve:hunter2"] }]);
  expect(events[0]).toStartWith("SecretInOtherNamespace");
  expect(events.join()).not.toContain('"eve"');
});

test("cache durations are read like nginx's proxy_cache_valid", () => {
  const { filters } = translate({
    ...authUrl,
    "auth-cache-key": "k",
    "auth-cache-duration": "200 202 10m, 30s,any 1h",
  });
  const durations = [
    { statuses: [200, 202], ms: 600_000 },
    { statuses: [200, 301, 302], ms: 30_000 },
    { ms: 3_600_000 },
  ];
  expect(filters).toMatchObject([{ subrequest: { cache: { key: "k", durations } } }]);
});

import { expect, test } from "bun:test";
import { accessFilters } from "./annotations/access.ts";
import { Annotations } from "./annotations/reader.ts";
import { ingressRoutes } from "./ingress_routes.ts";
import { ingressSettings } from "./nginx_annotations.ts";
import { clusterOf, ingressOf, nginxAnnotations, responseFor, routeFor, stored } from "./objects.test_support.ts";

const ingressWith = (values: Readonly<Record<string, string>>, className?: string) => {
  const annotations = nginxAnnotations(values);
  return ingressOf("web", { annotations, paths: [{ to: "web" }], ...(className && { className }) });
};
const settingsOf = (values: Readonly<Record<string, string>>) => {
  const ingress = ingressWith(values);
  const annotations = new Annotations(ingress.metadata.annotations ?? {});
  const context = { ingress, objects: clusterOf([]), report() {} };
  const settings = ingressSettings(annotations, context);
  accessFilters(annotations, context);
  return { ...settings, ...annotations.summarizeUnapplied() };
};

test("sizes and times are parsed in nginx's syntax", () => {
  const limits = (values: Readonly<Record<string, string>>) => settingsOf(values).upstream.limits;
  expect(limits({ "proxy-body-size": "8m", "proxy-read-timeout": "3600", "proxy-connect-timeout": "5s" })).toEqual({
    maxBodyBytes: 8 * 1024 * 1024,
    readTimeoutMs: 3_600_000,
    connectTimeoutMs: 5000,
  });
  expect(limits({ "proxy-body-size": "0" })).toEqual({});
  expect(settingsOf({ "proxy-body-size": "much" }).ignored).toEqual([
    'nginx.ingress.kubernetes.io/proxy-body-size (cannot be read: "much")',
  ]);
});

const routeWith = (values: Readonly<Record<string, string>>, scheme: "httpHosts" | "httpsHosts" = "httpHosts") => {
  const ca = stored({ metadata: { name: "ca" }, data: { "ca.crt": btoa(caPem) } });
  return routeFor(ingressRoutes(clusterOf([ingressWith(values)], { secrets: [ca] }), 0)[scheme], "x", "/");
};
const caPem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

test("the affinity cookie and the backend's protocol have ingress-nginx's defaults", () => {
  expect(routeWith({ affinity: "cookie", "backend-protocol": "grpc" })?.backends).toMatchObject([
    { protocol: "h2c", affinityCookie: { name: "INGRESSCOOKIE", path: "/" } },
  ]);
  const auto = { "backend-protocol": "AUTO_HTTP" };
  expect([routeWith(auto), routeWith(auto, "httpsHosts")].map((route) => route?.backends[0]?.protocol)).toEqual([
    "http",
    "https",
  ]);
});

test("the proxy-next-upstream annotations set the retry limits", () => {
  expect(routeWith({ "proxy-next-upstream": "off", "proxy-next-upstream-tries": "5" })?.retries).toEqual({
    maxAttempts: 1,
  });
  expect(routeWith({ "proxy-next-upstream-tries": "2", "proxy-next-upstream-timeout": "7" })?.retries).toEqual({
    maxAttempts: 2,
    timeoutMs: 7000,
  });
  expect(
    routeWith({ "proxy-next-upstream": "timeout error", "proxy-next-upstream-tries": "0" })?.retries,
  ).toBeUndefined();
});

test("proxy-ssl-verify verifies the backend with the Secret's CA, and returns 503 if the Secret is unusable", () => {
  const verifyAnnotations = { "backend-protocol": "HTTPS", "proxy-ssl-verify": "on", "proxy-ssl-secret": "shop/ca" };
  expect(routeWith(verifyAnnotations)?.backends[0]?.tls).toEqual({ verify: { name: "web.shop.svc", ca: caPem } });
  expect(
    routeWith({ ...verifyAnnotations, "proxy-ssl-name": "db.test", "proxy-ssl-server-name": "on" })?.backends[0]?.tls,
  ).toEqual({ serverName: "db.test", verify: { name: "db.test", ca: caPem } });
  expect(routeWith({ ...verifyAnnotations, "proxy-ssl-verify": "off" })?.backends[0]?.tls).toBeUndefined();
  for (const secret of ["shop/missing", "other/ca"])
    expect(routeWith({ ...verifyAnnotations, "proxy-ssl-secret": secret })).toMatchObject({
      filters: [{ status: 503 }],
      backends: [],
    });
});

test.each<[string, string, Record<string, string>?]>([
  ["rewrite-target", "/$geoip_city/x"],
  ["rewrite-target", "/price$"],
  ["app-root", "app"],
  ["app-root", "/"],
  ["permanent-redirect", "example.com/x"],
  ["permanent-redirect", "https://$ssl_server_name/"],
  ["permanent-redirect-code", "304"],
  ["upstream-vhost", "a b"],
  ["x-forwarded-prefix", "/app"],
  ["preserve-trailing-slash", "false"],
  ["cors-allow-origin", "https://a.example/"],
  ["cors-allow-headers", "a;b"],
  ["cors-max-age", "1h"],
  ["affinity", "ip"],
  ["affinity-mode", "balanced", { affinity: "cookie" }],
  ["session-cookie-change-on-failure", "false", { affinity: "cookie" }],
  ["session-cookie-name", "a;b"],
  ["session-cookie-path", "/a; Secure"],
  ["session-cookie-samesite", "sometimes"],
  ["load-balance", "ewma"],
  ["upstream-hash-by", "$ssl_session_id"],
  ["backend-protocol", "FCGI"],
  ["backend-protocol", "constructor"],
  ["proxy-read-timeout", "0"],
  ["proxy-next-upstream", "error timeout http_502"],
  ["proxy-ssl-verify", "on"],
  ["canary-weight", "ten", { canary: "true" }],
  ["canary-weight-total", "10", { canary: "true" }],
  ["canary-by-header-pattern", "(?R)", { canary: "true", "canary-by-header": "x" }],
])("the unsupported value in %s=%s is ignored and reported", (name, value, others = {}) => {
  const { ignored } = settingsOf({ ...others, [name]: value });
  expect(ignored).toHaveLength(1);
  expect(ignored[0]).toStartWith(`nginx.ingress.kubernetes.io/${name} (`);
  expect(ignored[0]).toContain(value);
});

test("a line break in a value never reaches a header", () => {
  for (const name of ["app-root", "permanent-redirect", "rewrite-target", "upstream-vhost"])
    expect(routeWith({ [name]: "/a\r\nx-injected: 1" })?.filters).toBeUndefined();
});

test("an unimplemented annotation is reported as ignored, unless Wherry already behaves as it requests", () => {
  const { ignored, unenforcedAccessRules } = settingsOf({
    "proxy-buffering": "off",
    "websocket-services": "web",
    "enable-global-auth": "false",
    "configuration-snippet": "more_set_headers x",
  });
  expect(ignored).toEqual(["nginx.ingress.kubernetes.io/configuration-snippet"]);
  expect(unenforcedAccessRules).toEqual([]);
});

test("app-root redirects requests for / on every host", () => {
  const { httpHosts } = ingressRoutes(clusterOf([ingressWith({ "app-root": "/app" })]), 0);
  expect([responseFor(httpHosts, "x", "/"), responseFor(httpHosts, "x", "/app")]).toEqual(["302", "web"]);
});

test("an Ingress with Traefik middlewares returns 503, because they may include authentication", () => {
  const annotations = { "traefik.ingress.kubernetes.io/router.middlewares": "default-auth@kubernetescrd" };
  const ingress = ingressOf("web", { annotations, className: "traefik", paths: [{ to: "web" }] });
  expect(responseFor(ingressRoutes(clusterOf([ingress]), 0).httpHosts, "x", "/")).toBe("503");
});

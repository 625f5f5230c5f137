import { expect, test } from "bun:test";
import { accessFilters } from "./annotations/access.ts";
import { Annotations } from "./annotations/reader.ts";
import { ingressRoutes } from "./ingress_routes.ts";
import { ingressSettings } from "./nginx_annotations.ts";
import { answerFor, clusterOf, ingressOf, routeFor, stored } from "./objects.test_support.ts";

const ingressWith = (words: Readonly<Record<string, string>>, className?: string) => {
  const annotations = Object.fromEntries(
    Object.entries(words).map(([name, value]) => [`nginx.ingress.kubernetes.io/${name}`, value]),
  );
  return ingressOf("web", { annotations, paths: [{ to: "web" }], ...(className && { className }) });
};
const settingsOf = (words: Readonly<Record<string, string>>) => {
  const ingress = ingressWith(words);
  const given = new Annotations(ingress.metadata.annotations ?? {});
  const context = { ingress, objects: clusterOf([]), report() {} };
  const settings = ingressSettings(given, context);
  accessFilters(given, context);
  return { ...settings, ...given.rest() };
};

test("Sizes and times are read as nginx writes them", () => {
  const limits = (words: Readonly<Record<string, string>>) => settingsOf(words).limits;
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

test("Redirects keep the path where their address says so", () => {
  const redirect = (words: Readonly<Record<string, string>>) => settingsOf(words).redirect;
  expect(redirect({ "permanent-redirect": "https://New.example.com:8443$request_uri" })).toEqual({
    type: "redirect",
    status: 301,
    scheme: "https",
    host: "new.example.com",
    port: 8443,
  });
  expect(redirect({ "temporal-redirect": "https://new.example.com" })).toMatchObject({
    status: 302,
    path: { type: "full", value: "/" },
  });
  expect(redirect({ "permanent-redirect": "/there", "permanent-redirect-code": "308" })).toEqual({
    type: "redirect",
    status: 308,
    path: { type: "full", value: "/there" },
  });
  expect(redirect({ "permanent-redirect": "https://$host/x" })).toBeUndefined();
});

test("A cookie, CORS and what the pods speak are taken over with nginx's own defaults", () => {
  const { backend, cors } = settingsOf({ affinity: "cookie", "backend-protocol": "grpc", "enable-cors": "true" });
  expect(backend).toEqual({ protocol: "h2c", affinityCookie: { name: "INGRESSCOOKIE" } });
  expect(cors).toMatchObject({ type: "cors", origins: ["*"], credentials: true, maxAgeSeconds: 1_728_000 });
  expect(settingsOf({ "cors-allow-origin": "https://a.example", affinity: "ip" })).toMatchObject({
    backend: { protocol: "http" },
    ignored: ['nginx.ingress.kubernetes.io/affinity (cannot be read: "ip")'],
  });
});

test("What only concerns nginx is passed over in silence, what is not known is named", () => {
  const { ignored, missingGuards } = settingsOf({
    "proxy-buffering": "off",
    "websocket-services": "web",
    "enable-global-auth": "false",
    "configuration-snippet": "more_set_headers x",
  });
  expect(ignored).toEqual(["nginx.ingress.kubernetes.io/configuration-snippet"]);
  expect(missingGuards).toEqual([]);
});

test("Nobody gets in where the guard that an Ingress asks for is not there", () => {
  const users = stored({ metadata: { name: "users" }, data: { auth: btoa("ann:{SHA}x=\n\nbob:$apr1$y\n") } });
  const routes = (words: Readonly<Record<string, string>>) =>
    ingressRoutes(clusterOf([ingressWith(words)], { secrets: [users] }), 0);
  const basic = { "auth-type": "basic", "auth-realm": "Staff" };
  const good = routes({ ...basic, "auth-secret": "users", "whitelist-source-range": "10.0.0.0/8, 192.0.2.0/24" });
  expect(routeFor(good.plain, "x", "/")?.filters).toEqual([
    { type: "sources", allowed: ["10.0.0.0/8", "192.0.2.0/24"] },
    { type: "basicAuth", realm: "Staff", users: ["ann:{SHA}x=", "bob:$apr1$y"] },
  ]);
  const lacking = [
    { ...basic, "auth-secret": "none" },
    { "auth-url": "https://sso.example" },
    { "auth-type": "digest" },
  ];
  for (const words of lacking) {
    const { plain, findings } = routes(words);
    expect(answerFor(plain, "x", "/")).toBe("503");
    expect(findings.map(({ reason }) => reason)).toEqual(["NotServed"]);
  }
});

test("The root of an app is where its annotation says, for each host", () => {
  const { plain } = ingressRoutes(clusterOf([ingressWith({ "app-root": "/app" })]), 0);
  expect([answerFor(plain, "x", "/"), answerFor(plain, "x", "/app")]).toEqual(["302", "web"]);
});

test("Traefik's middlewares close an Ingress, for a password may be among them", () => {
  const annotations = { "traefik.ingress.kubernetes.io/router.middlewares": "default-auth@kubernetescrd" };
  const ingress = ingressOf("web", { annotations, className: "traefik", paths: [{ to: "web" }] });
  expect(answerFor(ingressRoutes(clusterOf([ingress]), 0).plain, "x", "/")).toBe("503");
});

test("A canary takes no calls from the Ingress that it stands beside, whichever is older", () => {
  const canary = ingressWith({ canary: "true", "canary-weight": "10" });
  const { plain, findings } = ingressRoutes(clusterOf([canary, ingressOf("main", { paths: [{ to: "main" }] })]), 0);
  expect(answerFor(plain, "x", "/")).toBe("main");
  expect(findings.map(({ reason }) => reason)).toEqual(["CanaryIgnored"]);
});

import { expect, test } from "bun:test";
import type { Service } from "../../kinds/core/service.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { clusterOf, ingressOf, responseFor, stored } from "../objects.test_support.ts";
import { Annotations } from "./reader.ts";
import { servedSchemes } from "./traefik.ts";
import { traefikBackendOverrides } from "./traefik_services.ts";

type Values = Readonly<Record<string, string>>;

const traefikAnnotations = (values: Values) =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [`traefik.ingress.kubernetes.io/${name}`, value]));

// Each row has the annotations and the expected schemes. "closed" means that the annotations restrict access in a way
// that Wherry cannot enforce, so the Ingress responds only with 503.
test.each<[Values, string]>([
  [{}, "http https"],
  [{ "router.entrypoints": "web, websecure" }, "http https"],
  [{ "router.tls": "false" }, "http https"],
  [{ "router.entrypoints": "web" }, "http"],
  [{ "router.entrypoints": "websecure" }, "https"],
  [{ "router.entryPoints": "websecure" }, "https"],
  [{ "router.entrypoints": "websecure,vpn" }, "https"],
  [{ "router.entrypoints": "web,websecure", "router.tls": "true" }, "https"],
  [{ "router.tls": "yes" }, "https"],
  [{ "router.tls.certresolver": "le" }, "https"],
  [{ "router.tls.domains.0.main": "example.com" }, "https"],
  [{ "frontend-entry-points": "http,https", "redirect-entry-point": "https" }, "https"],
  [{ "router.entrypoints": "vpn" }, "closed"],
  [{ "router.entrypoints": "web", "router.tls": "true" }, "closed"],
  [{ "frontend-entry-points": "internal" }, "closed"],
])("%j is served on: %s", (values, expected) => {
  const annotations = new Annotations(traefikAnnotations(values));
  const { http, https } = servedSchemes(annotations);
  const schemes = [http && "http", https && "https"].filter(Boolean).join(" ");
  expect(annotations.summarizeUnapplied().unenforcedAccessRules.length > 0 ? "closed" : schemes).toBe(expected);
});

test("the HTTP listener serves the entry point web, and the HTTPS listener serves the entry point websecure", () => {
  const ingressOnEntryPoint = (name: string, path = "/") =>
    ingressOf(name, { annotations: traefikAnnotations({ "router.entrypoints": name }), paths: [{ path, to: name }] });
  const responses = (...ingresses: ReturnType<typeof ingressOnEntryPoint>[]) => {
    const { httpHosts, httpsHosts } = ingressRoutes(clusterOf(ingresses), 0);
    return [httpHosts, httpsHosts].map((hosts) => responseFor(hosts, "shop.test", "/admin"));
  };
  expect(responses(ingressOnEntryPoint("websecure"))).toEqual(["308", "websecure"]);
  expect(responses(ingressOnEntryPoint("web"))).toEqual(["web", "404"]);
  expect(responses(ingressOnEntryPoint("websecure"), ingressOnEntryPoint("web"))).toEqual(["web", "websecure"]);
  expect(responses(ingressOnEntryPoint("websecure"), ingressOnEntryPoint("vpn", "/admin"))).toEqual(["503", "503"]);
});

function backendOf(
  serviceAnnotations: Values,
  port = { name: "http", port: 80 },
  className = "traefik",
  annotations = {},
) {
  const service = stored<Service>({
    metadata: { name: "web", annotations: traefikAnnotations(serviceAnnotations) },
    spec: {},
  });
  const events: string[] = [];
  const backend = traefikBackendOverrides(
    { service, port, target: { endpoints: [] } },
    {
      ingress: ingressOf("web", { className, annotations }),
      objects: clusterOf([]),
      report: (reason, message) => events.push(`${reason}: ${message}`),
    },
  );
  return { ...backend, events };
}

test("the backend's protocol follows the Service's annotation, or else its port", () => {
  const port443 = { name: "web", port: 443 };
  expect(backendOf({}).protocol).toBeUndefined();
  expect(backendOf({ "service.serversscheme": "h2c" }).protocol).toBe("h2c");
  expect(backendOf({ "service.serversscheme": "https" }, undefined, "wherry").protocol).toBe("https");
  expect(backendOf({ "service.serversscheme": "http" }, port443).protocol).toBe("http");
  expect(backendOf({}, port443).protocol).toBe("https");
  expect(backendOf({}, { name: "https-ui", port: 8443 }).protocol).toBe("https");
  expect(backendOf({ "service.serversscheme": "ftp" }).events).toEqual([expect.stringContaining('"ftp"')]);
});

test("port 443 implies HTTPS only for a Traefik Ingress without a backend protocol", () => {
  const port443 = { name: "https", port: 443 };
  expect(backendOf({}, port443, "wherry").protocol).toBeUndefined();
  expect(backendOf({}, port443, "nginx").protocol).toBeUndefined();
  expect(backendOf({}, port443, "traefik", { "ingress.kubernetes.io/protocol": "http" }).protocol).toBeUndefined();
});

test("a sticky cookie is read from the Service", () => {
  expect(backendOf({ "service.sticky.cookie": "true" }).affinityCookie?.name).toMatch(/^_[0-9a-f]{5}$/);
  expect(backendOf({ "service.sticky.cookie": "false" }).affinityCookie).toBeUndefined();
  expect(backendOf({ "service.sticky.cookie.name": "pod", "service.sticky.cookie.maxage": "60" })).toMatchObject({
    affinityCookie: { name: "pod", path: "/", maxAgeSeconds: 60 },
    events: [],
  });
  const options = { "service.sticky.cookie.secure": "true", "service.sticky.cookie.samesite": "none" };
  expect(backendOf(options).affinityCookie).toMatchObject({ secure: true, sameSite: "None" });
  expect(backendOf({ "service.sticky.cookie.name": "a; b" }).events).toEqual([expect.stringContaining('"a; b"')]);
});

test("a backend whose Service has a middleware returns 503, unless wherry.io/serve-without lists that annotation", () => {
  const middleware = { "service.middlewares": "default-auth@kubernetescrd" };
  expect(backendOf(middleware)).toMatchObject({
    filters: [{ type: "answer", status: 503 }],
    events: [expect.stringMatching(/^NotServed: .*Service "web"/)],
  });
  const waiver = { "wherry.io/serve-without": "service.middlewares" };
  expect(backendOf(middleware, undefined, "traefik", waiver).filters).toBeUndefined();
});

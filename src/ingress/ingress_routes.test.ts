import { expect, test } from "bun:test";
import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";
import { ingressController } from "./ingress_classes.ts";
import { ingressRoutes } from "./ingress_routes.ts";
import { mergedState } from "./merged_state.ts";
import {
  certificateSecret,
  clusterOf,
  ingressOf,
  responseFor,
  routeFor,
  stored,
  type TestIngressOptions,
} from "./objects.test_support.ts";

/** Earlier than the expiry of any certificate that a test creates. */
const nowMs = 1_700_000_000_000;
const host = "shop.example.com";

/** `responses` maps "HOST PATH" to the expected Service or status. */
function expectResponses(ingresses: readonly Observed<Ingress>[], responses: Readonly<Record<string, string>>): void {
  const { httpHosts } = ingressRoutes(clusterOf(ingresses), nowMs);
  const found = Object.keys(responses).map((request) => {
    const [name = "", path = ""] = request.split(" ");
    return [request, responseFor(httpHosts, name, path)];
  });
  expect(Object.fromEntries(found)).toEqual(responses);
}

const eventMessages = (ingressOptions: TestIngressOptions, objects?: Parameters<typeof clusterOf>[1], atMs = nowMs) =>
  ingressRoutes(clusterOf([ingressOf("web", ingressOptions)], objects), atMs).findings.map(
    ({ reason, message }) => `${reason}: ${message}`,
  );

test("paths match as Kubernetes defines: exact paths first, then the longest prefix by segments", () => {
  const paths = [
    { host, path: "/", to: "root" },
    { host, path: "/x", to: "prefix" },
    { host, path: "/x", type: "Exact", to: "exact" },
    { host, path: "/x/y/", to: "long" },
    { host, path: "/any", type: "ImplementationSpecific", to: "any" },
  ] as const;
  expectResponses([ingressOf("web", { paths })], {
    [`${host} /`]: "root",
    [`${host} /xx`]: "root",
    [`${host} /x`]: "exact",
    [`${host} /x/`]: "prefix",
    [`${host} /x/yy`]: "prefix",
    [`${host} /x/y`]: "long",
    [`${host} /x/y/z`]: "long",
    [`${host} /any/thing`]: "any",
  });
});

test("an exact host wins over a wildcard, which wins over a rule without a host", () => {
  const paths = [
    { host: "*.example.com", path: "/a", to: "wild" },
    { host: "Shop.Example.com", path: "/", to: "shop" },
    { path: "/a/b", to: "everywhere" },
  ];
  expectResponses([ingressOf("web", { paths })], {
    [`${host} /a`]: "shop",
    "other.example.com /a": "wild",
    "other.example.com /": "404",
    "one.two.example.com /a": "404",
    "example.com /a": "404",
    "example.com /a/b": "everywhere",
    "other.example.com /a/b": "wild",
  });
});

test("an unmatched request goes to its Ingress's default backend, or else to the oldest default backend", () => {
  const first = ingressOf("first", { defaultBackend: "first", paths: [{ host, path: "/a", to: "a" }] });
  const second = ingressOf("second", {
    defaultBackend: "second",
    paths: [{ host: "b.example.com", path: "/b", to: "b" }],
  });
  expectResponses([second, first], {
    [`${host} /a`]: "a",
    [`${host} /x`]: "first",
    "b.example.com /b": "b",
    "b.example.com /x": "second",
    "unknown.example /": "first",
  });
});

test("the older Ingress wins a path conflict on a shared host, and the newer one gets an event", () => {
  const older = ingressOf("older", { paths: [{ host, path: "/a", to: "older" }] });
  const newer = ingressOf("younger", {
    paths: [
      { host, path: "/a/", to: "younger" },
      { host, path: "/b", to: "younger" },
    ],
  });
  expectResponses([newer, older], { [`${host} /a`]: "older", [`${host} /b`]: "younger" });
  const [finding, ...others] = ingressRoutes(clusterOf([newer, older]), nowMs).findings;
  expect(others).toEqual([]);
  expect(finding).toMatchObject({ ingress: newer, reason: "PathTaken", type: "Warning" });
  expect(finding?.message).toContain("the older Ingress shop/older has it");
});

test("a backend port is found by number or name, and a missing Service or port causes a 503 and an event", () => {
  const [web, named, missing] = ["web", "web:http", "no-service"].map((to) => ({ path: `/${to}`, to }));
  if (!web || !named || !missing) throw new Error("three paths");
  const ingressOptions = { paths: [web, named, missing, { path: "/port", to: "web:81" }] };
  expectResponses([ingressOf("web", ingressOptions)], {
    "x /web": "web",
    "x /web:http": "web",
    "x /no-service": "503",
    "x /port": "503",
  });
  expect(eventMessages(ingressOptions)).toEqual([
    'BackendMissing: there is no Service "no-service" in namespace "shop"',
    'BackendMissing: Service "web" has no TCP port 81: it has 80 (http)',
  ]);
});

test("the IngressClasses determine which Ingresses Wherry serves", () => {
  const classOf = (name: string, controller: string, isDefault = false): Observed<IngressClass> =>
    stored<IngressClass>({
      metadata: { name, annotations: { "ingressclass.kubernetes.io/is-default-class": `${isDefault}` } },
      spec: { controller },
    });
  const withClass = (className?: string) =>
    ingressOf(className ?? "none", { defaultBackend: "web", ...(className && { className }) });
  const ingresses = [withClass(), ...["wherry", "mine", "nginx", "traefik", "other"].map(withClass)];
  const servedWith = (...classes: Observed<IngressClass>[]) =>
    ingressRoutes(clusterOf(ingresses, { classes }), nowMs).served.map(({ metadata }) => metadata.name);
  const customClass = classOf("mine", ingressController);
  expect(servedWith(customClass)).toEqual(["none", "wherry", "mine", "nginx", "traefik"]);
  expect(servedWith(classOf("nginx", "k8s.io/ingress-nginx"))).toEqual(["none", "wherry", "traefik"]);
  expect(servedWith(classOf("other", "example.com/other", true))).toEqual(["wherry", "nginx", "traefik"]);
  expect(eventMessages({ defaultBackend: "web", className: "nginx" })).toEqual([
    'ServedByWherry: there is no IngressClass "nginx", so Wherry serves this Ingress',
  ]);
});

test("certificates are served by host, exact names first, and their problems are reported", () => {
  const wild = certificateSecret("wild", "*.example.com");
  const shop = certificateSecret("shop", host);
  const mismatchedSecret = stored({
    metadata: { name: "mixed" },
    data: { ...shop.data, "tls.key": wild.data?.["tls.key"] ?? "" },
  });
  const secrets = [wild, shop, mismatchedSecret];
  const withTls = (secretName: string, hosts?: string[]) => ({
    defaultBackend: "web",
    tls: [{ secretName, ...(hosts && { hosts }) }],
  });
  const both = [ingressOf("wild", withTls("wild")), ingressOf("shop", withTls("shop", [host]))];
  const noGateways = { listeners: [], certificates: [] };
  const { certificates } = mergedState(
    ingressRoutes(clusterOf(both, { secrets }), nowMs),
    noGateways,
    /* hasIngresses */ true,
  );
  expect(certificates.map(({ hosts }) => hosts)).toEqual([[host], ["*.example.com"]]);
  expect(certificates[0]?.certificate).toStartWith("-----BEGIN CERTIFICATE-----");
  const eventsText = (ingressOptions: TestIngressOptions, atMs?: number) =>
    eventMessages(ingressOptions, { secrets }, atMs).join("; ");
  expect(eventsText(withTls("none"))).toStartWith('TLSSecretMissing: Secret "none" does not exist');
  expect(eventsText(withTls("mixed"))).toStartWith(
    'TLSSecretUnusable: Secret "mixed" has a tls.key that does not match',
  );
  expect(eventsText(withTls("shop"), 4_000_000_000_000)).toContain('the certificate in Secret "shop" expired on 20');
  expect(eventsText(withTls("shop", ["other.example.com"]))).toContain(`is for ${host}, not for other.example.com`);
});

test("plain HTTP is redirected to HTTPS only for Ingresses written for ingress-nginx", () => {
  const secrets = [certificateSecret("tls", host)];
  const httpResponse = (ingressOptions: TestIngressOptions, path = "/") => {
    const ingress = ingressOf("web", { tls: [{ secretName: "tls", hosts: [host] }], ...ingressOptions });
    const { httpHosts, httpsHosts } = ingressRoutes(clusterOf([ingress], { secrets }), nowMs);
    expect(responseFor(httpsHosts, host, path)).toBe("web");
    return responseFor(httpHosts, host, path);
  };
  const paths = [{ host, to: "web" }];
  const enable = (name: string) => ({ [`nginx.ingress.kubernetes.io/${name}`]: "true" });
  expect(httpResponse({ paths })).toBe("web");
  expect(httpResponse({ paths, className: "nginx" })).toBe("308");
  const challenge = "/.well-known/acme-challenge/token";
  expect(
    httpResponse({ paths: [{ host, path: challenge, type: "Exact", to: "web" }], className: "nginx" }, challenge),
  ).toBe("web");
  expect(httpResponse({ paths, annotations: enable("ssl-redirect") })).toBe("308");
  expect(httpResponse({ paths, className: "nginx", tls: [{ secretName: "not-yet", hosts: [host] }] })).toBe("web");
  expect(httpResponse({ paths, annotations: enable("force-ssl-redirect"), tls: [] })).toBe("308");
});

test("a rewrite can use the groups of a regular expression", () => {
  const annotations = { "nginx.ingress.kubernetes.io/rewrite-target": "/$2" };
  const paths = [{ host, path: "/api(/|$)(.*)", type: "ImplementationSpecific", to: "api" }] as const;
  const { httpHosts } = ingressRoutes(clusterOf([ingressOf("web", { annotations, paths })]), nowMs);
  expect(responseFor(httpHosts, host, "/API/x")).toBe("api");
  expect(responseFor(httpHosts, host, "/apis")).toBe("404");
  expect(routeFor(httpHosts, host, "/api/x")?.filters).toEqual([
    { type: "nginxRewrite", path: ["/", { variable: "capture", group: 2 }], keepsQuery: true },
  ]);
});

test("the use-regex annotation of one Ingress also applies to other ingress-nginx Ingresses with the same host", () => {
  const annotations = { "nginx.ingress.kubernetes.io/use-regex": "true" };
  const ingresses = [
    ingressOf("regex", { annotations, paths: [{ host, path: "/v[0-9]", to: "regex" }] }),
    ingressOf("nginx", {
      className: "nginx",
      paths: [host, "other.example"].map((name) => ({ host: name, path: "/docs", to: "docs" })),
    }),
    ingressOf("plain", { paths: [{ host, path: "/plain", to: "plain" }] }),
  ];
  expectResponses(ingresses, {
    [`${host} /V1x`]: "regex",
    [`${host} /DOCSx`]: "docs",
    "other.example /DOCS": "404",
    [`${host} /plain/x`]: "plain",
    [`${host} /plainx`]: "404",
  });
});

test("the ImplementationSpecific path /docs/ also matches /docs, which is redirected if the class is nginx", () => {
  const paths = [{ host, path: "/docs/", type: "ImplementationSpecific", to: "docs" }] as const;
  expectResponses([ingressOf("web", { paths })], { [`${host} /docs`]: "docs", [`${host} /docsx`]: "404" });
  expectResponses([ingressOf("web", { paths, className: "nginx" })], { [`${host} /docs`]: "301" });
});

test("a redirect-only Ingress without paths handles the requests that no other rule matches", () => {
  for (const [name, status] of [
    ["permanent-redirect", "301"],
    ["temporal-redirect", "302"],
  ]) {
    const annotations = { [`nginx.ingress.kubernetes.io/${name}`]: "https://new.example/" };
    const redirect = { ...ingressOf("old", { annotations }), spec: { rules: [{ host }] } };
    const api = ingressOf("api", { paths: [{ host, path: "/api", to: "api" }] });
    const { httpHosts, findings } = ingressRoutes(clusterOf([redirect, api]), nowMs);
    const responses = [
      responseFor(httpHosts, host, "/x"),
      responseFor(httpHosts, host, "/api"),
      responseFor(httpHosts, "other", "/"),
    ];
    expect([responses, findings]).toEqual([[status ?? "", "api", "404"], []]);
  }
});

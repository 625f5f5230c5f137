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
  type IngressSpecs,
  ingressOf,
  responseFor,
  routeFor,
  stored,
} from "./objects.test_support.ts";

/** Earlier than the expiry of any certificate that a test creates. */
const nowMs = 1_700_000_000_000;
const host = "shop.example.com";

/** `responses` maps "HOST PATH" to the expected Service or status. */
function expectAnswers(ingresses: readonly Observed<Ingress>[], answers: Readonly<Record<string, string>>): void {
  const { plain } = ingressRoutes(clusterOf(ingresses), nowMs);
  const found = Object.keys(answers).map((call) => {
    const [name = "", path = ""] = call.split(" ");
    return [call, responseFor(plain, name, path)];
  });
  expect(Object.fromEntries(found)).toEqual(answers);
}

const messages = (specs: IngressSpecs, more?: Parameters<typeof clusterOf>[1], atMs = nowMs) =>
  ingressRoutes(clusterOf([ingressOf("web", specs)], more), atMs).findings.map(
    ({ reason, message }) => `${reason}: ${message}`,
  );

test("Paths match as Kubernetes defines them: exact ones first, then the longest prefix by elements", () => {
  const paths = [
    { host, path: "/", to: "root" },
    { host, path: "/x", to: "prefix" },
    { host, path: "/x", type: "Exact", to: "exact" },
    { host, path: "/x/y/", to: "long" },
    { host, path: "/any", type: "ImplementationSpecific", to: "any" },
  ] as const;
  expectAnswers([ingressOf("web", { paths })], {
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

test("A host given in full wins over a wildcard, which stands for one label; a rule without a host holds for each", () => {
  const paths = [
    { host: "*.example.com", path: "/a", to: "wild" },
    { host: "Shop.Example.com", path: "/", to: "shop" },
    { path: "/a/b", to: "everywhere" },
  ];
  expectAnswers([ingressOf("web", { paths })], {
    [`${host} /a`]: "shop",
    "other.example.com /a": "wild",
    "other.example.com /": "404",
    "one.two.example.com /a": "404",
    "example.com /a": "404",
    "example.com /a/b": "everywhere",
    "other.example.com /a/b": "wild",
  });
});

test("What no rule matches goes to the default back end: the Ingress's own first, then the oldest one", () => {
  const first = ingressOf("first", { otherwise: "first", paths: [{ host, path: "/a", to: "a" }] });
  const second = ingressOf("second", { otherwise: "second", paths: [{ host: "b.example.com", path: "/b", to: "b" }] });
  expectAnswers([second, first], {
    [`${host} /a`]: "a",
    [`${host} /x`]: "first",
    "b.example.com /b": "b",
    "b.example.com /x": "second",
    "unknown.example /": "first",
  });
});

test("Ingresses share a host; of two that claim one path the older has it, and the other is told", () => {
  const older = ingressOf("older", { paths: [{ host, path: "/a", to: "older" }] });
  const younger = ingressOf("younger", {
    paths: [
      { host, path: "/a/", to: "younger" },
      { host, path: "/b", to: "younger" },
    ],
  });
  expectAnswers([younger, older], { [`${host} /a`]: "older", [`${host} /b`]: "younger" });
  const [finding, ...others] = ingressRoutes(clusterOf([younger, older]), nowMs).findings;
  expect(others).toEqual([]);
  expect(finding).toMatchObject({ ingress: younger, reason: "PathTaken", type: "Warning" });
  expect(finding?.message).toContain("the older Ingress shop/older has it");
});

test("A back end is found by its port's number or name; one that is missing answers 503 and is told", () => {
  const [web, named, missing] = ["web", "web:http", "no-service"].map((to) => ({ path: `/${to}`, to }));
  if (!web || !named || !missing) throw new Error("three paths");
  const specs = { paths: [web, named, missing, { path: "/port", to: "web:81" }] };
  expectAnswers([ingressOf("web", specs)], {
    "x /web": "web",
    "x /web:http": "web",
    "x /no-service": "503",
    "x /port": "503",
  });
  expect(messages(specs)).toEqual([
    'BackendMissing: there is no Service "no-service" in namespace "shop"',
    'BackendMissing: Service "web" has no TCP port 81: it has 80 (http)',
  ]);
});

test("Classes say who serves: Wherry its own, those without one, and nginx's and traefik's while nobody else does", () => {
  const classOf = (name: string, controller: string, isDefault = false): Observed<IngressClass> =>
    stored<IngressClass>({
      metadata: { name, annotations: { "ingressclass.kubernetes.io/is-default-class": `${isDefault}` } },
      spec: { controller },
    });
  const of = (className?: string) =>
    ingressOf(className ?? "none", { otherwise: "web", ...(className && { className }) });
  const ingresses = [of(), ...["wherry", "mine", "nginx", "traefik", "other"].map(of)];
  const servedWith = (...classes: Observed<IngressClass>[]) =>
    ingressRoutes(clusterOf(ingresses, { classes }), nowMs).served.map(({ metadata }) => metadata.name);
  const mine = classOf("mine", ingressController);
  expect(servedWith(mine)).toEqual(["none", "wherry", "mine", "nginx", "traefik"]);
  expect(servedWith(classOf("nginx", "k8s.io/ingress-nginx"))).toEqual(["none", "wherry", "traefik"]);
  expect(servedWith(classOf("other", "example.com/other", true))).toEqual(["wherry", "nginx", "traefik"]);
  expect(messages({ otherwise: "web", className: "nginx" })).toEqual([
    'ServedByWherry: there is no IngressClass "nginx", so Wherry serves this Ingress',
  ]);
});

test("Certificates are served by their hosts, names in full first, and what is wrong with one is told", () => {
  const [wild, shop] = [certificateSecret("wild", "*.example.com"), certificateSecret("shop", host)];
  const mixed = stored({
    metadata: { name: "mixed" },
    data: { ...shop.data, "tls.key": wild.data?.["tls.key"] ?? "" },
  });
  const secrets = [wild, shop, mixed];
  const withTls = (secretName: string, hosts?: string[]) => ({
    otherwise: "web",
    tls: [{ secretName, ...(hosts && { hosts }) }],
  });
  const both = [ingressOf("wild", withTls("wild")), ingressOf("shop", withTls("shop", [host]))];
  const noGateways = { listeners: [], certificates: [] };
  const { certificates } = mergedState(ingressRoutes(clusterOf(both, { secrets }), nowMs), noGateways, true);
  expect(certificates.map(({ hosts }) => hosts)).toEqual([[host], ["*.example.com"]]);
  expect(certificates[0]?.certificate).toStartWith("-----BEGIN CERTIFICATE-----");
  const reason = (specs: IngressSpecs, atMs?: number) => messages(specs, { secrets }, atMs).join("; ");
  expect(reason(withTls("none"))).toStartWith('TLSSecretMissing: Secret "none" does not exist');
  expect(reason(withTls("mixed"))).toStartWith('TLSSecretUnusable: Secret "mixed" has a tls.key that does not match');
  expect(reason(withTls("shop"), 4_000_000_000_000)).toContain('the certificate in Secret "shop" expired on 20');
  expect(reason(withTls("shop", ["other.example.com"]))).toContain(`is for ${host}, not for other.example.com`);
});

test("Plain HTTP is served beside HTTPS, unless the Ingress is written for ingress-nginx, which sends it there", () => {
  const secrets = [certificateSecret("tls", host)];
  const answer = (specs: IngressSpecs, path = "/") => {
    const ingress = ingressOf("web", { tls: [{ secretName: "tls", hosts: [host] }], ...specs });
    const { plain, secure } = ingressRoutes(clusterOf([ingress], { secrets }), nowMs);
    expect(responseFor(secure, host, path)).toBe("web");
    return responseFor(plain, host, path);
  };
  const paths = [{ host, to: "web" }];
  const ask = (name: string) => ({ [`nginx.ingress.kubernetes.io/${name}`]: "true" });
  expect(answer({ paths })).toBe("web");
  expect(answer({ paths, className: "nginx" })).toBe("308");
  const challenge = "/.well-known/acme-challenge/token";
  expect(answer({ paths: [{ host, path: challenge, type: "Exact", to: "web" }], className: "nginx" }, challenge)).toBe(
    "web",
  );
  expect(answer({ paths, annotations: ask("ssl-redirect") })).toBe("308");
  expect(answer({ paths, className: "nginx", tls: [{ secretName: "not-yet", hosts: [host] }] })).toBe("web");
  expect(answer({ paths, annotations: ask("force-ssl-redirect"), tls: [] })).toBe("308");
});

test("A rewrite takes groups of a regular expression, or replaces the whole path", () => {
  const annotations = { "nginx.ingress.kubernetes.io/rewrite-target": "/$2" };
  const paths = [{ host, path: "/api(/|$)(.*)", type: "ImplementationSpecific", to: "api" }] as const;
  const { plain } = ingressRoutes(clusterOf([ingressOf("web", { annotations, paths })]), nowMs);
  expect(responseFor(plain, host, "/API/x")).toBe("api");
  expect(responseFor(plain, host, "/apis")).toBe("404");
  expect(routeFor(plain, host, "/api/x")?.filters).toEqual([
    { type: "nginxRewrite", path: ["/", { variable: "capture", group: 2 }], keepsQuery: true },
  ]);
});

test("use-regex makes regular expressions of the host's other paths, but only in Ingresses for ingress-nginx", () => {
  const annotations = { "nginx.ingress.kubernetes.io/use-regex": "true" };
  const ingresses = [
    ingressOf("regex", { annotations, paths: [{ host, path: "/v[0-9]", to: "regex" }] }),
    ingressOf("nginx", {
      className: "nginx",
      paths: [host, "other.example"].map((one) => ({ host: one, path: "/docs", to: "docs" })),
    }),
    ingressOf("plain", { paths: [{ host, path: "/plain", to: "plain" }] }),
  ];
  expectAnswers(ingresses, {
    [`${host} /V1x`]: "regex",
    [`${host} /DOCSx`]: "docs",
    "other.example /DOCS": "404",
    [`${host} /plain/x`]: "plain",
    [`${host} /plainx`]: "404",
  });
});

test("An ImplementationSpecific path with a trailing slash also handles the path without it", () => {
  const paths = [{ host, path: "/docs/", type: "ImplementationSpecific", to: "docs" }] as const;
  expectAnswers([ingressOf("web", { paths })], { [`${host} /docs`]: "docs", [`${host} /docsx`]: "404" });
  expectAnswers([ingressOf("web", { paths, className: "nginx" })], { [`${host} /docs`]: "301" });
});

test("An Ingress that only redirects needs no paths, and other rules of its host come first", () => {
  for (const [name, status] of [
    ["permanent-redirect", "301"],
    ["temporal-redirect", "302"],
  ]) {
    const annotations = { [`nginx.ingress.kubernetes.io/${name}`]: "https://new.example/" };
    const redirect = { ...ingressOf("old", { annotations }), spec: { rules: [{ host }] } };
    const api = ingressOf("api", { paths: [{ host, path: "/api", to: "api" }] });
    const { plain, findings } = ingressRoutes(clusterOf([redirect, api]), nowMs);
    const responses = [
      responseFor(plain, host, "/x"),
      responseFor(plain, host, "/api"),
      responseFor(plain, "other", "/"),
    ];
    expect([responses, findings]).toEqual([[status ?? "", "api", "404"], []]);
  }
});

import { expect, test } from "bun:test";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Gateway, GatewayListener } from "../../kinds/gateway/gateway.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { KubeObject, Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { applyRoutePolicies } from "../../proxy/route_policies.ts";
import { gatewayRoutes } from "../gateway/gateway_routes.ts";
import type { HttpState } from "../http_state.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { mergedState } from "../merged_state.ts";
import {
  certificateSecret,
  clusterOf,
  gatewayDefaults,
  ingressOf,
  nginxAnnotations,
  responseFor,
  stored,
  type TestIngressOptions,
} from "../objects.test_support.ts";
import { withSharedCas } from "../shared_cas.ts";
import { gatewayClaims, ingressClaims } from "./host_claims.ts";
import { HostOwners } from "./host_owners.ts";
import { maxStateBytes } from "./namespace_limits.ts";
import { withShedReports } from "./shed_reports.ts";
import { applySizeLimit } from "./size_limit.ts";
import { StateSizes } from "./state_sizes.ts";

interface Objects {
  readonly ingresses?: readonly Observed<Ingress>[];
  readonly secrets?: readonly Observed<Secret>[];
  readonly gateways?: readonly Observed<Gateway>[];
  readonly httpRoutes?: readonly Observed<HTTPRoute>[];
}

/** The size limit for the proxy's state. Objects that do not fit are "shed": they are not served. */
const limitBytes = 200_000;
const range = (count: number) => Array.from({ length: count }, (_, index) => index);
const inNamespace = <T extends Observed<KubeObject>>(namespace: string, object: T): T => ({
  ...object,
  metadata: { ...object.metadata, namespace },
});
const serializedSize = (state: HttpState) => Buffer.byteLength(JSON.stringify(withSharedCas(state)));
const base64 = (text: string) => Buffer.from(text).toString("base64");

const keyPair = certificateSecret("pair", "*.example.com").data ?? {};
const pem = Buffer.from(keyPair["tls.crt"] ?? "", "base64").toString();
/**
 * Builds the TLS Secret "s<index>" with a certificate chain of about `bytes` bytes. If `bytes` is over 10 kB, each
 * Secret gets a different chain, because identical chains could be deduplicated in the proxy's state.
 */
function secretOf(index: number, bytes: number): Observed<Secret> {
  const chain = base64(pem.repeat(Math.ceil(bytes / pem.length) + (bytes > 10_000 ? index : 0)));
  return stored<Secret>({ metadata: { name: `s${index}` }, data: { ...keyPair, "tls.crt": chain, "ca.crt": chain } });
}
const hostOf = (index: number) => `h${index}.example.com`;
const ingressesOf = (count: number, optionsAt: (index: number) => TestIngressOptions) =>
  range(count).map((index) =>
    ingressOf(`i${index}`, { paths: [{ host: hostOf(index), to: "web" }], ...optionsAt(index) }),
  );
const withTls = (index: number) => ({ tls: [{ hosts: [hostOf(index)], secretName: `s${index}` }] });
const largeSecrets = range(18).map((index) => secretOf(index, 20_000));
const passwords = stored<Secret>({
  metadata: { name: "users" },
  data: {
    auth: base64(
      range(500)
        .map((index) => `user${index}:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n`)
        .join(""),
    ),
  },
});
const basicAuth = nginxAnnotations({ "auth-type": "basic", "auth-secret": "users" });

/**
 * Builds the proxy's state from the given objects, which are in namespace "shop", and from one small, newer Ingress in
 * namespace "other". `full` is the state before the size limit is applied, and `http` is the state after.
 */
function buildProxyState(
  { ingresses = [], secrets = [], gateways = [], httpRoutes = [] }: Objects,
  maxBytes = limitBytes,
) {
  const tls = [{ hosts: ["other.example.com"], secretName: "s0" }];
  const other = inNamespace("other", ingressOf("other", { paths: [{ host: "other.example.com", to: "other" }], tls }));
  const cluster = clusterOf([...ingresses, other], { secrets: [...secrets, inNamespace("other", secretOf(0, 3000))] });
  const objects = { ...cluster, ...gatewayDefaults(), gateways, httpRoutes };
  const owners = new HostOwners([...ingressClaims(objects), ...gatewayClaims(objects)], []);
  const translation = { ingresses: ingressRoutes(objects, 0, owners), gateways: gatewayRoutes(objects, owners) };
  const full = mergedState(translation.ingresses, translation.gateways, true);
  const { http, shed } = applySizeLimit(full, translation, maxBytes);
  return { full, http, shed, translation, reports: withShedReports(translation.ingresses, translation.gateways, shed) };
}
const backendOrStatus = ({ listeners }: HttpState, host: string, path = "/", port = 443) =>
  responseFor(listeners.find((listener) => listener.port === port)?.hosts ?? [], host, path);

const gatewayOf = (name: string, listeners: GatewayListener[]) =>
  stored<Gateway>({ metadata: { name }, spec: { gatewayClassName: "wherry", listeners } });
const largeHttpRoutes = {
  gateways: [gatewayOf("edge", [{ name: "http", port: 80, protocol: "HTTP" }])],
  httpRoutes: range(18).map((index) => {
    const set = range(5).map((header) => ({ name: `x-${header}`, value: "x".repeat(4000) }));
    const filters = [{ type: "RequestHeaderModifier" as const, requestHeaderModifier: { set } }];
    const rules = [{ filters, backendRefs: [{ name: "web", port: 80 }] }];
    return stored<HTTPRoute>({
      metadata: { name: `r${index}` },
      spec: { parentRefs: [{ name: "edge" }], hostnames: [hostOf(index)], rules },
    });
  }),
};

const oversizedCases: Record<string, Objects> = {
  "TLS Secrets": { secrets: largeSecrets, ingresses: ingressesOf(18, withTls) },
  "client CAs": {
    secrets: largeSecrets,
    ingresses: ingressesOf(18, (index) => ({ annotations: nginxAnnotations({ "auth-tls-secret": `shop/s${index}` }) })),
  },
  "password files": { secrets: [passwords], ingresses: ingressesOf(18, () => ({ annotations: basicAuth })) },
  annotations: {
    ingresses: ingressesOf(18, () => ({
      annotations: nginxAnnotations({ "permanent-redirect": `https://example.com/${"x".repeat(8000)}` }),
    })),
  },
  paths: {
    ingresses: ingressesOf(100, (index) => ({
      paths: [{ host: hostOf(index), path: `/${"x".repeat(2000)}`, to: "web" }],
    })),
  },
  "Gateway certificates": {
    secrets: largeSecrets,
    gateways: range(18).map((index) =>
      gatewayOf(`g${index}`, [
        {
          name: "https",
          port: 443,
          protocol: "HTTPS",
          hostname: hostOf(index),
          tls: { certificateRefs: [{ name: `s${index}` }] },
        },
      ]),
    ),
  },
  "HTTPRoute filters": largeHttpRoutes,
};

test.each(Object.entries(oversizedCases))("large %s in one namespace do not affect another namespace", (_, objects) => {
  const { full, http, shed, reports } = buildProxyState(objects);
  expect(serializedSize(full)).toBeGreaterThan(limitBytes);
  expect(Math.abs(new StateSizes(full).total() / serializedSize(full) - 1)).toBeLessThan(0.01);
  expect(serializedSize(http)).toBeLessThan(limitBytes * 1.01);
  expect(new Set(shed.values())).toEqual(new Set(["shop"]));
  expect(backendOrStatus(http, "other.example.com")).toBe("other");
  expect(http.certificates.flatMap(({ hosts }) => hosts)).toContain("other.example.com");
  const findings = reports.ingresses.findings.filter(({ reason }) => reason === "ConfigurationTooLarge");
  expect([...findings, ...reports.warnings][0]?.message).toContain('limit of 16 MiB, and namespace "shop" uses');
});

test("serves the oldest objects, regardless of the order of the input", () => {
  const ingresses = ingressesOf(18, withTls);
  const { http } = buildProxyState({ secrets: largeSecrets, ingresses });
  expect([0, 17].map((index) => backendOrStatus(http, hostOf(index)))).toEqual(["web", "503"]);
  expect(buildProxyState({ secrets: largeSecrets, ingresses: ingresses.toReversed() }).http).toEqual(http);
});

test("a route that is dropped by the size limit returns 503 instead of falling through to a broader route", () => {
  const publicIngress = ingressOf("open", { paths: [{ host: hostOf(0), to: "web" }] });
  const paths = range(18).map((index) => ({ host: hostOf(0), path: `/admin${index}`, to: "web" }));
  const { http } = buildProxyState({
    secrets: [passwords],
    ingresses: [ingressOf("admin", { paths, annotations: basicAuth }), publicIngress],
  });
  expect(["/", "/admin0"].map((path) => backendOrStatus(http, hostOf(0), path))).toEqual(["web", "503"]);
});

test("Ingresses and HTTPRoutes share one limit", () => {
  const ingresses = { secrets: largeSecrets, ingresses: ingressesOf(6, withTls) };
  const routes = { ...largeHttpRoutes, httpRoutes: largeHttpRoutes.httpRoutes.slice(12) };
  expect(
    [ingresses, routes, { ...ingresses, ...routes }].map((objects) => buildProxyState(objects).shed.size > 0),
  ).toEqual([false, false, true]);
});

test("an HTTPRoute that is dropped by the size limit returns 503 and reports ConfigurationTooLarge", () => {
  const { http, reports } = buildProxyState(largeHttpRoutes);
  expect(backendOrStatus(http, hostOf(17), "/", 80)).toBe("503");
  const accepted = reports.gateways.routes.map(({ parents }) => parents[0]?.conditions[0]?.reason);
  expect([accepted[0], accepted[17]]).toEqual(["Accepted", "ConfigurationTooLarge"]);
});

test("the address ranges from NetworkPolicies count towards the size limit", () => {
  const { full, translation } = buildProxyState({ ingresses: ingressesOf(18, () => ({})) });
  const ranges = range(1000).map((index) => `10.${index >> 8}.${index & 255}.0/24`);
  const restricted = applyRoutePolicies(full, (address) => (address === "pod-of-web" ? ranges : undefined));
  const { http } = applySizeLimit(restricted, translation, limitBytes);
  expect(serializedSize(http)).toBeLessThan(limitBytes * 1.01);
  expect([hostOf(0), hostOf(17), "other.example.com"].map((host) => backendOrStatus(http, host))).toEqual([
    "web",
    "503",
    "other",
  ]);
});

test("serves 1,000 hosts with ordinary certificates in one namespace", () => {
  const secrets = range(1000).map((index) => secretOf(index, 5000));
  const { full, http } = buildProxyState({ secrets, ingresses: ingressesOf(1000, withTls) }, maxStateBytes);
  expect(http).toBe(full);
  expect(http.certificates).toHaveLength(1001);
  expect(serializedSize(http)).toBeLessThan(maxStateBytes / 2);
}, 30_000);

import { describe, expect, test } from "bun:test";
import {
  formatHostRecord,
  hostRecordAnnotation,
  shareHostsAnnotation,
} from "../../additions/wherry_api/networking/host_record.ts";
import { tlsAnnotation } from "../../additions/wherry_api/networking/tls_annotation.ts";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { gatewayRoutes } from "../gateway/gateway_routes.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { mergedState } from "../merged_state.ts";
import {
  certificateSecret,
  clusterOf,
  gatewayDefaults,
  type IngressSpecs,
  ingressOf,
  nginxAnnotations,
  responseFor,
  routeFor,
  stored,
} from "../objects.test_support.ts";
import { gatewayClaims, ingressClaims } from "./host_claims.ts";
import { HostOwners } from "./host_owners.ts";
import { maxRoutes } from "./namespace_limits.ts";

const host = "shop.example.com";
const share = (value: string) => ({ [shareHostsAnnotation]: value });
const canary = nginxAnnotations({ canary: "true", "canary-weight": "100" });

/**
 * A fake cluster. Each namespace's backend Service is named after the namespace, so a response shows which namespace
 * served it.
 */
class Cluster {
  readonly ingresses = new Map<string, Observed<Ingress>>();
  readonly gateways: Observed<Gateway>[] = [];
  readonly httpRoutes: Observed<HTTPRoute>[] = [];
  readonly secrets: Observed<Secret>[] = [];
  namespaces = ["kube-system", "shop", "blog", "thief", "infra"].map((name) =>
    stored<Namespace>({ metadata: { name } }),
  );

  /** Writes the initial host ownership records, unless the test simulates an upgrade from a release without them. */
  constructor(isUpgrade = false) {
    if (!isUpgrade) this.record();
  }

  /**
   * Builds an object's metadata. Objects in the namespace "thief" are backdated, so that they are always the oldest.
   */
  #metadata(namespace: string) {
    return { namespace, ...(namespace === "thief" && { creationTimestamp: "2000-01-01T00:00:00Z" }) };
  }

  put(namespace: string, paths: readonly string[], specs: IngressSpecs = {}, name = "web"): this {
    const rules = paths.map((text) => ({
      host: text.replace(/\/.*/, ""),
      path: text.replace(/^[^/]*/, ""),
      to: namespace,
    }));
    const ingress = ingressOf(name, { ...specs, paths: rules });
    const metadata = { ...ingress.metadata, ...this.#metadata(namespace) };
    this.ingresses.set(`${namespace}/${name}`, { ...ingress, metadata });
    return this;
  }

  remove(namespace: string): this {
    this.ingresses.delete(`${namespace}/web`);
    return this;
  }

  gateway(namespace: string, hostname?: string, port = 80): this {
    const listener = { name: "http", port, protocol: "HTTP", allowedRoutes: { namespaces: { from: "All" } } };
    const spec = { gatewayClassName: "wherry", listeners: [{ ...listener, ...(hostname && { hostname }) }] };
    this.gateways.push(stored<Gateway>({ metadata: { name: "gateway", ...this.#metadata(namespace) }, spec }));
    return this;
  }

  route(namespace: string, gatewayNamespace: string, value: string, hostname?: string): this {
    const rules = [
      { matches: [{ path: { type: "PathPrefix", value } }], backendRefs: [{ name: namespace, port: 80 }] },
    ];
    const parentRefs = [{ namespace: gatewayNamespace, name: "gateway" }];
    const spec = { parentRefs, rules, ...(hostname && { hostnames: [hostname] }) };
    this.httpRoutes.push(stored<HTTPRoute>({ metadata: { name: "route", ...this.#metadata(namespace) }, spec }));
    return this;
  }

  /** Creates a Secret named "tls" with a new certificate, and returns the certificate's PEM. */
  certificate(namespace: string, name: string): string {
    const secret = certificateSecret("tls", name);
    this.secrets.push({ ...secret, metadata: { ...secret.metadata, namespace } });
    return atob(secret.data?.["tls.crt"] ?? "").trim();
  }

  translate() {
    const { gateways, httpRoutes, secrets } = this;
    const objects = {
      ...clusterOf([...this.ingresses.values()], { secrets }),
      ...gatewayDefaults(),
      gateways,
      httpRoutes,
    };
    const owners = new HostOwners([...ingressClaims(objects), ...gatewayClaims(objects)], this.namespaces);
    const [ingresses, gatewayResult] = [ingressRoutes(objects, Date.now(), owners), gatewayRoutes(objects, owners)];
    const state = mergedState(ingresses, gatewayResult, true);
    return { owners, ingresses, gatewayResult, state, plain: state.listeners[0]?.hosts ?? [] };
  }

  /**
   * Writes the host ownership records to the Namespaces, as the leader does. If `isReleaseDue` is set, unused hosts are
   * released.
   */
  record(isReleaseDue = false): this {
    const { owners } = this.translate();
    const records = owners.records(isReleaseDue ? owners.unusedHosts() : undefined);
    this.namespaces = this.namespaces.map((namespace) => {
      const { name, uid } = namespace.metadata;
      const annotations = { [hostRecordAnnotation]: formatHostRecord(uid, records.get(name) ?? new Map()) };
      return { ...namespace, metadata: { ...namespace.metadata, annotations } };
    });
    return this;
  }

  /** Re-creates a namespace as a restore or an undelete does: with its annotations, but with a new UID. */
  recreate(name: string): this {
    this.namespaces = this.namespaces.map((item) =>
      item.metadata.name === name ? { ...item, metadata: { ...item.metadata, uid: "new" } } : item,
    );
    return this;
  }

  /** Checks that the responses are the same before and after the leader has written the records. */
  expect(responses: Record<string, string>): this {
    for (let round = 0; round < 2; round++) {
      const { plain } = this.translate();
      const found = Object.keys(responses).map((url) => [
        url,
        responseFor(plain, url.replace(/\/.*/, ""), url.replace(/^[^/]*/, "")),
      ]);
      expect(Object.fromEntries(found)).toEqual(responses);
      this.record();
    }
    return this;
  }
}

describe("an older object of another namespace does not change the owner's routes or certificate", () => {
  const tls = (...hosts: string[]) => ({ tls: [{ secretName: "tls", hosts }] });
  const attempts: Record<string, (cluster: Cluster) => void> = {
    "the same path": (testCluster) => testCluster.put("thief", [`${host}/app`]),
    "a longer path": (testCluster) => testCluster.put("thief", [`${host}/app/login`]),
    "a free path": (testCluster) => testCluster.put("thief", [`${host}/free`]),
    "an ACME solver": (testCluster) => testCluster.put("thief", [`${host}/.well-known/acme-challenge/x`]),
    "a canary": (testCluster) => testCluster.put("thief", [`${host}/app`], { annotations: canary }),
    "client certificates": (testCluster) =>
      testCluster.put("thief", [`${host}/x`], { annotations: nginxAnnotations({ "auth-tls-secret": "none" }) }),
    "a server snippet": (testCluster) =>
      testCluster.put("thief", [`${host}/x`], { annotations: nginxAnnotations({ "server-snippet": "deny all;" }) }),
    "app-root": (testCluster) =>
      testCluster.put("thief", [`${host}/x`], { annotations: nginxAnnotations({ "app-root": "/x" }) }),
    "use-regex": (testCluster) =>
      testCluster.put("thief", [`${host}/x.*`], { annotations: nginxAnnotations({ "use-regex": "true" }) }),
    "the owner's alias": (testCluster) =>
      testCluster.put("thief", [`www.${host}/`], { annotations: nginxAnnotations({ "from-to-www-redirect": "true" }) }),
    "a wildcard": (testCluster) => testCluster.put("thief", ["*.example.com/"], { annotations: share("*") }),
    "a rule without a host": (testCluster) => testCluster.put("thief", ["/"]),
    "a default backend": (testCluster) => testCluster.put("thief", [], { defaultBackend: "thief" }),
    "a certificate": (testCluster) => testCluster.put("thief", ["thief.test/"], tls(host)),
    "a wildcard certificate": (testCluster) => testCluster.put("thief", ["thief.test/"], tls("*.example.com")),
    "a certificate without hosts": (testCluster) => testCluster.put("thief", ["thief.test/"], tls()),
    "a Gateway listener": (testCluster) => testCluster.gateway("thief", host).route("thief", "thief", "/app/login"),
    "an HTTPRoute": (testCluster) => testCluster.gateway("infra").route("thief", "infra", "/app/login", host),
    "an HTTPRoute without a host": (testCluster) => testCluster.gateway("infra").route("thief", "infra", "/"),
  };
  const certificates = new Cluster();
  const ownerCertificate = certificates.certificate("shop", "*.example.com");
  certificates.certificate("thief", "*.example.com");
  test.each(Object.keys(attempts))("%s", (name) => {
    const cluster = new Cluster();
    cluster.secrets.push(...certificates.secrets);
    const annotations = nginxAnnotations({ "from-to-www-redirect": "true", "ssl-redirect": "false" });
    cluster.put("shop", [`${host}/app`], { annotations, ...tls("*.example.com") }).record();
    const ownerRoutesAndCertificate = () => {
      const { state } = cluster.translate();
      const tables = state.listeners.map(({ hosts }) => hosts.filter((item) => item.name.endsWith(host)));
      const certificateOf = (wanted: string) => state.certificates.find(({ hosts }) => hosts.includes(wanted));
      return [tables, (certificateOf(host) ?? certificateOf("*.example.com"))?.certificate];
    };
    const before = ownerRoutesAndCertificate();
    expect(before[1]).toBe(ownerCertificate);
    attempts[name]?.(cluster);
    expect(ownerRoutesAndCertificate()).toEqual(before);
    cluster.record();
    expect(ownerRoutesAndCertificate()).toEqual(before);
  });
});

test("a rejected host gets an event that names its owner, and the Ingress's other hosts are still served", () => {
  const cluster = new Cluster().put("shop", [`${host}/`], {}, "secret-name").record();
  cluster.put("blog", [`${host}/blog`, "blog.test/"]).expect({ [`${host}/blog`]: "shop", "blog.test/": "blog" });
  expect(cluster.translate().ingresses.findings.map(({ reason, message }) => `${reason}: ${message}`)).toEqual([
    `HostTaken: ${host} belongs to namespace "shop". Use another host, or ask that namespace to add "blog" to the annotation ${shareHostsAnnotation} of its Ingress, Gateway or route`,
  ]);
});

test("the owner of a host can share it with other namespaces and revoke that access", () => {
  const cluster = new Cluster().put("shop", [`${host}/`], { annotations: share("blog, thief") }).record();
  cluster
    .put("blog", [`${host}/blog`])
    .put("thief", [`${host}/`])
    .expect({ [`${host}/blog`]: "blog", [`${host}/`]: "shop" });
  cluster.put("shop", [`${host}/`]).expect({ [`${host}/blog`]: "shop" });
});

test("host-wide annotations affect other namespaces only if they come from the host's owner", () => {
  const responses = { [`${host}/`]: "shop", [`${host}/blog`]: "503" };
  for (const annotations of [
    nginxAnnotations({ "auth-tls-secret": "none" }),
    nginxAnnotations({ "server-snippet": "deny all;" }),
  ]) {
    const cluster = new Cluster().put("shop", [`${host}/`], { annotations: share("*") }).record();
    cluster
      .put("blog", [`${host}/blog`], { annotations: { ...annotations, ...nginxAnnotations({ "app-root": "/blog" }) } })
      .expect(responses);
    cluster.put("blog", [`${host}/blog`]).put("shop", [`${host}/`], { annotations: { ...annotations, ...share("*") } });
    cluster.expect({ ...responses, [`${host}/`]: "503" });
    // Rules without a host have no single owner, so their annotations never affect another namespace.
    new Cluster().put("shop", ["/"]).put("thief", ["/x"], { annotations }).expect({ "any/": "shop", "any/x": "503" });
  }
});

test("a canary in another namespace applies only if the owner shares the host", () => {
  const backends = (cluster: Cluster) => routeFor(cluster.translate().plain, host, "/")?.backends.length;
  const cluster = new Cluster(true)
    .put("shop", [`${host}/`])
    .put("thief", [`${host}/`], { annotations: canary })
    .record();
  expect(backends(cluster)).toBe(1);
  expect(backends(cluster.put("shop", [`${host}/`], { annotations: share("thief") }))).toBe(2);
  expect(backends(new Cluster().put("shop", ["/"]).put("thief", ["/"], { annotations: canary }))).toBe(1);
});

test("an upgrade preserves existing host sharing until the owner sets the sharing annotation", () => {
  const cluster = new Cluster(true).put("shop", [`${host}/app`]).put("blog", [`${host}/blog`]);
  cluster.put("infra", ["*.example.com/status"], { defaultBackend: "infra" });
  const responses = {
    [`${host}/app`]: "shop",
    [`${host}/blog`]: "blog",
    [`${host}/status`]: "infra",
    [`${host}/x`]: "infra",
  };
  cluster.expect(responses);
  cluster
    .put("thief", [`${host}/x`])
    .put("infra", [`${host}/x/y`], {}, "more")
    .expect(responses);
  expect(cluster.translate().ingresses.rejectedUids.size).toBe(2);
  cluster
    .remove("blog")
    .record()
    .put("blog", [`${host}/blog`, "new.example.com/"])
    .expect({ ...responses, "new.example.com/": "blog" });
  cluster
    .put("shop", [`${host}/app`], { annotations: share("") })
    .expect({ [`${host}/blog`]: "404", [`${host}/x`]: "404" });
});

test("a host stays reserved for its owner until it is released", () => {
  const cluster = new Cluster()
    .put("shop", [`${host}/`])
    .record()
    .put("blog", [`${host}/`])
    .expect({ [`${host}/`]: "shop" });
  cluster.remove("shop").expect({ [`${host}/`]: "404" });
  expect(cluster.translate().ingresses.findings[0]?.message).toContain("released within 2 minutes");
  cluster
    .put("shop", [`${host}/`])
    .record(true)
    .expect({ [`${host}/`]: "shop" });
  cluster
    .remove("shop")
    .record(true)
    .expect({ [`${host}/`]: "blog" });
  cluster.put("shop", [`${host}/`]).expect({ [`${host}/`]: "blog" });
});

test("a shared host stays reserved and keeps serving other namespaces while the owner re-creates its Ingress", () => {
  const cluster = new Cluster().put("shop", [`${host}/`], { annotations: share("blog") }).record();
  cluster
    .put("blog", [`${host}/blog`])
    .put("thief", [`${host}/`])
    .record();
  cluster.remove("shop").expect({ [`${host}/`]: "404", [`${host}/blog`]: "blog" });
  cluster
    .put("shop", [`${host}/`], { annotations: share("blog") })
    .expect({ [`${host}/`]: "shop", [`${host}/blog`]: "blog" });
  expect(cluster.translate().owners.ownerOf(host)).toBe("shop");
  cluster
    .remove("shop")
    .record()
    .recreate("shop")
    .record()
    .put("shop", [`${host}/`]);
  cluster.expect({ [`${host}/`]: "404", [`${host}/blog`]: "blog" });
});

test("an ownership record copied to a re-created namespace grants no rights", () => {
  const cluster = new Cluster(true)
    .put("shop", [`${host}/`])
    .put("blog", [`${host}/blog`, "blog.test/"])
    .record();
  cluster.recreate("blog").expect({ [`${host}/blog`]: "shop", "blog.test/": "blog" });
});

test("a wildcard reserves the names that it matches, unless it covers a top-level domain", () => {
  const cluster = new Cluster().put("shop", ["*.example.com/", "*.org/"]).record();
  cluster.put("thief", ["a.example.com/", "a.b.example.com/", "example.org/"]);
  cluster.expect({ "a.example.com/": "shop", "a.b.example.com/": "thief", "example.org/": "thief" });
  cluster.put("shop", ["*.example.com/"], { annotations: share("blog") }).put("blog", ["b.example.com/"]);
  cluster.expect({ "a.example.com/": "shop", "b.example.com/": "blog" });
});

test("the first namespace with a default backend keeps it", () => {
  const cluster = new Cluster().put("shop", [], { defaultBackend: "shop" }).record();
  cluster
    .put("thief", ["thief.test/x"], { defaultBackend: "thief" })
    .expect({ "unknown/": "shop", "thief.test/": "thief" });
});

test.each([undefined, host, "*.example.com"])(
  "a listener for %s serves the routes of all namespaces that it admits",
  (hostname) => {
    const cluster = new Cluster().gateway("infra", hostname).route("shop", "infra", "/", host).record();
    cluster.route("blog", "infra", "/blog", host).put("thief", [`${host}/x`]);
    cluster.expect({ [`${host}/blog`]: "blog", [`${host}/x`]: "shop" });
  },
);

test("a rejected listener and a rejected route report the owner in their status", () => {
  const cluster = new Cluster().put("shop", [`${host}/`]).record();
  const { gateways, routes } = cluster
    .gateway("thief", host)
    .gateway("infra")
    .route("blog", "infra", "/", host)
    .translate().gatewayResult;
  const rejection = { type: "Accepted", status: "False", message: expect.stringContaining('namespace "shop"') };
  expect(gateways[0]?.listeners[0]?.conditions[0]).toMatchObject(rejection);
  expect(routes[0]?.parents[0]?.conditions[0]).toMatchObject(rejection);
});

test("the route limit drops a namespace's largest Ingresses without exposing their protected paths", () => {
  const generate = (count: number, text: (at: number) => string) => Array.from({ length: count }, (_, at) => text(at));
  const cluster = new Cluster().put("shop", [`${host}/`]).put("thief", ["thief.test/"]);
  cluster.put("thief", [...generate(101, (at) => `h${at}.test/`), ...generate(100, (at) => `/p${at}`)], {}, "product");
  cluster.expect({ [`${host}/`]: "shop", "thief.test/": "thief", "h1.test/": "404" });
  const annotations = nginxAnnotations({ "whitelist-source-range": "192.0.2.0/24" });
  cluster.put(
    "thief",
    generate(maxRoutes, (at) => `thief.test/admin${at}`),
    { annotations },
    "product",
  );
  cluster.expect({ [`${host}/`]: "shop", "thief.test/admin1": "404" });
  expect(cluster.translate().ingresses.findings.map(({ reason }) => reason)).toEqual([
    "TooManyRoutes",
    "TooManyRoutes",
  ]);
});

test("a path without a host belongs to the first namespace that uses its first segment", () => {
  const cluster = new Cluster().put("shop", ["/app"]).record();
  cluster
    .put("thief", ["/app", "/app/login", "/own"])
    .put("thief", ["/a.p/cart"], { annotations: nginxAnnotations({ "use-regex": "true" }) }, "regex");
  cluster.expect({ "any/app": "shop", "any/app/login": "shop", "any/app/cart": "shop", "any/own": "thief" });
  cluster.put("blog", ["/"]).record().put("infra", ["/login"]).expect({ "any/login": "blog", "any/app": "shop" });
  cluster.put("blog", ["/"], { annotations: share("infra") }).expect({ "any/login": "infra" });
});

test("a rule without a host does not replace another namespace's default backend", () => {
  const cluster = new Cluster().put("shop", [], { defaultBackend: "shop" }).record();
  cluster.put("thief", ["/", "/own"]).expect({ "any/": "shop", "any/own": "thief" });
});

test("an upgrade preserves existing rules without a host", () => {
  const cluster = new Cluster(true).put("infra", [], { defaultBackend: "infra" }).put("shop", ["/", "/app"]);
  cluster.put("blog", ["/app/blog", "/blog"]).expect({ "any/": "shop", "any/app/blog": "blog", "any/blog": "blog" });
});

test("the events for a rejected HTTP-01 solver and a narrowed wildcard certificate give the next step", () => {
  const messages = (cluster: Cluster) =>
    cluster
      .translate()
      .ingresses.findings.map(({ message }) => message)
      .join("\n");
  const cluster = new Cluster().put("shop", [`${host}/`]).record();
  cluster.put("blog", [`${host}/.well-known/acme-challenge/x`]);
  expect(messages(cluster)).toMatch(/add "blog" to .* create the Certificate in that namespace/);
  const tls = [{ secretName: "tls", hosts: ["*.example.com"] }];
  cluster.put("blog", ["blog.example.com/"], { annotations: { [tlsAnnotation]: "internal" }, tls });
  expect(messages(cluster)).toContain('*.example.com would cover a host of namespace "shop"');
});

describe("path ownership for HTTPRoutes without hostnames", () => {
  const addGatewayWithRoute = (cluster: Cluster, namespace: string, path: string, port?: number) =>
    cluster.gateway(namespace, undefined, port).route(namespace, namespace, path).record();

  test("the first namespace keeps its path, whether it uses an Ingress or an HTTPRoute", () => {
    const cluster = addGatewayWithRoute(new Cluster().put("shop", ["/app"]).record(), "thief", "/app/login");
    cluster.expect({ "ip/app/login": "shop" });
    expect(cluster.translate().gatewayResult.routes[0]?.parents[0]?.conditions[0]).toMatchObject({ status: "False" });
    addGatewayWithRoute(new Cluster(), "shop", "/app").put("thief", ["/app/login"]).expect({ "ip/app/login": "shop" });
  });

  test("Gateways compete for a path only if they use the same port", () => {
    const cluster = addGatewayWithRoute(addGatewayWithRoute(new Cluster(), "shop", "/", 8080), "thief", "/login", 8080);
    addGatewayWithRoute(cluster, "blog", "/").expect({ "ip/login": "blog" });
    const hosts = cluster.translate().state.listeners.find(({ port }) => port === 8080)?.hosts ?? [];
    expect(responseFor(hosts, "ip", "/login")).toBe("shop");
  });

  test("paths are shared between the routes of one Gateway, and between routes that predate an upgrade", () => {
    const expectedResponses = { "ip/": "shop", "ip/blog": "blog" };
    new Cluster()
      .gateway("infra")
      .route("shop", "infra", "/")
      .record()
      .route("blog", "infra", "/blog")
      .expect(expectedResponses);
    new Cluster(true).put("shop", ["/"]).gateway("blog").route("blog", "blog", "/blog").expect(expectedResponses);
  });
});

import { describe, expect, test } from "bun:test";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import {
  formatHostRecord,
  ownedHostsAnnotation,
  shareHostsAnnotation,
} from "../../wherry_api/networking/host_record.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { gatewayRoutes } from "../gateway/gateway_routes.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { mergedState } from "../merged_state.ts";
import {
  certificateSecret,
  clusterOf,
  gatewayDefaults,
  ingressOf,
  nginxAnnotations,
  responseFor,
  routeFor,
  stored,
  type TestIngressOptions,
} from "../objects.test_support.ts";
import { gatewayClaims, ingressClaims } from "./host_claims.ts";
import { HostOwners } from "./host_owners.ts";
import { maxRoutes } from "./namespace_limits.ts";

const host = "shop.example.com";
const shareWith = (value: string) => ({ [shareHostsAnnotation]: value });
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
    if (!isUpgrade) this.recordOwners();
  }

  /**
   * Builds an object's metadata. Objects in the namespace "thief" are backdated, so that they are always the oldest.
   */
  #metadata(namespace: string) {
    return { namespace, ...(namespace === "thief" && { creationTimestamp: "2000-01-01T00:00:00Z" }) };
  }

  putIngress(namespace: string, paths: readonly string[], options: TestIngressOptions = {}, name = "web"): this {
    const rules = paths.map((text) => ({
      host: text.replace(/\/.*/, ""),
      path: text.replace(/^[^/]*/, ""),
      to: namespace,
    }));
    const ingress = ingressOf(name, { ...options, paths: rules });
    const metadata = { ...ingress.metadata, ...this.#metadata(namespace) };
    this.ingresses.set(`${namespace}/${name}`, { ...ingress, metadata });
    return this;
  }

  removeIngress(namespace: string): this {
    this.ingresses.delete(`${namespace}/web`);
    return this;
  }

  addGateway(namespace: string, hostname?: string, port = 80): this {
    const listener = { name: "http", port, protocol: "HTTP", allowedRoutes: { namespaces: { from: "All" } } };
    const spec = { gatewayClassName: "wherry", listeners: [{ ...listener, ...(hostname && { hostname }) }] };
    this.gateways.push(stored<Gateway>({ metadata: { name: "gateway", ...this.#metadata(namespace) }, spec }));
    return this;
  }

  addHttpRoute(namespace: string, gatewayNamespace: string, value: string, hostname?: string, port?: number): this {
    const rules = [
      { matches: [{ path: { type: "PathPrefix", value } }], backendRefs: [{ name: namespace, port: 80 }] },
    ];
    const parentRefs = [{ namespace: gatewayNamespace, name: "gateway", ...(port && { port }) }];
    const spec = { parentRefs, rules, ...(hostname && { hostnames: [hostname] }) };
    this.httpRoutes.push(stored<HTTPRoute>({ metadata: { name: "route", ...this.#metadata(namespace) }, spec }));
    return this;
  }

  /** Creates a Secret named "tls" with a new certificate, and returns the certificate's PEM. */
  addCertificate(namespace: string, hostname: string): string {
    const secret = certificateSecret("tls", hostname);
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
    const ingresses = ingressRoutes(objects, Date.now(), owners);
    const gatewayResult = gatewayRoutes(objects, owners);
    const state = mergedState(ingresses, gatewayResult, /* hasIngresses */ true);
    return { owners, ingresses, gatewayResult, state, httpHosts: state.listeners[0]?.hosts ?? [] };
  }

  /** Writes the host ownership records to the Namespaces, as the leader does. */
  recordOwners(releaseUnusedHosts = false): this {
    const { owners } = this.translate();
    const records = owners.records(releaseUnusedHosts ? owners.unusedHosts() : undefined);
    this.namespaces = this.namespaces.map((namespace) => {
      const { name, uid } = namespace.metadata;
      const annotations = { [ownedHostsAnnotation]: formatHostRecord(uid, records.get(name) ?? new Map()) };
      return { ...namespace, metadata: { ...namespace.metadata, annotations } };
    });
    return this;
  }

  /** Re-creates a namespace as a restore or an undelete does: with its annotations, but with a new UID. */
  recreateNamespace(name: string): this {
    this.namespaces = this.namespaces.map((item) =>
      item.metadata.name === name ? { ...item, metadata: { ...item.metadata, uid: "new" } } : item,
    );
    return this;
  }

  /** Checks that the responses are the same before and after the leader has written the records. */
  expectResponses(responses: Record<string, string>): this {
    for (let round = 0; round < 2; round++) {
      const { httpHosts } = this.translate();
      const found = Object.keys(responses).map((url) => [
        url,
        responseFor(httpHosts, url.replace(/\/.*/, ""), url.replace(/^[^/]*/, "")),
      ]);
      expect(Object.fromEntries(found)).toEqual(responses);
      this.recordOwners();
    }
    return this;
  }
}

describe("another namespace cannot change the routes or certificate of an owned host, even with an older object", () => {
  const tls = (...hosts: string[]) => ({ tls: [{ secretName: "tls", hosts }] });
  const takeoverAttempts: Record<string, (cluster: Cluster) => void> = {
    "the same path": (testCluster) => testCluster.putIngress("thief", [`${host}/app`]),
    "a longer path": (testCluster) => testCluster.putIngress("thief", [`${host}/app/login`]),
    "a free path": (testCluster) => testCluster.putIngress("thief", [`${host}/free`]),
    "an ACME solver": (testCluster) => testCluster.putIngress("thief", [`${host}/.well-known/acme-challenge/x`]),
    "a canary": (testCluster) => testCluster.putIngress("thief", [`${host}/app`], { annotations: canary }),
    "client certificates": (testCluster) =>
      testCluster.putIngress("thief", [`${host}/x`], { annotations: nginxAnnotations({ "auth-tls-secret": "none" }) }),
    "a server snippet": (testCluster) =>
      testCluster.putIngress("thief", [`${host}/x`], {
        annotations: nginxAnnotations({ "server-snippet": "deny all;" }),
      }),
    "app-root": (testCluster) =>
      testCluster.putIngress("thief", [`${host}/x`], { annotations: nginxAnnotations({ "app-root": "/x" }) }),
    "use-regex": (testCluster) =>
      testCluster.putIngress("thief", [`${host}/x.*`], { annotations: nginxAnnotations({ "use-regex": "true" }) }),
    "the owner's alias": (testCluster) =>
      testCluster.putIngress("thief", [`www.${host}/`], {
        annotations: nginxAnnotations({ "from-to-www-redirect": "true" }),
      }),
    "a wildcard": (testCluster) => testCluster.putIngress("thief", ["*.example.com/"], { annotations: shareWith("*") }),
    "a rule without a host": (testCluster) => testCluster.putIngress("thief", ["/"]),
    "a default backend": (testCluster) => testCluster.putIngress("thief", [], { defaultBackend: "thief" }),
    "a certificate": (testCluster) => testCluster.putIngress("thief", ["thief.test/"], tls(host)),
    "a wildcard certificate": (testCluster) => testCluster.putIngress("thief", ["thief.test/"], tls("*.example.com")),
    "a certificate without hosts": (testCluster) => testCluster.putIngress("thief", ["thief.test/"], tls()),
    "a Gateway listener": (testCluster) =>
      testCluster.addGateway("thief", host).addHttpRoute("thief", "thief", "/app/login"),
    "an HTTPRoute": (testCluster) => testCluster.addGateway("infra").addHttpRoute("thief", "infra", "/app/login", host),
    "an HTTPRoute without a host": (testCluster) => testCluster.addGateway("infra").addHttpRoute("thief", "infra", "/"),
  };
  const certificateCluster = new Cluster();
  const ownerCertificate = certificateCluster.addCertificate("shop", "*.example.com");
  certificateCluster.addCertificate("thief", "*.example.com");
  test.each(Object.keys(takeoverAttempts))("%s", (name) => {
    const cluster = new Cluster();
    cluster.secrets.push(...certificateCluster.secrets);
    const annotations = nginxAnnotations({ "from-to-www-redirect": "true", "ssl-redirect": "false" });
    cluster.putIngress("shop", [`${host}/app`], { annotations, ...tls("*.example.com") }).recordOwners();
    const ownerRoutesAndCertificate = () => {
      const { state } = cluster.translate();
      const tables = state.listeners.map(({ hosts }) => hosts.filter((item) => item.name.endsWith(host)));
      const certificateOf = (wanted: string) => state.certificates.find(({ hosts }) => hosts.includes(wanted));
      return [tables, (certificateOf(host) ?? certificateOf("*.example.com"))?.certificate];
    };
    const before = ownerRoutesAndCertificate();
    expect(before[1]).toBe(ownerCertificate);
    takeoverAttempts[name]?.(cluster);
    expect(ownerRoutesAndCertificate()).toEqual(before);
    cluster.recordOwners();
    expect(ownerRoutesAndCertificate()).toEqual(before);
  });
});

test("a rejected host gets an event that names its owner, and the Ingress's other hosts are still served", () => {
  const cluster = new Cluster().putIngress("shop", [`${host}/`], {}, "secret-name").recordOwners();
  cluster
    .putIngress("blog", [`${host}/blog`, "blog.test/"])
    .expectResponses({ [`${host}/blog`]: "shop", "blog.test/": "blog" });
  expect(cluster.translate().ingresses.findings.map(({ reason, message }) => `${reason}: ${message}`)).toEqual([
    `HostTaken: ${host} belongs to namespace "shop". Use another host, or ask that namespace to add "blog" to the annotation ${shareHostsAnnotation} of its Ingress, Gateway or route`,
  ]);
});

test("the owner of a host can share it with other namespaces and revoke that access", () => {
  const cluster = new Cluster()
    .putIngress("shop", [`${host}/`], { annotations: shareWith("blog, thief") })
    .recordOwners();
  cluster
    .putIngress("blog", [`${host}/blog`])
    .putIngress("thief", [`${host}/`])
    .expectResponses({ [`${host}/blog`]: "blog", [`${host}/`]: "shop" });
  cluster.putIngress("shop", [`${host}/`]).expectResponses({ [`${host}/blog`]: "shop" });
});

test("host-wide annotations affect other namespaces only if they come from the host's owner", () => {
  const responses = { [`${host}/`]: "shop", [`${host}/blog`]: "503" };
  for (const annotations of [
    nginxAnnotations({ "auth-tls-secret": "none" }),
    nginxAnnotations({ "server-snippet": "deny all;" }),
  ]) {
    const cluster = new Cluster().putIngress("shop", [`${host}/`], { annotations: shareWith("*") }).recordOwners();
    cluster
      .putIngress("blog", [`${host}/blog`], {
        annotations: { ...annotations, ...nginxAnnotations({ "app-root": "/blog" }) },
      })
      .expectResponses(responses);
    cluster
      .putIngress("blog", [`${host}/blog`])
      .putIngress("shop", [`${host}/`], { annotations: { ...annotations, ...shareWith("*") } });
    cluster.expectResponses({ ...responses, [`${host}/`]: "503" });
    // Rules without a host have no single owner, so their annotations never affect another namespace.
    new Cluster()
      .putIngress("shop", ["/"])
      .putIngress("thief", ["/x"], { annotations })
      .expectResponses({ "any/": "shop", "any/x": "503" });
  }
});

test("a canary in another namespace applies only if the owner shares the host", () => {
  const backendCount = (cluster: Cluster) => routeFor(cluster.translate().httpHosts, host, "/")?.backends.length;
  const cluster = new Cluster(/* isUpgrade */ true)
    .putIngress("shop", [`${host}/`])
    .putIngress("thief", [`${host}/`], { annotations: canary })
    .recordOwners();
  expect(backendCount(cluster)).toBe(1);
  expect(backendCount(cluster.putIngress("shop", [`${host}/`], { annotations: shareWith("thief") }))).toBe(2);
  expect(
    backendCount(new Cluster().putIngress("shop", ["/"]).putIngress("thief", ["/"], { annotations: canary })),
  ).toBe(1);
});

test("an upgrade preserves existing host sharing until the owner sets the sharing annotation", () => {
  const cluster = new Cluster(/* isUpgrade */ true)
    .putIngress("shop", [`${host}/app`])
    .putIngress("blog", [`${host}/blog`]);
  cluster.putIngress("infra", ["*.example.com/status"], { defaultBackend: "infra" });
  const responses = {
    [`${host}/app`]: "shop",
    [`${host}/blog`]: "blog",
    [`${host}/status`]: "infra",
    [`${host}/x`]: "infra",
  };
  cluster.expectResponses(responses);
  cluster
    .putIngress("thief", [`${host}/x`])
    .putIngress("infra", [`${host}/x/y`], {}, "more")
    .expectResponses(responses);
  expect(cluster.translate().ingresses.rejectedUids.size).toBe(2);
  cluster
    .removeIngress("blog")
    .recordOwners()
    .putIngress("blog", [`${host}/blog`, "new.example.com/"])
    .expectResponses({ ...responses, "new.example.com/": "blog" });
  cluster
    .putIngress("shop", [`${host}/app`], { annotations: shareWith("") })
    .expectResponses({ [`${host}/blog`]: "404", [`${host}/x`]: "404" });
});

test("a host stays reserved for its owner until it is released", () => {
  const cluster = new Cluster()
    .putIngress("shop", [`${host}/`])
    .recordOwners()
    .putIngress("blog", [`${host}/`])
    .expectResponses({ [`${host}/`]: "shop" });
  cluster.removeIngress("shop").expectResponses({ [`${host}/`]: "404" });
  expect(cluster.translate().ingresses.findings[0]?.message).toContain("released within 2 minutes");
  cluster
    .putIngress("shop", [`${host}/`])
    .recordOwners(/* releaseUnusedHosts */ true)
    .expectResponses({ [`${host}/`]: "shop" });
  cluster
    .removeIngress("shop")
    .recordOwners(/* releaseUnusedHosts */ true)
    .expectResponses({ [`${host}/`]: "blog" });
  cluster.putIngress("shop", [`${host}/`]).expectResponses({ [`${host}/`]: "blog" });
});

test("a shared host stays reserved and keeps serving other namespaces while the owner re-creates its Ingress", () => {
  const cluster = new Cluster().putIngress("shop", [`${host}/`], { annotations: shareWith("blog") }).recordOwners();
  cluster
    .putIngress("blog", [`${host}/blog`])
    .putIngress("thief", [`${host}/`])
    .recordOwners();
  cluster.removeIngress("shop").expectResponses({ [`${host}/`]: "404", [`${host}/blog`]: "blog" });
  cluster
    .putIngress("shop", [`${host}/`], { annotations: shareWith("blog") })
    .expectResponses({ [`${host}/`]: "shop", [`${host}/blog`]: "blog" });
  expect(cluster.translate().owners.ownerOf(host)).toBe("shop");
  cluster
    .removeIngress("shop")
    .recordOwners()
    .recreateNamespace("shop")
    .recordOwners()
    .putIngress("shop", [`${host}/`]);
  cluster.expectResponses({ [`${host}/`]: "404", [`${host}/blog`]: "blog" });
});

test("an ownership record copied to a re-created namespace grants no rights", () => {
  const cluster = new Cluster(/* isUpgrade */ true)
    .putIngress("shop", [`${host}/`])
    .putIngress("blog", [`${host}/blog`, "blog.test/"])
    .recordOwners();
  cluster.recreateNamespace("blog").expectResponses({ [`${host}/blog`]: "shop", "blog.test/": "blog" });
});

test("a wildcard reserves the names that it matches, unless it covers a top-level domain", () => {
  const cluster = new Cluster().putIngress("shop", ["*.example.com/", "*.org/"]).recordOwners();
  cluster.putIngress("thief", ["a.example.com/", "a.b.example.com/", "example.org/"]);
  cluster.expectResponses({ "a.example.com/": "shop", "a.b.example.com/": "thief", "example.org/": "thief" });
  cluster
    .putIngress("shop", ["*.example.com/"], { annotations: shareWith("blog") })
    .putIngress("blog", ["b.example.com/"]);
  cluster.expectResponses({ "a.example.com/": "shop", "b.example.com/": "blog" });
});

test("unknown hosts go to the default backend of the namespace that set one first", () => {
  const cluster = new Cluster().putIngress("shop", [], { defaultBackend: "shop" }).recordOwners();
  cluster
    .putIngress("thief", ["thief.test/x"], { defaultBackend: "thief" })
    .expectResponses({ "unknown/": "shop", "thief.test/": "thief" });
});

test.each([undefined, host, "*.example.com"])(
  "a listener for %s serves the routes of all namespaces that it admits",
  (hostname) => {
    const cluster = new Cluster().addGateway("infra", hostname).addHttpRoute("shop", "infra", "/", host).recordOwners();
    cluster.addHttpRoute("blog", "infra", "/blog", host).putIngress("thief", [`${host}/x`]);
    cluster.expectResponses({ [`${host}/blog`]: "blog", [`${host}/x`]: "shop" });
  },
);

test.each([undefined, "*.example.com"])(
  "a Gateway's own route for %s covers the hosts that other namespaces serve on its other listeners, and no others",
  (hostname) => {
    const cluster = new Cluster().putIngress("blog", ["blog.example.com/"]).recordOwners();
    const shared = { protocol: "HTTP", allowedRoutes: { namespaces: { from: "All" } }, ...(hostname && { hostname }) };
    const listeners = [80, 8080].map((port) => ({ ...shared, name: `port-${port}`, port }));
    const metadata = { namespace: "infra", name: "gateway" };
    cluster.gateways.push(stored<Gateway>({ metadata, spec: { gatewayClassName: "wherry", listeners } }));
    cluster.addHttpRoute("infra", "infra", "/", undefined, 80).recordOwners();
    cluster.addHttpRoute("shop", "infra", "/", host, 8080).recordOwners();
    cluster.addHttpRoute("thief", "infra", "/login", undefined, 80);
    cluster.expectResponses({ [`${host}/`]: "infra", [`${host}/login`]: "infra", "blog.example.com/": "blog" });
  },
);

test("a rejected listener and a rejected route report the owner in their status", () => {
  const cluster = new Cluster().putIngress("shop", [`${host}/`]).recordOwners();
  const { gateways, routes } = cluster
    .addGateway("thief", host)
    .addGateway("infra")
    .addHttpRoute("blog", "infra", "/", host)
    .translate().gatewayResult;
  const rejection = { type: "Accepted", status: "False", message: expect.stringContaining('namespace "shop"') };
  expect(gateways[0]?.listeners[0]?.conditions[0]).toMatchObject(rejection);
  expect(routes[0]?.parents[0]?.conditions[0]).toMatchObject(rejection);
});

test("the route limit drops the largest Ingresses, and their protected paths do not fall through to other routes", () => {
  const generate = (count: number, text: (at: number) => string) => Array.from({ length: count }, (_, at) => text(at));
  const cluster = new Cluster().putIngress("shop", [`${host}/`]).putIngress("thief", ["thief.test/"]);
  // Each rule without a host is added to every host, so these 201 rules expand to more routes than the limit allows.
  cluster.putIngress(
    "thief",
    [...generate(101, (at) => `h${at}.test/`), ...generate(100, (at) => `/p${at}`)],
    {},
    "product",
  );
  cluster.expectResponses({ [`${host}/`]: "shop", "thief.test/": "thief", "h1.test/": "404" });
  const annotations = nginxAnnotations({ "whitelist-source-range": "192.0.2.0/24" });
  cluster.putIngress(
    "thief",
    generate(maxRoutes, (at) => `thief.test/admin${at}`),
    { annotations },
    "product",
  );
  cluster.expectResponses({ [`${host}/`]: "shop", "thief.test/admin1": "404" });
  expect(cluster.translate().ingresses.findings.map(({ reason }) => reason)).toEqual([
    "TooManyRoutes",
    "TooManyRoutes",
  ]);
});

test("for host-less rules, a top-level path such as /app belongs to the namespace that used it first", () => {
  const cluster = new Cluster().putIngress("shop", ["/app"]).recordOwners();
  cluster
    .putIngress("thief", ["/app", "/app/login", "/own"])
    .putIngress("thief", ["/a.p/cart"], { annotations: nginxAnnotations({ "use-regex": "true" }) }, "regex");
  cluster.expectResponses({ "any/app": "shop", "any/app/login": "shop", "any/app/cart": "shop", "any/own": "thief" });
  cluster
    .putIngress("blog", ["/"])
    .recordOwners()
    .putIngress("infra", ["/login"])
    .expectResponses({ "any/login": "blog", "any/app": "shop" });
  cluster.putIngress("blog", ["/"], { annotations: shareWith("infra") }).expectResponses({ "any/login": "infra" });
});

test("a rule without a host does not replace another namespace's default backend", () => {
  const cluster = new Cluster().putIngress("shop", [], { defaultBackend: "shop" }).recordOwners();
  cluster.putIngress("thief", ["/", "/own"]).expectResponses({ "any/": "shop", "any/own": "thief" });
});

test("an upgrade preserves existing rules without a host", () => {
  const cluster = new Cluster(/* isUpgrade */ true)
    .putIngress("infra", [], { defaultBackend: "infra" })
    .putIngress("shop", ["/", "/app"]);
  cluster
    .putIngress("blog", ["/app/blog", "/blog"])
    .expectResponses({ "any/": "shop", "any/app/blog": "blog", "any/blog": "blog" });
});

test("events say what to do if an HTTP-01 solver or a wildcard certificate conflicts with another namespace's host", () => {
  const messages = (cluster: Cluster) =>
    cluster
      .translate()
      .ingresses.findings.map(({ message }) => message)
      .join("\n");
  const cluster = new Cluster().putIngress("shop", [`${host}/`]).recordOwners();
  cluster.putIngress("blog", [`${host}/.well-known/acme-challenge/x`]);
  expect(messages(cluster)).toMatch(/add "blog" to .* create the Certificate in that namespace/);
  const tls = [{ secretName: "tls", hosts: ["*.example.com"] }];
  cluster.putIngress("blog", ["blog.example.com/"], { annotations: { [tlsAnnotation]: "internal" }, tls });
  expect(messages(cluster)).toContain('*.example.com would cover a host of namespace "shop"');
});

describe("path ownership for HTTPRoutes without hostnames", () => {
  const addGatewayWithRoute = (cluster: Cluster, namespace: string, path: string, port?: number) =>
    cluster.addGateway(namespace, undefined, port).addHttpRoute(namespace, namespace, path).recordOwners();

  test("the first namespace keeps its path, whether it uses an Ingress or an HTTPRoute", () => {
    const cluster = addGatewayWithRoute(
      new Cluster().putIngress("shop", ["/app"]).recordOwners(),
      "thief",
      "/app/login",
    );
    cluster.expectResponses({ "ip/app/login": "shop" });
    expect(cluster.translate().gatewayResult.routes[0]?.parents[0]?.conditions[0]).toMatchObject({ status: "False" });
    addGatewayWithRoute(new Cluster(), "shop", "/app")
      .putIngress("thief", ["/app/login"])
      .expectResponses({ "ip/app/login": "shop" });
  });

  test("Gateways compete for a path only if they use the same port", () => {
    const cluster = addGatewayWithRoute(addGatewayWithRoute(new Cluster(), "shop", "/", 8080), "thief", "/login", 8080);
    addGatewayWithRoute(cluster, "blog", "/").expectResponses({ "ip/login": "blog" });
    const hosts = cluster.translate().state.listeners.find(({ port }) => port === 8080)?.hosts ?? [];
    expect(responseFor(hosts, "ip", "/login")).toBe("shop");
  });

  test("paths are shared between the routes of one Gateway, and between routes that predate an upgrade", () => {
    const expectedResponses = { "ip/": "shop", "ip/blog": "blog" };
    new Cluster()
      .addGateway("infra")
      .addHttpRoute("shop", "infra", "/")
      .recordOwners()
      .addHttpRoute("blog", "infra", "/blog")
      .expectResponses(expectedResponses);
    new Cluster(/* isUpgrade */ true)
      .putIngress("shop", ["/"])
      .addGateway("blog")
      .addHttpRoute("blog", "blog", "/blog")
      .expectResponses(expectedResponses);
  });
});

test("a wildcard's certificate may cover a host that it has shared, but not one that was there first", () => {
  const cluster = new Cluster();
  const putWildcard = (namespace: string, wildcard: string) =>
    cluster.putIngress(namespace, [`${wildcard}/`], { annotations: shareWith("*") }).recordOwners();
  putWildcard("shop", "*.shop.test");
  cluster.putIngress("blog", ["a.shop.test/", "a.blog.test/"]).recordOwners();
  putWildcard("thief", "*.blog.test");
  cluster.recordOwners();
  const claims = ingressClaims({ ingresses: [...cluster.ingresses.values()], classes: [] });
  const owners = new HostOwners(claims, cluster.namespaces);
  expect(owners.hosts().sort()).toEqual(["*.blog.test", "*.shop.test", "a.blog.test", "a.shop.test"]);
  expect(owners.coversUnsharedHost("shop", "*.shop.test")).toBe(false);
  expect(owners.coversUnsharedHost("thief", "*.blog.test")).toBe(true);
});

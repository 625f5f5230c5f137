import { describe, expect, test } from "bun:test";
import type { Service } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import { stored } from "./objects.test_support.ts";
import { findBackendForHost, findServicePort, type ServiceObjects } from "./service_backends.ts";

type Spec = NonNullable<Service["spec"]>;

const externalNameSpec = (externalName: string, ports?: Spec["ports"]): Spec => ({
  type: "ExternalName",
  externalName,
  ...(ports === undefined ? {} : { ports }),
});

/** A cluster with the Services "blog/web" and "blog/db" (headless), plus `extraServices`. */
function cluster(extraServices: Record<string, Spec> = {}, clusterDomain?: string): ServiceObjects {
  const specs: Record<string, Spec> = {
    "blog/web": { clusterIP: "10.43.0.7", ports: [{ name: "http", port: 80, targetPort: 8080 }] },
    "blog/db": { clusterIP: "None", ports: [{ name: "http", port: 80, targetPort: 8080 }] },
    ...extraServices,
  };
  const service = (namespace: string, name: string) => {
    const spec = specs[`${namespace}/${name}`];
    return spec && stored<Service>({ metadata: { namespace, name }, spec });
  };
  return {
    clusterDomain,
    service,
    serviceByClusterIp: (address) => (address === "10.43.0.7" ? service("blog", "web") : undefined),
    slices: (namespace, name) => [
      stored<EndpointSlice>({
        metadata: { namespace, name },
        addressType: "IPv4",
        ports: [{ name: "http", port: 8080 }],
        endpoints: [0, 1].map((index) => ({ addresses: [`10.42.0.${index + 5}`], hostname: `${name}-${index}` })),
      }),
    ],
  };
}

function describeDestination(found: ReturnType<typeof findBackendForHost>): string {
  if ("problem" in found) return found.problem;
  const { dnsName, endpoints } = found.target;
  return dnsName
    ? `dns ${dnsName.name}:${dnsName.port}`
    : endpoints.map((endpoint) => `${endpoint.address}:${endpoint.port}`).join();
}

const webPods = "10.42.0.5:8080,10.42.0.6:8080";

describe("an ExternalName backend", () => {
  const resolve = (spec: Spec, port: string | number = 80, extraServices = {}, domain?: string) =>
    describeDestination(findServicePort(cluster({ "shop/far": spec, ...extraServices }, domain), "shop", "far", port));

  test.each([
    ["web.blog.svc.cluster.local", webPods],
    ["web.blog.svc.cluster.local.", webPods],
    ["web.blog.svc", webPods],
    ["web.blog", webPods],
    ["10.43.0.7", webPods],
    ["db.blog.svc.cluster.local", "10.42.0.5:80,10.42.0.6:80"],
    ["db-1.db.blog.svc.cluster.local", "10.42.0.6:80"],
    ["10-42-0-9.blog.pod.cluster.local", "10.42.0.9:80"],
    ["192.0.2.9", "192.0.2.9:80"],
    ["example.com.", "dns example.com:80"],
    ["web.blog.", "dns web.blog:80"],
    ["web.blog.svc.example.com", "dns web.blog.svc.example.com:80"],
  ])("resolves %s to %s", (name, expected) => {
    expect(resolve(externalNameSpec(name))).toBe(expected);
  });

  test("supports a custom cluster domain", () => {
    expect(resolve(externalNameSpec("web.blog.svc.k8s.example"), 80, {}, "k8s.example")).toBe(webPods);
  });

  test("maps a listed port to its targetPort and accepts an unlisted port number, as ingress-nginx does", () => {
    const spec = externalNameSpec("example.com", [{ name: "https", port: 443, targetPort: 8443 }]);
    expect(resolve(spec, "https")).toBe("dns example.com:8443");
    expect(resolve(spec, 443)).toBe("dns example.com:8443");
    expect(resolve(spec, 81)).toBe("dns example.com:81");
    expect(resolve(spec, "other")).toContain("has no TCP port other");
  });

  test("follows a chain and reports a loop", () => {
    const first = externalNameSpec("next.shop.svc.cluster.local");
    expect(resolve(first, 80, { "shop/next": externalNameSpec("web.blog.svc") })).toBe(webPods);
    expect(resolve(first, 80, { "shop/next": externalNameSpec("far.shop.svc") })).toContain(
      "shop/far -> shop/next -> shop/far",
    );
  });

  test("reports a missing Service or port", () => {
    expect(resolve(externalNameSpec("gone.blog.svc.cluster.local"))).toContain(
      'there is no Service "gone" in namespace "blog"',
    );
    expect(resolve(externalNameSpec("web.blog.svc"), 81)).toContain('Service "web" has no TCP port 81');
  });
});

test.each([
  ["localhost", "loopback"],
  ["app.localhost.", "loopback"],
  ["127.0.0.53", "loopback"],
  ["[::1]", "loopback"],
  ["[::ffff:7f00:1]", "loopback"],
  ["127-0-0-1.blog.pod.cluster.local", "loopback"],
  ["0.0.0.0", "unspecified"],
  ["169.254.0.9", "link-local"],
  ["fe80::1", "link-local"],
  ["127.1", "neither"],
  ["0x7f000001", "neither"],
  ["0177.0.0.1", "neither"],
  ["", "neither"],
])("the host %j is rejected", (host, reason) => {
  expect(findBackendForHost(cluster(), host, 80)).toEqual({ problem: expect.stringContaining(reason) });
});

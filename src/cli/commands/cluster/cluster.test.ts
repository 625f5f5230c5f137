import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const resource = (name: string, kind: string, more: object = {}) => ({
  resource: name,
  responseKind: { kind },
  scope: "Namespaced",
  singularResource: kind.toLowerCase(),
  verbs: ["get", "list"],
  ...more,
});
const version = (name: string, ...resources: object[]) => ({ version: name, resources });
const pods = resource("pods", "Pod", { shortNames: ["po"], categories: ["all"], verbs: ["get", "list", "watch"] });
const groups = [
  {
    metadata: { name: "sea.example.com" },
    versions: [
      version("v2", resource("boats", "Boat")),
      version("v1", resource("boats", "Boat"), resource("oars", "Oar")),
    ],
  },
  { metadata: { name: "metrics.k8s.io" }, versions: [{ version: "v1beta1", freshness: "Stale" }] },
];
const core = [{ versions: [version("v1", pods, resource("nodes", "Node", { scope: "Cluster" }))] }];
const healthyDiscovery: Responder = ({ path }) =>
  path === "/api" ? { items: core } : path === "/apis" ? { items: groups.slice(0, 1) } : undefined;

describe("api-resources", () => {
  test("lists each type once in its preferred version, sorted by group and name", async () => {
    const { out } = await wherry(["api-resources"], { respond: healthyDiscovery });
    expect(out.split("\n")).toEqual([
      "NAME    SHORTNAMES   APIVERSION           NAMESPACED   KIND",
      "nodes                v1                   false        Node",
      "pods    po           v1                   true         Pod",
      "boats                sea.example.com/v2   true         Boat",
      "oars                 sea.example.com/v1   true         Oar",
      "",
    ]);
  });

  test("filters, sorts and formats the list as the flags specify", async () => {
    const names = async (...flags: string[]) =>
      (await wherry(["api-resources", "-o", "name", ...flags], { respond: healthyDiscovery })).out
        .trim()
        .split("\n")
        .join(" ");
    expect(await names("--sort-by=kind")).toBe("boats.sea.example.com nodes oars.sea.example.com pods");
    expect(await names("--api-group=sea.example.com")).toBe("boats.sea.example.com oars.sea.example.com");
    expect(await names("--api-group=")).toBe("nodes pods");
    expect(await names("--namespaced=false")).toBe("nodes");
    expect(await names("--verbs=list,watch", "--categories=all")).toBe("pods");
    const wide = await wherry(["api-resources", "-o", "wide", "--no-headers", "--categories=all"], {
      respond: healthyDiscovery,
    });
    expect(wide.out).toMatch(/^pods +po +v1 +true +Pod +get,list,watch +all\n$/);
  });

  test("reports an unavailable aggregated API after listing the other resources", async () => {
    const respond: Responder = ({ path }) => (path === "/apis" ? { items: groups } : { items: core });
    const { code, out, err } = await wherry(["api-resources", "--no-headers"], { respond });
    expect([code, out.split("\n").length]).toEqual([1, 5]);
    expect(err).toContain("metrics.k8s.io/v1beta1: stale GroupVersion discovery");
  });
});

test("api-versions lists all versions of all groups", async () => {
  const { out } = await wherry(["api-versions"], { respond: healthyDiscovery });
  expect(out).toBe("sea.example.com/v1\nsea.example.com/v2\nv1\n");
});

test("cluster-info prints the URLs of the API server and of cluster Services", async () => {
  const service = (name: string, port: object, ingress?: object) => ({
    metadata: { name, namespace: "kube-system" },
    spec: { ports: [port] },
    status: { loadBalancer: ingress === undefined ? {} : { ingress: [ingress] } },
  });
  const items = [
    service("dns", { name: "dns", port: 53 }),
    service("board", { port: 443 }),
    service("web", { port: 80 }, { ip: "192.0.2.7" }),
  ];
  const respond: Responder = ({ path }) => (path.includes("/kube-system/services?") ? { items } : undefined);
  const { out } = await wherry(["cluster-info"], { respond });
  const proxyBase = "https://boat:6443/api/v1/namespaces/kube-system/services";
  expect(out.split("\n").slice(0, 4)).toEqual([
    "Kubernetes control plane is running at https://boat:6443",
    `dns is running at ${proxyBase}/dns:dns/proxy`,
    `board is running at ${proxyBase}/https:board:/proxy`,
    "web is running at http://192.0.2.7:80",
  ]);
});

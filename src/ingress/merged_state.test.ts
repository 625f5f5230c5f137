import { expect, test } from "bun:test";
import type { HttpRoute } from "./http_state.ts";
import { ingressRoutes } from "./ingress_routes.ts";
import { mergedState } from "./merged_state.ts";
import { clusterOf, ingressOf, routeFor } from "./objects.test_support.ts";

test("after HTTPRoutes are merged in, an Ingress rule for the host still wins over a longer host-less rule", () => {
  const host = "shop.example.com";
  const ingresses = [
    ingressOf("own", { paths: [{ host, path: "/api", to: "web" }] }),
    ingressOf("hostless", { paths: [{ path: "/api/admin", to: "web" }] }),
  ];
  const routes = ["/api/v2", "/x"].map(
    (value): HttpRoute => ({ key: value, path: { type: "prefix", value }, backends: [] }),
  );
  const gateways = { listeners: [{ port: 80, tls: false, hosts: [{ name: host, routes }] }], certificates: [] };
  const hosts =
    mergedState(ingressRoutes(clusterOf(ingresses), 0), gateways, /* hasIngresses */ true).listeners[0]?.hosts ?? [];
  const keys = ["/api/admin", "/api/v2", "/x"].map((path) => routeFor(hosts, host, path)?.key);
  expect(keys).toEqual(["ingress/shop/own/0", "/api/v2", "/x"]);
});

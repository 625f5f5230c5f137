import { expect, test } from "bun:test";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { gatewayKind } from "../../kinds/gateway/gateway.ts";
import { gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import { httpRouteKind } from "../../kinds/gateway/http_route.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runIngressController } from "./ingress_controller.ts";

const mergePatch = "application/merge-patch+json";

test("writes Gateway and route statuses without removing other controllers' entries", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    cluster.run(runIngressController);
    const classes = informers.of(gatewayClassKind);
    await clock.runUntil(() => classes.list().length === 1, 1000, "the class");
    const objectRef = { namespace: "default", name: "way-in" };
    const listeners = [{ name: "http", port: 80, protocol: "HTTP" }];
    await client.create(gatewayKind, { metadata: { ...objectRef }, spec: { gatewayClassName: "wherry", listeners } });
    const parentRef = { name: "way-in" };
    const conditions = [
      { type: "Accepted", status: "True", reason: "Accepted", message: "", lastTransitionTime: "2026-01-01T00:00:00Z" },
    ] as const;
    const foreignEntry = { parentRef, controllerName: "other.example/controller", conditions };
    await client.create(httpRouteKind, { metadata: { ...objectRef }, spec: { parentRefs: [parentRef], rules: [] } });
    await client.patch(
      httpRouteKind,
      objectRef,
      mergePatch,
      { status: { parents: [foreignEntry] } },
      { subresource: "status" },
    );

    const getGatewayStatus = async () => (await client.get(gatewayKind, objectRef)).status;
    const getRouteStatus = async () => (await client.get(httpRouteKind, objectRef)).status;
    await clock.advance(2000);
    const summarize = (found: readonly { type: string; status: string }[] = []) =>
      found.map((condition) => `${condition.type} ${condition.status}`);
    const before = await clock.complete(getGatewayStatus(), 100);
    expect(summarize(before?.conditions)).toEqual(["Accepted True", "Programmed False", "ResolvedRefs True"]);
    expect(before?.listeners?.map(({ attachedRoutes }) => attachedRoutes)).toEqual([1]);
    await client.create(nodeKind, {
      metadata: { name: "a" },
      status: {
        addresses: [{ type: "InternalIP", address: "192.0.2.1" }],
        conditions: ["Ready", "IngressReady"].map((type) => ({ type, status: "True" })),
      },
    });
    await clock.advance(2000);
    const after = await clock.complete(getGatewayStatus(), 100);
    expect(summarize(after?.conditions)).toEqual(["Accepted True", "Programmed True", "ResolvedRefs True"]);
    expect(after?.addresses).toEqual([{ type: "IPAddress", value: "192.0.2.1" }]);
    const parents = (await clock.complete(getRouteStatus(), 100))?.parents ?? [];
    expect(parents.map(({ controllerName }) => controllerName)).toEqual([
      "other.example/controller",
      "wherry.io/gateway-controller",
    ]);

    await client.delete(gatewayKind, objectRef);
    await clock.advance(2000);
    expect((await clock.complete(getRouteStatus(), 100))?.parents).toHaveLength(1);
  }));

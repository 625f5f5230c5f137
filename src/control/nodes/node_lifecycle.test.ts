import { expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { isPodReady } from "../pod_state.ts";
import { runNodeLifecycleController } from "./node_lifecycle.ts";

/**
 * Disconnects a server (a control plane node), and measures the seconds until its pods are marked not ready.
 * `isUnresponsive` means that the whole host is down, not just the server process.
 */
const simulateServerLoss = (isUnresponsive: boolean) =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    let reachable = true;
    const probedAddresses: string[] = [];
    const isHostUnresponsive = async (address: string) => {
      probedAddresses.push(address);
      return isUnresponsive;
    };
    cluster.run((context, signal) =>
      runNodeLifecycleController({ ...context, isServerReachable: () => reachable, isHostUnresponsive }, signal),
    );
    const { client, clock } = cluster;
    const conditions = [{ type: "Ready", status: "True" }];
    const node = await client.create(nodeKind, { metadata: { name: "a" } });
    const addresses = [{ type: "InternalIP", address: "192.0.2.11" }];
    const patchType = "application/merge-patch+json";
    await client.patch(
      nodeKind,
      node.metadata,
      patchType,
      { status: { conditions, addresses } },
      { subresource: "status" },
    );
    const container = { name: "c", image: "nginx:1" };
    const pod = await client.create(podKind, {
      metadata: { namespace: "default", name: "web" },
      spec: { nodeName: "a", containers: [container] },
    });
    await client.patch(podKind, pod.metadata, patchType, { status: { conditions } }, { subresource: "status" });
    await clock.advance(20_000);
    expect(isPodReady(await client.get(podKind, pod.metadata))).toBe(true);
    expect(probedAddresses).toEqual([]);
    reachable = false;
    let seconds = 0;
    for (; isPodReady(await client.get(podKind, pod.metadata)) && seconds < 60; seconds++) await clock.advance(1000);
    expect(new Set(probedAddresses)).toEqual(new Set(["192.0.2.11"]));
    return seconds;
  });

test("a lost server's pods become unready after a grace period, or immediately if its host is unresponsive", async () => {
  expect((await simulateServerLoss(/* isUnresponsive */ true)).value).toBeLessThanOrEqual(2);
  const { value } = await simulateServerLoss(/* isUnresponsive */ false);
  expect(value).toBeGreaterThanOrEqual(6);
  expect(value).toBeLessThanOrEqual(9);
});

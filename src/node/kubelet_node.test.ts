import { afterEach, describe, expect, test } from "bun:test";
import { nodeKind } from "../kinds/core/node.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { scriptedContainer, TestNode, web } from "./kubelet.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

async function startNode(seed = 1): Promise<TestNode> {
  node = new TestNode(seed);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  return node;
}

const kubeletReady = () => node.kubelet?.ready ?? Promise.reject(new Error("no kubelet was started"));

describe("the node", () => {
  test("logs only one status update warning per API outage", async () => {
    await startNode();
    const warningCount = () =>
      node.warnings.filter((text) => text.startsWith("cannot update the node's status")).length;
    for (const outageCount of [1, 2]) {
      node.api.intercept = () => {
        throw new StatusError(503, "ServiceUnavailable", "There has been no leader for 6 s");
      };
      await node.clock.advance(120_000);
      expect(warningCount()).toBe(outageCount);
      node.api.intercept = undefined;
      await node.clock.advance(60_000);
    }
  });

  test("lists its pods only once, because the kubelet and the proxy share an informer", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    expect(node.api.calls.filter((call) => call.startsWith("list pods"))).toHaveLength(1);
  });

  test("registers itself and renews its Lease, with few other API writes", async () => {
    await startNode();
    expect(node.nodeObject()).toMatchObject({
      metadata: { name: "boat", labels: { "kubernetes.io/hostname": "boat", "kubernetes.io/arch": "amd64" } },
      spec: { podCIDR: "10.42.0.0/24" },
      status: {
        capacity: { cpu: "4", memory: "8Gi", pods: "110" },
        nodeInfo: { kubeletVersion: "v1.35.0+wherry.0.1.0", containerRuntimeVersion: "docker://0.0.0" },
      },
    });
    await node.clock.advance(5000);
    const callCountBefore = node.api.calls.length;
    await node.clock.advance(600_000);
    const writes = node.api.calls.slice(callCountBefore).filter((call) => !/^(get|list) /.test(call));
    const leaseWrites = writes.filter((call) => call.includes("leases"));
    expect(leaseWrites.length).toBeGreaterThanOrEqual(59);
    expect(leaseWrites.length).toBeLessThanOrEqual(61);
    expect(writes.length - leaseWrites.length).toBeLessThanOrEqual(3);
  });

  test("is Ready in its first status, and stays Ready across a kubelet restart", async () => {
    const readySince = () =>
      node.nodeObject()?.status.conditions?.find(({ type, status }) => type === "Ready" && status === "True")
        ?.lastTransitionTime;
    await startNode();
    const readySinceBeforeRestart = readySince();
    expect(readySinceBeforeRestart).toBeDefined();
    expect(node.api.calls.filter((call) => !/^(get|list|watch) /.test(call) && call.includes("nodes"))).toHaveLength(1);
    await node.stop();
    node.start();
    await node.clock.complete(kubeletReady(), 5000);
    await node.clock.advance(20_000);
    expect(readySince()).toBe(readySinceBeforeRestart);
  });

  test("resolves the `kubelet.ready` promise when the not-ready taint is removed, or after a short timeout", async () => {
    await startNode();
    const taints = [{ key: "node.kubernetes.io/not-ready", effect: "NoSchedule" }];
    for (const isTaintRemoved of [true, false]) {
      await node.stop();
      const patch = (spec: unknown) =>
        node.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", { spec });
      await node.clock.complete(patch({ taints }), 1000);
      node.start();
      const startMs = node.clock.monotonicMs();
      let isReady = false;
      kubeletReady().then(() => {
        isReady = true;
      });
      await node.clock.advance(1500);
      expect(isReady).toBe(false);
      if (isTaintRemoved) await node.clock.complete(patch({ taints: null }), 1000);
      await node.until(() => isReady, "a node that is ready for pods", 5000);
      expect(node.clock.monotonicMs() - startMs).toBeLessThan(isTaintRemoved ? 1700 : 3500);
    }
  });

  test("runs an ephemeral container once, without affecting the pod's lifecycle", async () => {
    await startNode();
    const uid = await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    const state = () => node.pod("web")?.status.ephemeralContainerStatuses?.[0]?.state;
    const debug = { ...scriptedContainer("sleep", "5000", "exit", "3"), name: "debug" };
    await node.addEphemeralContainer("web", { ...debug, targetContainerName: "web" });
    await node.until(() => state()?.running !== undefined, "the ephemeral container");
    expect(node.docker.containers.get(node.runningContainerId("debug"))?.config.pidNamespaceOf).toBe(
      node.runningContainerId("web"),
    );
    const debugId = node.runningContainerId("debug");
    await node.until(() => state()?.terminated?.exitCode === 3, "its exit");
    // A restarted kubelet does not rerun the ephemeral container, even if it was removed from Docker.
    node.docker.forceRemove(debugId);
    await node.stop();
    node.start();
    await node.clock.advance(60_000);
    expect(node.containers()).toEqual(["web/0 running"]);
    expect(state()?.terminated?.exitCode).toBe(3);
    expect([node.pod("web")?.metadata.uid, node.isReady("web")]).toEqual([uid, true]);
    await node.addEphemeralContainer("web", { ...debug, name: "lost", targetContainerName: "nobody" });
    const waiting = () => node.pod("web")?.status.ephemeralContainerStatuses?.[1]?.state?.waiting;
    await node.until(() => waiting()?.reason === "CreateContainerConfigError", "the reason");
    expect(waiting()?.message).toBe("unable to find target container nobody");
  });

  test("serves the logs of a container's current and previous instances", async () => {
    await startNode();
    const uid = await node.createPod("web", {
      containers: [scriptedContainer("print", "hello", "sleep", "5000", "exit", "1")],
    });
    const requestHandler = node.kubelet?.requestHandler;
    if (!requestHandler) throw new Error("no kubelet");
    const request = (overrides: object) => ({
      pod: { namespace: "default", name: "web", uid },
      container: "main",
      follow: false,
      previous: false,
      timestamps: false,
      ...overrides,
    });
    const read = async (overrides: object) => {
      let text = "";
      const logStream = requestHandler.logs(request(overrides), new AbortController().signal);
      for await (const bytes of await node.clock.complete(logStream, 1000)) text += new TextDecoder().decode(bytes);
      return text;
    };
    await node.until(() => node.isReady("web"), "a ready pod");
    expect(await read({})).toBe("hello\n");
    expect(await read({ limitBytes: 3 })).toBe("hel");
    await expect(read({ previous: true })).rejects.toThrow(
      'previous terminated container "main" in pod "web" not found',
    );
    await expect(read({ container: "none" })).rejects.toThrow("container none is not valid for pod web");
    await expect(read({ pod: { namespace: "default", name: "gone", uid: "gone" } })).rejects.toMatchObject({
      code: 404,
    });
    await node.until(() => node.containers().includes("main/1 running"), "a second instance");
    await node.clock.advance(100);
    expect(await read({ previous: true })).toBe("hello\n");
  });
});

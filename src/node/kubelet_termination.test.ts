import { afterEach, describe, expect, test } from "bun:test";
import type { PodSpec } from "../kinds/core/pod/spec.ts";
import { podKind } from "../kinds/core/pod.ts";
import { mutableCopy } from "../kinds/kind.ts";
import { composeProjectLabel } from "../wherry_api/deploy/compose_label.ts";
import { scriptedContainer, TestNode, web } from "./kubelet.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

async function startNode(seed = 1): Promise<TestNode> {
  node = new TestNode(seed);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  return node;
}

describe("pod termination", () => {
  const deletePod = (name: string, options = {}) =>
    node.clock.complete(node.client.delete(podKind, { namespace: "default", name }, options), 1000);

  test("waits for the Service proxy to drain the pod's IP before stopping containers", async () => {
    await startNode();
    const drained = Promise.withResolvers<void>();
    const addresses: string[] = [];
    node.endpointGate = {
      waitUntilDrained: (address) => {
        addresses.push(address);
        return drained.promise;
      },
    };
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await deletePod("web");
    await node.clock.advance(2000);
    expect(addresses).toEqual(["10.42.0.2"]);
    expect(node.containers()).toEqual(["web/0 running"]);
    drained.resolve();
    await node.until(() => node.pod("web") === undefined, "the pod's deletion");
    await node.clock.advance(1000);
    expect(node.containers()).toEqual([]);
    expect(node.docker.sandboxes.size).toBe(0);
    expect(node.network.addressByPodUid.size).toBe(0);
    expect(await node.files.list("/data/kubelet/pods")).toEqual([]);
    expect(node.events("web")).toContain("Normal Killing: Stopping container web");
  });

  async function deleteServicePod({ isCompose = true, isReplaced = true, hasOtherNodes = true } = {}) {
    await startNode();
    node.endpointGate = {
      ...node.endpointGate,
      peersOfReplaced: () => (isReplaced ? new Set(["10.42.1.9"]) : undefined),
      hasOtherNodes: () => hasOtherNodes,
    };
    await node.createPod("web", { containers: [web] });
    const metadata = { labels: isCompose ? { [composeProjectLabel]: "shop" } : {} };
    const key = { namespace: "default", name: "web" };
    await node.clock.complete(node.client.patch(podKind, key, "application/merge-patch+json", { metadata }), 1000);
    await node.until(() => node.isReady("web"), "a ready pod");
    await deletePod("web");
  }

  test("lets a replaced Compose pod answer a request that another node sends late", async () => {
    await deleteServicePod();
    await node.clock.advance(1500);
    const request = { client: "10.42.1.9", clientPort: 40000, isBusy: true, hasAnswered: false };
    node.network.clientConnections = async () => [request];
    await node.clock.advance(5000);
    expect(node.containers()).toEqual(["web/0 running"]);
    request.isBusy = false;
    await node.until(() => node.pod("web") === undefined, "the pod's deletion", 1500);
  });

  test.each([
    ["on a single node", { hasOtherNodes: false }],
    ["for a service that stops first", { isReplaced: false }],
    ["for a pod from a manifest", { isCompose: false }],
  ])("does not wait for other nodes %s", async (_, options) => {
    await deleteServicePod(options);
    await node.clock.advance(1500);
    expect(node.containers()).not.toContain("web/0 running");
  });

  const absent = { name: "absent", image: "absent:1", imagePullPolicy: "Never" };
  test.each<[string, PodSpec, number | undefined]>([
    ["its only container", { containers: [absent] }, 137],
    ["one of its containers", { containers: [absent, web] }, 137],
    ["its init container", { initContainers: [absent], containers: [web] }, undefined],
  ])("fails a pod that is deleted before %s starts", async (_, spec, exitCode) => {
    await startNode();
    await node.createPod("job", spec);
    await node.clock.advance(5000);
    const pod = mutableCopy(
      await node.clock.complete(node.client.get(podKind, { namespace: "default", name: "job" }), 1000),
    );
    expect(pod.status.phase).toBe("Pending");
    pod.metadata.finalizers = ["batch.kubernetes.io/job-tracking"];
    await node.clock.complete(node.client.update(podKind, pod), 1000);
    await deletePod("job");
    await node.until(() => node.pod("job")?.status.phase === "Failed", "a failed pod");
    expect(node.pod("job")?.status.containerStatuses?.[0]?.state?.terminated?.exitCode).toBe(exitCode);
  });

  test("proceeds even if the proxy never responds", async () => {
    await startNode();
    node.endpointGate = {
      waitUntilDrained: (_, signal) =>
        new Promise((resolve) => signal.addEventListener("abort", () => resolve(), { once: true })),
    };
    await node.createPod("web", { containers: [web], terminationGracePeriodSeconds: 60 });
    await node.until(() => node.isReady("web"), "a ready pod");
    await deletePod("web", { gracePeriodSeconds: 60 });
    await node.until(() => node.pod("web") === undefined, "the pod's deletion", 15_000);
  });

  test("sends SIGKILL after the grace period to a container that ignores SIGTERM", async () => {
    await startNode();
    await node.createPod("stubborn", {
      containers: [scriptedContainer("ignore-sigterm")],
      terminationGracePeriodSeconds: 5,
    });
    await node.until(() => node.isReady("stubborn"), "a ready pod");
    await deletePod("stubborn");
    await node.clock.advance(4500);
    expect(node.pod("stubborn")).toBeDefined();
    await node.until(() => node.pod("stubborn") === undefined, "the pod's deletion", 2000);
  });

  test("is immediate after a forced deletion, even if the pod is already terminating", async () => {
    await startNode();
    for (const name of ["running", "terminating"])
      await node.createPod(name, {
        containers: [scriptedContainer("ignore-sigterm")],
        terminationGracePeriodSeconds: 300,
      });
    await node.until(() => node.isReady("running") && node.isReady("terminating"), "ready pods");
    await deletePod("terminating");
    await node.clock.advance(5000);
    expect(node.containers()).toEqual(["main/0 running", "main/0 running"]);
    for (const name of ["running", "terminating"]) await deletePod(name, { gracePeriodSeconds: 0 });
    await node.until(
      () => node.docker.sandboxes.size === 0 && node.containers().length === 0,
      "no sandboxes or containers",
      4000,
    );
  });

  test("cleans up a pod that was deleted while the kubelet was down", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.stop();
    await deletePod("web", { gracePeriodSeconds: 0 });
    node.start();
    await node.until(() => node.containers().length === 0, "no containers");
    await node.until(() => node.docker.sandboxes.size === 0, "no sandboxes");
  });

  test("shortens the grace period if the container is already stopping because of a failed probe", async () => {
    await startNode();
    const livenessProbe = { exec: { command: ["false"] }, periodSeconds: 1, failureThreshold: 1 };
    await node.createPod("slow", {
      containers: [{ ...scriptedContainer("ignore-sigterm"), livenessProbe }],
      terminationGracePeriodSeconds: 600,
    });
    await node.until(() => node.events("slow").some((event) => event.includes("Killing")), "the failed probe");
    const options = { gracePeriodSeconds: 2 };
    await node.clock.complete(node.client.delete(podKind, { namespace: "default", name: "slow" }, options), 1000);
    await node.until(() => node.pod("slow") === undefined, "the pod's deletion", 20_000);
  });

  test("preserves the stop order of sidecars if the pod is deleted while they are stopping", async () => {
    await startNode();
    const sidecar = (name: string, ...script: string[]) => ({
      name,
      image: "busybox",
      command: ["sim", ...script],
      restartPolicy: "Always",
    });
    await node.createPod("side", {
      restartPolicy: "Never",
      terminationGracePeriodSeconds: 20,
      initContainers: [sidecar("first", "exit-on-sigterm"), sidecar("second", "ignore-sigterm")],
      containers: [web],
    });
    await node.until(() => node.isReady("side"), "a ready pod");
    node.docker.kill(node.runningContainerId("web"), 0);
    await node.until(() => node.containers().includes("web/0 exited"), "the main container's exit");
    await node.clock.advance(2000);
    await deletePod("side");
    await node.clock.advance(5000);
    expect(node.containers()).toEqual(expect.arrayContaining(["first/0 running", "second/0 running"]));
    await deletePod("side", { gracePeriodSeconds: 1 });
    await node.until(() => node.pod("side") === undefined, "the pod's deletion", 6000);
  });

  test("finishes sooner if a second deletion shortens the grace period", async () => {
    await startNode();
    await node.createPod("stubborn", {
      containers: [scriptedContainer("ignore-sigterm")],
      terminationGracePeriodSeconds: 300,
    });
    await node.until(() => node.isReady("stubborn"), "a ready pod");
    await deletePod("stubborn");
    await node.clock.advance(5000);
    expect(node.pod("stubborn")).toBeDefined();
    await deletePod("stubborn", { gracePeriodSeconds: 3 });
    await node.until(() => node.pod("stubborn") === undefined, "the pod's deletion", 5000);
  });

  test("removes containers that were created while Docker could not list containers", async () => {
    await startNode();
    node.docker.setFailureRate("list", 1);
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.containers().includes("web/0 running"), "a running container");
    node.client.delete(podKind, { namespace: "default", name: "web" }).catch(() => undefined);
    await node.clock.advance(2000);
    node.docker.setFailureRate("list", 0);
    await node.clock.advance(60_000);
    expect(node.pod("web")).toBeUndefined();
    expect(node.containers()).toEqual([]);
    expect(node.docker.sandboxes.size).toBe(0);
  });

  test("does not touch the containers of another cluster", async () => {
    await startNode();
    const otherCluster = node.docker.forCluster("stranger");
    const pod = { namespace: "default", name: "other", uid: "other" };
    const sandbox = otherCluster.createPodSandbox({
      pod,
      attempt: 0,
      hostname: "other",
      network: "pod",
      hostPid: false,
      hostIpc: false,
      shareProcessNamespace: false,
      sysctls: {},
      labels: {},
    });
    await node.clock.complete(sandbox, 1000);
    await node.clock.advance(120_000);
    expect(node.docker.sandboxes.size).toBe(1);
  });
});

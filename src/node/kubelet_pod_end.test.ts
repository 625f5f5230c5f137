import { afterEach, describe, expect, test } from "bun:test";
import { podKind } from "../kinds/core/pod.ts";
import { NodeInTest, telling, web } from "./kubelet.test_support.ts";

let node: NodeInTest;
afterEach(() => node.stop());

async function started(seed = 1): Promise<NodeInTest> {
  node = new NodeInTest(seed);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  return node;
}

describe("the end of a pod", () => {
  const remove = (name: string, options = {}) =>
    node.clock.complete(node.client.delete(podKind, { namespace: "default", name }, options), 1000);

  test("begins when the proxy has taken its address out, and then the object goes", async () => {
    await started();
    const withdrawn = Promise.withResolvers<void>();
    const asked: string[] = [];
    node.gate = {
      withdrawn: (address) => {
        asked.push(address);
        return withdrawn.promise;
      },
    };
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await remove("web");
    await node.clock.advance(2000);
    expect(asked).toEqual(["10.42.0.2"]);
    expect(node.containers()).toEqual(["web/0 running"]);
    withdrawn.resolve();
    await node.until(() => node.pod("web") === undefined, "the end");
    await node.clock.advance(1000);
    expect(node.containers()).toEqual([]);
    expect(node.engine.sandboxes.size).toBe(0);
    expect(node.network.attached.size).toBe(0);
    expect(await node.files.list("/data/kubelet/pods")).toEqual([]);
    expect(node.events("web")).toContain("Normal Killing: Stopping container web");
  });

  test("comes even if the proxy never answers", async () => {
    await started();
    node.gate = {
      withdrawn: (_, signal) =>
        new Promise((resolve) => signal.addEventListener("abort", () => resolve(), { once: true })),
    };
    await node.createPod("web", { containers: [web], terminationGracePeriodSeconds: 60 });
    await node.until(() => node.isReady("web"), "a ready pod");
    await remove("web", { gracePeriodSeconds: 60 });
    await node.until(() => node.pod("web") === undefined, "the end", 15_000);
  });

  test("is by SIGKILL after the grace period for a container that does not listen", async () => {
    await started();
    await node.createPod("deaf", { containers: [telling("deaf")], terminationGracePeriodSeconds: 5 });
    await node.until(() => node.isReady("deaf"), "a ready pod");
    await remove("deaf");
    await node.clock.advance(4500);
    expect(node.pod("deaf")).toBeDefined();
    await node.until(() => node.pod("deaf") === undefined, "the end", 2000);
  });

  test("is quick when it is by force, also for a pod that is already being ended", async () => {
    await started();
    for (const name of ["running", "ending"])
      await node.createPod(name, { containers: [telling("deaf")], terminationGracePeriodSeconds: 300 });
    await node.until(() => node.isReady("running") && node.isReady("ending"), "ready pods");
    await remove("ending");
    await node.clock.advance(5000);
    expect(node.containers()).toEqual(["main/0 running", "main/0 running"]);
    for (const name of ["running", "ending"]) await remove(name, { gracePeriodSeconds: 0 });
    await node.until(() => node.engine.sandboxes.size === 0 && node.containers().length === 0, "nothing", 4000);
  });

  test("comes to pods whose object is gone, also while the kubelet was away", async () => {
    await started();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.stop();
    await remove("web", { gracePeriodSeconds: 0 });
    node.start();
    await node.until(() => node.containers().length === 0, "no containers");
    await node.until(() => node.engine.sandboxes.size === 0, "no sandboxes");
  });

  test("comes in its time also to a container that a probe has ended, with much time, just before", async () => {
    await started();
    const livenessProbe = { exec: { command: ["false"] }, periodSeconds: 1, failureThreshold: 1 };
    await node.createPod("slow", {
      containers: [{ ...telling("deaf"), livenessProbe }],
      terminationGracePeriodSeconds: 600,
    });
    await node.until(() => node.events("slow").some((event) => event.includes("Killing")), "the failed probe");
    const options = { gracePeriodSeconds: 2 };
    await node.clock.complete(node.client.delete(podKind, { namespace: "default", name: "slow" }, options), 1000);
    await node.until(() => node.pod("slow") === undefined, "the end of the pod", 20_000);
  });

  test("leaves sidecars their order where it was ending already, unless it gives less time", async () => {
    await started();
    const sidecar = (name: string, ...words: string[]) => ({
      name,
      image: "busybox",
      command: ["sim", ...words],
      restartPolicy: "Always",
    });
    await node.createPod("side", {
      restartPolicy: "Never",
      terminationGracePeriodSeconds: 20,
      initContainers: [sidecar("first", "polite"), sidecar("second", "deaf")],
      containers: [web],
    });
    await node.until(() => node.isReady("side"), "a ready pod");
    node.engine.kill(node.containerOf("web"), 0);
    await node.until(() => node.containers().includes("web/0 exited"), "the end of the main container");
    await node.clock.advance(2000);
    await remove("side");
    await node.clock.advance(5000);
    expect(node.containers()).toEqual(expect.arrayContaining(["first/0 running", "second/0 running"]));
    await remove("side", { gracePeriodSeconds: 1 });
    await node.until(() => node.pod("side") === undefined, "the end", 6000);
  });

  test("comes sooner when a second delete gives less time", async () => {
    await started();
    await node.createPod("deaf", { containers: [telling("deaf")], terminationGracePeriodSeconds: 300 });
    await node.until(() => node.isReady("deaf"), "a ready pod");
    await remove("deaf");
    await node.clock.advance(5000);
    expect(node.pod("deaf")).toBeDefined();
    await remove("deaf", { gracePeriodSeconds: 3 });
    await node.until(() => node.pod("deaf") === undefined, "the end", 5000);
  });

  test("takes along what was made while the engine could not list", async () => {
    await started();
    node.engine.fail("list", 1);
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.containers().includes("web/0 running"), "a running container");
    node.client.delete(podKind, { namespace: "default", name: "web" }).catch(() => undefined);
    await node.clock.advance(2000);
    node.engine.fail("list", 0);
    await node.clock.advance(60_000);
    expect(node.pod("web")).toBeUndefined();
    expect(node.containers()).toEqual([]);
    expect(node.engine.sandboxes.size).toBe(0);
  });

  test("does not touch the containers of others", async () => {
    await started();
    const stranger = node.engine.forCluster("stranger");
    const pod = { namespace: "default", name: "other", uid: "other" };
    const sandbox = stranger.createPodSandbox({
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
    expect(node.engine.sandboxes.size).toBe(1);
  });
});

import { afterEach, describe, expect, test } from "bun:test";
import { nodeKind } from "../kinds/core/node.ts";
import { scriptedContainer, TestNode, web } from "./kubelet.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

async function startNode(seed = 1): Promise<TestNode> {
  node = new TestNode(seed);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  return node;
}

describe("after a failure on the host, the kubelet", () => {
  const containerIdOf = (name: string) =>
    [...node.docker.containers].find(([, { config }]) => config.name === name)?.[0] ?? "";

  test("fails a pod with restartPolicy: Never if its container is removed", async () => {
    await startNode();
    await node.createPod("once", { containers: [scriptedContainer("ignore-sigterm")], restartPolicy: "Never" });
    await node.until(() => node.isReady("once"), "a ready pod");
    node.docker.forceRemove(containerIdOf("main"));
    await node.until(() => node.pod("once")?.status.phase === "Failed", "the failure");
    await node.clock.advance(120_000);
    expect(node.containers()).toEqual([]);
    expect(node.pod("once")?.status.containerStatuses?.[0]).toMatchObject({
      restartCount: 0,
      state: { terminated: { exitCode: 137, reason: "ContainerStatusUnknown" } },
    });
  });

  test("preserves the restart count if a running or exited container is removed", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    node.docker.forceRemove(containerIdOf("web"));
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    await node.createPod("loop", { containers: [scriptedContainer("exit", "3")] });
    const loopStatus = () => node.pod("loop")?.status.containerStatuses?.[0];
    await node.until(
      () => loopStatus()?.restartCount === 1 && loopStatus()?.state?.waiting !== undefined,
      "a back-off",
    );
    for (const [id, { config }] of node.docker.containers) if (config.name === "main") node.docker.forceRemove(id);
    await node.clock.advance(1000);
    expect(loopStatus()).toMatchObject({ restartCount: 1, lastState: { terminated: { exitCode: 3 } } });
    await node.until(() => node.containers().some((line) => line.startsWith("main/2")), "the third instance", 30_000);
  });

  test("preserves the status of pruned containers, and does not rerun those that succeeded", async () => {
    await startNode();
    const job = { name: "job", image: "busybox", command: ["sim", "exit", "0"] };
    await node.createPod("done", { containers: [job], restartPolicy: "Never" });
    await node.createPod("half", { containers: [{ ...job, name: "part" }, web], restartPolicy: "OnFailure" });
    await node.until(() => node.pod("done")?.status.phase === "Succeeded", "the phase Succeeded");
    await node.until(() => node.containers().includes("part/0 exited"), "one container's exit");
    await node.clock.advance(5000);
    for (const name of ["job", "part"]) node.docker.forceRemove(containerIdOf(name));
    await node.clock.advance(60_000);
    expect(node.containers()).toEqual(["web/0 running"]);
    for (const [pod, at] of [
      ["done", 0],
      ["half", 0],
    ] as const)
      expect(node.pod(pod)?.status.containerStatuses?.[at]?.state?.terminated).toMatchObject({ reason: "Completed" });
  });

  test("kills the old containers if their sandbox was removed, so that two instances never run at once", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    node.docker.forceRemove([...node.docker.sandboxes.keys()][0] ?? "");
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    expect(node.containers()).toEqual(["web/0 exited", "web/1 running"]);
  });

  test("replaces a dead sandbox, and assigns a new IP", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    const [sandbox] = node.docker.sandboxes.keys();
    node.docker.killSandbox(sandbox ?? "");
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    await node.until(() => node.isReady("web") && node.pod("web")?.status.podIP === "10.42.0.3", "a ready pod");
    expect(node.events("web").join("\n")).toContain("Normal SandboxChanged: Pod sandbox changed");
    expect(node.containers()).toEqual(["web/0 exited", "web/1 running"]);
  });

  test("restarts every pod after Docker restarts", async () => {
    await startNode();
    for (const name of ["a", "b", "c"]) await node.createPod(name, { containers: [web] });
    await node.until(() => ["a", "b", "c"].every((name) => node.isReady(name)), "ready pods");
    node.docker.restart();
    const restarted = (name: string) => node.pod(name)?.status.containerStatuses?.[0]?.restartCount === 1;
    await node.until(
      () => ["a", "b", "c"].every((name) => restarted(name) && node.isReady(name)),
      "all pods to restart",
      10_000,
    );
  });

  test("attaches the network after failed sandbox starts, and removes the failed sandboxes", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    // Simulate Docker shutting down, during which container starts fail.
    node.docker.setFailureRate("start", 1);
    node.docker.restart();
    const hasSandboxFailed = () =>
      node.events("web").filter((line) => line.includes("FailedCreatePodSandBox")).length > 0;
    await node.until(hasSandboxFailed, "a sandbox that does not start");
    await node.clock.advance(300_000);
    expect(node.docker.sandboxes.size).toBeLessThan(4);
    node.docker.setFailureRate("start", 0);
    await node.until(() => node.containers().includes("web/1 running"), "the restarted container");
    await node.clock.advance(60_000);
    expect(node.isReady("web")).toBe(true);
    const running = [...node.docker.sandboxes.values()].filter(({ state }) => state === "running");
    expect(running.map(({ config }) => config.podAddress)).toEqual([...node.network.addressByPodUid.values()]);
    expect(node.pod("web")?.status.podIP).toBe(running[0]?.config.podAddress?.split("/")[0]);
    expect([...node.docker.sandboxes.values()].filter(({ state }) => state === "created")).toEqual([]);
  });

  test("retries a failing sandbox with exponential back-off", async () => {
    await startNode();
    // Delay each failure, so that the containers are created while the sandbox is still starting.
    node.docker.setFailureRate("start", 1, "StartFailed", 200);
    await node.createPod("web", { containers: [web] });
    await node.clock.advance(300_000);
    const attempts = [...node.docker.sandboxes.values()].map(({ config }) => config.attempt);
    expect(Math.max(...attempts)).toBeWithin(8, 20);
    const failures = node.events("web").filter((line) => line.startsWith("Warning"));
    expect(failures.filter((line) => !line.includes("FailedCreatePodSandBox"))).toEqual([]);
    node.docker.setFailureRate("start", 0);
    await node.until(() => node.isReady("web"), "a ready pod", 40_000);
    expect(node.pod("web")?.status.containerStatuses?.[0]?.restartCount).toBe(0);
  });

  test("reports readiness changes immediately, even while the pod's sync is backing off", async () => {
    await startNode();
    const readinessProbe = { httpGet: { path: "/", port: 80 }, periodSeconds: 1, failureThreshold: 1 };
    node.httpStatusByUrl.set("http://10.42.0.2:80/", 200);
    await node.createPod("web", {
      containers: [{ ...web, readinessProbe }, scriptedContainer("sleep", "5000", "exit", "1")],
    });
    const isReady = () => node.pod("web")?.status.containerStatuses?.find(({ name }) => name === "web")?.ready;
    await node.until(() => isReady() === true, "a ready container");
    node.docker.setFailureRate("remove", 1, "Unavailable");
    // Let the retry delay grow to its maximum.
    await node.clock.advance(300_000);
    for (const [code, ready] of [
      [500, false],
      [200, true],
      [500, false],
    ] as const) {
      node.httpStatusByUrl.set("http://10.42.0.2:80/", code);
      await node.until(() => isReady() === ready, `${ready}`, 3000);
    }
  });

  test("reports the second sandbox's IP if the first sandbox failed while Docker could not list containers", async () => {
    await startNode();
    node.docker.setFailureRate("list", 1);
    node.docker.setFailureRate("start", 1);
    await node.createPod("web", { containers: [web] });
    await node.until(
      () => node.events("web").some((line) => line.includes("FailedCreatePodSandBox")),
      "a failed attempt",
    );
    node.docker.setFailureRate("start", 0);
    await node.until(() => [...node.docker.sandboxes.values()].some(({ state }) => state === "running"), "a sandbox");
    node.docker.setFailureRate("list", 0);
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.clock.advance(60_000);
    expect([...node.network.addressByPodUid.values()]).toEqual([`${node.pod("web")?.status.podIP}/24`]);
  });

  test("reports NotReady with a reason while Docker is unreachable, and recovers afterwards", async () => {
    await startNode();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    node.docker.becomeUnavailable();
    await node.until(() => !node.nodeReady(), "an unready node");
    const condition = node.nodeObject()?.status.conditions?.find(({ type }) => type === "Ready");
    expect(condition?.reason).toBe("KubeletNotReady");
    expect(condition?.message).toContain("container runtime is down");
    await node.createPod("later", { containers: [web] });
    await node.clock.advance(60_000);
    expect(node.isReady("web")).toBe(true);
    node.docker.becomeAvailable();
    await node.until(() => node.nodeReady() && node.isReady("later"), "a ready node and a ready pod");
    expect(node.containers()).toEqual(["web/0 running", "web/0 running"]);
  });

  test("logs a pod network repair once, and sets NetworkProblem while a repair fails", async () => {
    await startNode();
    const warnings = () => node.warnings.filter((text) => text.includes("pod network"));
    for (let round = 0; round < 3; round++) {
      node.network.removedParts = ["bridge wherry0"];
      await node.clock.advance(5000);
    }
    expect(warnings()).toEqual(["restored parts of the pod network that another process removed"]);
    const problemCondition = () => node.nodeObject()?.status.conditions?.find(({ type }) => type === "NetworkProblem");
    expect(problemCondition()).toBeUndefined();
    node.network.restoreError = "Cannot set the routes";
    await node.until(() => problemCondition()?.status === "True", "a condition", 10_000);
    expect(problemCondition()?.message).toBe("Cannot set the routes");
    expect(node.nodeReady()).toBe(true);
    await node.until(() => node.events("boat").includes("Warning NetworkProblem: Cannot set the routes"), "an event");
    await node.clock.advance(60_000);
    expect(warnings()).toHaveLength(2);
    node.network.restoreError = undefined;
    await node.until(() => problemCondition() === undefined, "no condition", 10_000);
    // `endpointGate` stands in for the Service proxy. A problem in the proxy also sets the NetworkProblem condition.
    node.endpointGate = { ...node.endpointGate, problem: () => "Cannot update Service rules" };
    await node.until(
      () => problemCondition()?.message === "Cannot update Service rules",
      "the proxy's problem",
      10_000,
    );
    const fix = () => node.nodeObject()?.metadata.annotations?.["wherry.io/network-fix"];
    node.network.restore = async () => ({ restored: [], problems: ["blocked"], fixCommand: "firewall-cmd --reload" });
    await node.until(() => fix() === "firewall-cmd --reload", "the fix", 10_000);
    node.network.restore = async () => ({ restored: [], problems: [] });
    await node.until(() => fix() === undefined, "no fix", 10_000);
  });

  test("records Node events when readiness changes and when the node is cordoned", async () => {
    await startNode();
    const expected = ["NodeReady", "NodeNotReady", "NodeNotSchedulable", "NodeSchedulable"].map(
      (reason) => `Normal ${reason}: Node boat status is now: ${reason}`,
    );
    const untilEventCount = (count: number) =>
      node.until(() => node.events("boat").length === count, `${count} events`);
    await untilEventCount(1);
    node.docker.becomeUnavailable();
    await untilEventCount(2);
    node.docker.becomeAvailable();
    // The second NodeReady only increments the count of the first event.
    await node.until(() => node.nodeReady(), "a ready node");
    const setUnschedulable = (unschedulable: boolean) =>
      node.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", { spec: { unschedulable } });
    await node.clock.complete(setUnschedulable(true), 1000);
    await untilEventCount(3);
    await node.clock.complete(setUnschedulable(false), 1000);
    await untilEventCount(4);
    expect(node.events("boat")).toEqual(expected);
  });

  test("converges to one ready instance of each pod after random errors, delays and kills", async () => {
    for (let seed = 1; seed <= 12; seed++) {
      await startNode(seed);
      const names = ["a", "b", "c", "d", "e"];
      for (const name of names) await node.createPod(name, { containers: [{ ...web, name }] });
      for (const verb of ["create", "start", "stop", "remove", "list", "image"] as const)
        node.docker.setFailureRate(verb, 0.2, "Unknown", node.random.fraction() * 500);
      for (let step = 0; step < 10; step++) {
        await node.clock.advance(node.random.fraction() * 4000);
        const running = [...node.docker.containers.values()].filter(({ state }) => state === "running");
        const victim = running[Math.floor(node.random.fraction() * running.length)];
        if (victim) node.docker.kill(victim.id);
        const sandboxes = [...node.docker.sandboxes.keys()];
        if (node.random.fraction() < 0.3)
          node.docker.killSandbox(sandboxes[Math.floor(node.random.fraction() * sandboxes.length)] ?? "");
        if (node.random.fraction() < 0.2) {
          await node.stop();
          node.start();
        }
      }
      for (const verb of ["create", "start", "stop", "remove", "list", "image"] as const)
        node.docker.setFailureRate(verb, 0);
      await node.until(() => names.every((name) => node.isReady(name)), `ready pods with seed ${seed}`, 900_000);
      await node.clock.advance(60_000);
      const running = node.containers().filter((line) => line.endsWith("running"));
      expect(running.map((line) => line.split("/")[0])).toEqual(names);
      const addresses = names.map((name) => node.pod(name)?.status.podIP);
      expect(new Set(addresses).size).toBe(names.length);
      if (seed < 12) await node.stop();
    }
  }, 120_000);
});

import { afterEach, describe, expect, test } from "bun:test";
import { nodeKind } from "../kinds/core/node.ts";
import { NodeInTest, telling, web } from "./kubelet.test_support.ts";

let node: NodeInTest;
afterEach(() => node.stop());

async function started(seed = 1): Promise<NodeInTest> {
  node = new NodeInTest(seed);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  return node;
}

describe("a machine that fails", () => {
  const idOf = (name: string) => [...node.engine.containers].find(([, { config }]) => config.name === name)?.[0] ?? "";

  test("fails a pod that is to run once when its container is removed, and does not run it again", async () => {
    await started();
    await node.createPod("once", { containers: [telling("deaf")], restartPolicy: "Never" });
    await node.until(() => node.isReady("once"), "a ready pod");
    node.engine.removeByHand(idOf("main"));
    await node.until(() => node.pod("once")?.status.phase === "Failed", "the failure");
    await node.clock.advance(120_000);
    expect(node.containers()).toEqual([]);
    expect(node.pod("once")?.status.containerStatuses?.[0]).toMatchObject({
      restartCount: 0,
      state: { terminated: { exitCode: 137, reason: "ContainerStatusUnknown" } },
    });
  });

  test("counts a restart on when a container, or the last of it, is removed", async () => {
    await started();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    node.engine.removeByHand(idOf("web"));
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    await node.createPod("loop", { containers: [telling("exit", "3")] });
    const loop = () => node.pod("loop")?.status.containerStatuses?.[0];
    await node.until(() => loop()?.restartCount === 1 && loop()?.state?.waiting !== undefined, "a back-off");
    for (const [id, { config }] of node.engine.containers) if (config.name === "main") node.engine.removeByHand(id);
    await node.clock.advance(1000);
    expect(loop()).toMatchObject({ restartCount: 1, lastState: { terminated: { exitCode: 3 } } });
    await node.until(() => node.containers().some((line) => line.startsWith("main/2")), "the third instance", 30_000);
  });

  test("keeps the end of a pod whose containers were pruned, and runs what had ended well no more", async () => {
    await started();
    const job = { name: "job", image: "busybox", command: ["sim", "exit", "0"] };
    await node.createPod("done", { containers: [job], restartPolicy: "Never" });
    await node.createPod("half", { containers: [{ ...job, name: "part" }, web], restartPolicy: "OnFailure" });
    await node.until(() => node.pod("done")?.status.phase === "Succeeded", "the end");
    await node.until(() => node.containers().includes("part/0 exited"), "the end of a part");
    await node.clock.advance(5000);
    for (const name of ["job", "part"]) node.engine.removeByHand(idOf(name));
    await node.clock.advance(60_000);
    expect(node.containers()).toEqual(["web/0 running"]);
    for (const [pod, at] of [
      ["done", 0],
      ["half", 0],
    ] as const)
      expect(node.pod(pod)?.status.containerStatuses?.[at]?.state?.terminated).toMatchObject({ reason: "Completed" });
  });

  test("ends what runs on without its sandbox, so that nothing runs twice", async () => {
    await started();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    node.engine.removeByHand([...node.engine.sandboxes.keys()][0] ?? "");
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    expect(node.containers()).toEqual(["web/0 exited", "web/1 running"]);
  });

  test("gives a pod whose sandbox died a new one, and a new address", async () => {
    await started();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    const [sandbox] = node.engine.sandboxes.keys();
    node.engine.killSandbox(sandbox ?? "");
    await node.until(() => node.containers().includes("web/1 running"), "a second instance");
    await node.until(() => node.isReady("web") && node.pod("web")?.status.podIP === "10.42.0.3", "a ready pod");
    expect(node.events("web").join("\n")).toContain("Normal SandboxChanged: Pod sandbox changed");
    expect(node.containers()).toEqual(["web/0 exited", "web/1 running"]);
  });

  test("starts every pod again when the engine was restarted", async () => {
    await started();
    for (const name of ["a", "b", "c"]) await node.createPod(name, { containers: [web] });
    await node.until(() => ["a", "b", "c"].every((name) => node.isReady(name)), "ready pods");
    node.engine.restart();
    const restarted = (name: string) => node.pod(name)?.status.containerStatuses?.[0]?.restartCount === 1;
    await node.until(
      () => ["a", "b", "c"].every((name) => restarted(name) && node.isReady(name)),
      "all of them again",
      10_000,
    );
  });

  test("wires pods whose sandboxes could not be started at first, and leaves no such sandbox", async () => {
    await started();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    // Starts fail like this while Docker shuts down.
    node.engine.fail("start", 1);
    node.engine.restart();
    const tried = () => node.events("web").filter((line) => line.includes("FailedCreatePodSandBox")).length > 0;
    await node.until(tried, "a sandbox that does not start");
    await node.clock.advance(300_000);
    expect(node.engine.sandboxes.size).toBeLessThan(4);
    node.engine.fail("start", 0);
    await node.until(() => node.containers().includes("web/1 running"), "the pod again");
    await node.clock.advance(60_000);
    expect(node.isReady("web")).toBe(true);
    const running = [...node.engine.sandboxes.values()].filter(({ state }) => state === "running");
    expect(running.map(({ config }) => config.podAddress)).toEqual([...node.network.attached.values()]);
    expect(node.pod("web")?.status.podIP).toBe(running[0]?.config.podAddress?.split("/")[0]);
    expect([...node.engine.sandboxes.values()].filter(({ state }) => state === "created")).toEqual([]);
  });

  test("tries a pod whose sandbox cannot be started after pauses that grow, whatever a try stirs up on the engine", async () => {
    await started();
    // The containers are created while the sandbox starts.
    node.engine.fail("start", 1, "StartFailed", 200);
    await node.createPod("web", { containers: [web] });
    await node.clock.advance(300_000);
    const attempts = [...node.engine.sandboxes.values()].map(({ config }) => config.attempt);
    expect(Math.max(...attempts)).toBeWithin(8, 20);
    const failures = node.events("web").filter((line) => line.startsWith("Warning"));
    expect(failures.filter((line) => !line.includes("FailedCreatePodSandBox"))).toEqual([]);
    node.engine.fail("start", 0);
    await node.until(() => node.isReady("web"), "a ready pod", 40_000);
    expect(node.pod("web")?.status.containerStatuses?.[0]?.restartCount).toBe(0);
  });

  test("tells at once that a pod is unready, also while something else of it fails again and again", async () => {
    await started();
    const readinessProbe = { httpGet: { path: "/", port: 80 }, periodSeconds: 1, failureThreshold: 1 };
    node.http.set("http://10.42.0.2:80/", 200);
    await node.createPod("web", { containers: [{ ...web, readinessProbe }, telling("sleep", "5000", "exit", "1")] });
    const isReady = () => node.pod("web")?.status.containerStatuses?.find(({ name }) => name === "web")?.ready;
    await node.until(() => isReady() === true, "a ready container");
    node.engine.fail("remove", 1, "Unavailable");
    // Let the retry delay grow to its maximum.
    await node.clock.advance(300_000);
    for (const [code, ready] of [
      [500, false],
      [200, true],
      [500, false],
    ] as const) {
      node.http.set("http://10.42.0.2:80/", code);
      await node.until(() => isReady() === ready, `${ready}`, 3000);
    }
  });

  test("tells the address that a pod has when its sandbox came up at a second try, before the engine listed the first", async () => {
    await started();
    node.engine.fail("list", 1);
    node.engine.fail("start", 1);
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.events("web").some((line) => line.includes("FailedCreatePodSandBox")), "a failed try");
    node.engine.fail("start", 0);
    await node.until(() => [...node.engine.sandboxes.values()].some(({ state }) => state === "running"), "a sandbox");
    node.engine.fail("list", 0);
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.clock.advance(60_000);
    expect([...node.network.attached.values()]).toEqual([`${node.pod("web")?.status.podIP}/24`]);
  });

  test("is not ready while the engine is away, says why, and goes on when it is back", async () => {
    await started();
    await node.createPod("web", { containers: [web] });
    await node.until(() => node.isReady("web"), "a ready pod");
    node.engine.becomeUnavailable();
    await node.until(() => !node.nodeReady(), "an unready node");
    const condition = node.node()?.status.conditions?.find(({ type }) => type === "Ready");
    expect(condition?.reason).toBe("KubeletNotReady");
    expect(condition?.message).toContain("container runtime is down");
    await node.createPod("later", { containers: [web] });
    await node.clock.advance(60_000);
    expect(node.isReady("web")).toBe(true);
    node.engine.comeBack();
    await node.until(() => node.nodeReady() && node.isReady("later"), "both");
    expect(node.containers()).toEqual(["web/0 running", "web/0 running"]);
  });

  test("what others take away of the pod network is told once; what cannot be put back is in the Node as long as it is so", async () => {
    await started();
    const told = () => node.warnings.filter((text) => text.includes("pod network"));
    for (let round = 0; round < 3; round++) {
      node.network.removed = ["bridge wherry0"];
      await node.clock.advance(5000);
    }
    expect(told()).toEqual(["restored parts of the pod network that another process removed"]);
    const problem = () => node.node()?.status.conditions?.find(({ type }) => type === "NetworkProblem");
    expect(problem()).toBeUndefined();
    node.network.trouble = "Cannot set the routes";
    await node.until(() => problem()?.status === "True", "a condition", 10_000);
    expect(problem()?.message).toBe("Cannot set the routes");
    expect(node.nodeReady()).toBe(true);
    await node.until(() => node.events("boat").includes("Warning NetworkProblem: Cannot set the routes"), "an event");
    await node.clock.advance(60_000);
    expect(told()).toHaveLength(2);
    node.network.trouble = undefined;
    await node.until(() => problem() === undefined, "no condition", 10_000);
    node.gate = { ...node.gate, problem: () => "Services do not follow" };
    await node.until(() => problem()?.message === "Services do not follow", "the proxy's problem", 10_000);
  });

  test("tells of its node when it becomes ready or not, and when somebody cordons it", async () => {
    await started();
    const told = ["NodeReady", "NodeNotReady", "NodeNotSchedulable", "NodeSchedulable"].map(
      (reason) => `Normal ${reason}: Node boat status is now: ${reason}`,
    );
    const until = (count: number) => node.until(() => node.events("boat").length === count, `${count} events`);
    await until(1);
    node.engine.becomeUnavailable();
    await until(2);
    node.engine.comeBack();
    // The second NodeReady only increments the count of the first event.
    await node.until(() => node.nodeReady(), "a ready node");
    const cordon = (unschedulable: boolean) =>
      node.client.patch(nodeKind, { name: "boat" }, "application/merge-patch+json", { spec: { unschedulable } });
    await node.clock.complete(cordon(true), 1000);
    await until(3);
    await node.clock.complete(cordon(false), 1000);
    await until(4);
    expect(node.events("boat")).toEqual(told);
  });

  test("with errors, hangs and deaths from a seed comes to rest with each pod once and ready", async () => {
    for (let seed = 1; seed <= 12; seed++) {
      await started(seed);
      const names = ["a", "b", "c", "d", "e"];
      for (const name of names) await node.createPod(name, { containers: [{ ...web, name }] });
      for (const verb of ["create", "start", "stop", "remove", "list", "image"] as const)
        node.engine.fail(verb, 0.2, "Unknown", node.random.fraction() * 500);
      for (let step = 0; step < 10; step++) {
        await node.clock.advance(node.random.fraction() * 4000);
        const running = [...node.engine.containers.values()].filter(({ state }) => state === "running");
        const victim = running[Math.floor(node.random.fraction() * running.length)];
        if (victim) node.engine.kill(victim.id);
        const sandboxes = [...node.engine.sandboxes.keys()];
        if (node.random.fraction() < 0.3)
          node.engine.killSandbox(sandboxes[Math.floor(node.random.fraction() * sandboxes.length)] ?? "");
        if (node.random.fraction() < 0.2) {
          await node.stop();
          node.start();
        }
      }
      for (const verb of ["create", "start", "stop", "remove", "list", "image"] as const) node.engine.fail(verb, 0);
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

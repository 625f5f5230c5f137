import { afterEach, expect, test } from "bun:test";
import { TestNode } from "./kubelet.test_support.ts";

let node: TestNode;
afterEach(() => node.stop());

const disruptionCondition = (pod: string) =>
  node.pod(pod)?.status.conditions?.find(({ type }) => type === "DisruptionTarget");

test("a host shutdown terminates ordinary pods first and critical pods last", async () => {
  node = new TestNode();
  node.settings = { ...node.settings, shutdown: { graceSeconds: 30, criticalSeconds: 10 } };
  node.start();
  await node.until(() => node.nodeReady() && node.shutdownInhibitor.wasLockAcquired, "a ready node");
  const stubborn = { name: "stubborn", image: "busybox", command: ["sim", "ignore-sigterm"] };
  await node.createPod("web", { containers: [{ name: "web", image: "nginx" }] });
  await node.createPod("stubborn", { containers: [stubborn], terminationGracePeriodSeconds: 3600 });
  await node.createPod("vital", { containers: [{ name: "vital", image: "nginx" }], priority: 2_000_001_000 });
  await node.until(() => ["web", "stubborn", "vital"].every((name) => node.isReady(name)), "ready pods");

  const startedMs = node.clock.monotonicMs();
  node.shutdownInhibitor.shutDown();
  await node.until(() => !node.nodeReady(), "a node that is not ready");
  expect(node.nodeObject()?.status.conditions?.find(({ type }) => type === "Ready")?.message).toContain(
    "node is shutting down",
  );
  await node.createPod("late", { containers: [{ name: "late", image: "nginx" }] });
  await node.until(() => node.pod("late")?.status.reason === "NodeShutdown", "the rejection of a late pod");
  await node.until(() => node.pod("web")?.status.phase === "Failed", "the termination of an ordinary pod");
  expect(node.pod("web")?.status).toMatchObject({
    reason: "Terminated",
    message: "Pod was terminated in response to imminent node shutdown.",
  });
  expect(disruptionCondition("web")).toMatchObject({ status: "True", reason: "TerminationByKubelet" });
  expect(node.isReady("vital")).toBe(true);
  await node.until(() => node.pod("vital")?.status.phase === "Failed", "the termination of a critical pod");
  await node.until(() => node.shutdownInhibitor.isReleased, "the release of the inhibitor lock");
  // A pod that ignores SIGTERM is killed after the shutdown grace period for ordinary pods, even though its own grace
  // period is longer.
  expect(node.pod("stubborn")?.status.reason).toBe("Terminated");
  expect(node.clock.monotonicMs() - startedMs).toBeLessThan(31_000);
});

test("both shutdown phases are shortened proportionally if the host allows less time than configured", async () => {
  node = new TestNode();
  node.settings = { ...node.settings, shutdown: { graceSeconds: 60, criticalSeconds: 20 } };
  node.shutdownInhibitor.maxDelaySeconds = 30;
  node.start();
  const stubborn = { name: "stubborn", image: "busybox", command: ["sim", "ignore-sigterm"] };
  await node.createPod("stubborn", { containers: [stubborn], terminationGracePeriodSeconds: 3600 });
  await node.createPod("vital", { containers: [{ name: "vital", image: "nginx" }], priority: 2_000_001_000 });
  await node.until(() => node.isReady("stubborn") && node.isReady("vital"), "ready pods");
  const startedMs = node.clock.monotonicMs();
  node.shutdownInhibitor.shutDown();
  await node.until(() => node.pod("vital")?.status.phase === "Failed", "the termination of the critical pod");
  expect(node.clock.monotonicMs() - startedMs).toBeLessThan(25_000);
});

test("a pod that the drain will move keeps running, and does not delay the shutdown", async () => {
  node = new TestNode();
  node.settings = { ...node.settings, shutdown: { graceSeconds: 30, criticalSeconds: 10 } };
  node.start();
  for (const name of ["shop", "blog"]) await node.createPod(name, { containers: [{ name, image: "nginx" }] });
  await node.until(() => node.isReady("shop") && node.isReady("blog"), "ready pods");
  node.podsToDrain = [node.pod("shop")?.metadata.uid ?? ""];
  const startedMs = node.clock.monotonicMs();
  node.shutdownInhibitor.shutDown();
  await node.until(() => node.shutdownInhibitor.isReleased, "the release of the inhibitor lock");
  expect(node.clock.monotonicMs() - startedMs).toBeLessThan(5000);
  expect([node.isReady("shop"), node.pod("blog")?.status.phase]).toEqual([true, "Failed"]);
});

test("the shutdown is not delayed if no grace period is configured", async () => {
  node = new TestNode();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  expect(node.shutdownInhibitor.wasLockAcquired).toBe(false);
});

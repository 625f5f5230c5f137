import { expect, test } from "bun:test";
import { faultOf, readinessOf } from "./judge.ts";
import { deploymentWith, nowMs, type PodState } from "./workloads.test_support.ts";

const ready = { readyFor: 100 };
const lost = { isNodeLost: true };

test.each<[string, PodState[], PodState[], string]>([
  ["a ready pod", [ready], [], "ready, a ready pod"],
  ["a pod that is not ready", [{}], [], "started"],
  ["a pod whose image is being pulled", [{ waitingReason: "ContainerCreating" }], [], "pending"],
  ["an image that cannot be pulled", [{ waitingReason: "ImagePullBackOff" }], [], "pending, ImagePullBackOff"],
  ["a pod on a lost node", [lost], [], "pending, its node n1 is not responding"],
  ["one of two replicas on a lost node", [lost, ready], [], "started, a ready pod"],
  ["only an old pod", [], [ready], "pending, old pods"],
  ["an old pod on a lost node", [], [lost], "pending, old pods, its node n1 is not responding"],
  ["a ready pod beside the old one", [ready], [ready], "started, old pods, a ready pod"],
  ["a crash beside the old pod", [{ crashedAgo: 1 }], [ready], "started, old pods, exited"],
  ["an old pod that crashes", [{}], [{ crashedAgo: 1 }], "started, old pods"],
  ["an old pod that has exited with 0", [{}], [{ hasCompleted: true }], "started, old pods"],
  ["a server that has exited with 0", [{ hasCompleted: true }], [], "completed, exited"],
  ["a recent crash", [{ crashedAgo: 11, readyFor: 10 }], [], "ready, a ready pod, exited"],
  ["a crash a minute ago", [{ crashedAgo: 61, readyFor: 60 }], [], "ready, a ready pod"],
])("a Deployment with %s is judged", (_, pods, oldPods, expected) => {
  const { stage, hasOldPods, hasReadyPod, obstacle, failure } = readinessOf(deploymentWith(pods, oldPods), nowMs);
  const facts = [stage, hasOldPods && "old pods", hasReadyPod && "a ready pod", obstacle?.problem, failure?.type];
  expect(facts.filter(Boolean).join(", ")).toBe(expected);
});

test.each([
  [{ reason: "Error" }, "exit code 1"],
  [{ reason: "OOMKilled" }, "it ran out of memory"],
  [{ reason: "ContainerCannotRun", message: "no such file" }, "Docker cannot start it: no such file"],
])("a crash with %j names its cause", (exit, cause) => {
  expect(readinessOf(deploymentWith([{ crashedAgo: 1, exit }]), nowMs).failure?.message).toContain(cause);
});

test.each<[PodState, string]>([
  [{ crashedAgo: 1 }, "Crash"],
  [{ crashedAgo: 1, exit: { reason: "OOMKilled" } }, "OutOfMemory"],
  [{ waitingReason: "ImagePullBackOff" }, "WrongImage"],
  [{ waitingReason: "ContainerCreating" }, "NotReady"],
  [lost, "NodeLost"],
  [{}, "FailingProbe"],
])("the fault of a pod with %j is %s", (pod, code) => expect<string>(faultOf(deploymentWith([pod]), nowMs)).toBe(code));

test("a node whose clock is ahead does not make its pods seem new", () => {
  expect(readinessOf(deploymentWith([{ readyFor: -3600 }]), nowMs).stableSinceMs).toBe(0);
});

import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { runtimeClassKind } from "../../kinds/node/runtime_class.ts";
import { TestNode, web } from "../kubelet.test_support.ts";

let node: TestNode;
beforeEach(async () => {
  node = new TestNode();
  node.docker.runtimeHandlers = [...node.docker.runtimeHandlers, { name: "runsc", recursiveReadOnly: false }];
  node.start();
  for (const handler of ["runsc", "kata"])
    await node.clock.complete(node.client.create(runtimeClassKind, { metadata: { name: handler }, handler }), 1000);
});
afterEach(() => node.stop());

const handlers = () => [...node.docker.containers.values()].map(({ config }) => config.runtimeHandler);
const waitForEvent = (pod: string, text: RegExp) =>
  node.until(() => node.events(pod).some((one) => text.test(one)), `${text}`);

test("containers keep their runtime after the RuntimeClass is deleted and the kubelet restarts", async () => {
  await node.createPod("p", { runtimeClassName: "runsc", containers: [web] });
  await node.until(() => node.isReady("p"), "a ready pod");
  await node.clock.complete(node.client.delete(runtimeClassKind, { name: "runsc" }), 1000);
  await node.stop();
  node.start();
  node.docker.kill(node.runningContainerId("web"));
  await node.until(() => node.containers().includes("web/1 running"), "the restart");
  expect(handlers()).toEqual(["runsc", "runsc"]);
});

test("a pod waits until Docker has its runtime handler", async () => {
  await node.createPod("p", { runtimeClassName: "kata", containers: [web] });
  await waitForEvent("p", /FailedCreatePodSandBox.*no runtime for "kata" is configured/);
  expect(node.docker.sandboxes.size).toBe(0);
  await node.until(() => node.nodeReady(), "a ready node");
  expect(node.nodeObject()?.status.features).toEqual({ supplementalGroupsPolicy: true });
  expect(node.nodeObject()?.status.runtimeHandlers?.map(({ name = "" }) => name)).toEqual(["", "runc", "runsc"]);
  node.docker.runtimeHandlers = [...node.docker.runtimeHandlers, { name: "kata", recursiveReadOnly: false }];
  await node.until(() => node.isReady("p"), "a ready pod");
  expect(handlers()).toEqual(["kata"]);
});

test("a gVisor pod's network is reattached only when its container restarts", async () => {
  await node.createPod("p", { runtimeClassName: "runsc", containers: [web] });
  await node.until(() => node.isReady("p"), "a ready pod");
  // Simulate gVisor, which removes the pod's IP from the network namespace and leaves only the loopback address.
  const fibTriePath = `/proc/${[...node.docker.sandboxes.values()][0]?.pid}/net/fib_trie`;
  await node.files.writeFile(fibTriePath, new TextEncoder().encode("|-- 127.0.0.1\n"), 0o444);
  const attach = spyOn(node.network, "attach");
  await node.stop();
  node.start();
  await node.clock.advance(5000);
  expect(attach).not.toHaveBeenCalled();
  node.docker.kill(node.runningContainerId("web"));
  await node.until(() => node.containers().includes("web/1 running"), "the restart");
  expect(attach).toHaveBeenCalled();

  await node.addEphemeralContainer("p", { name: "second", image: "busybox" });
  await waitForEvent("p", /one container at a time/);
  expect(node.containers()).toEqual(["web/0 exited", "web/1 running"]);
});

test("recursiveReadOnly depends on the pod's runtime, and the status reports the result", async () => {
  const create = (name: string, recursiveReadOnly: string, runtimeClassName?: string) =>
    node.createPod(name, {
      ...(runtimeClassName ? { runtimeClassName } : {}),
      volumes: [{ name: "v", emptyDir: {} }],
      containers: [{ ...web, volumeMounts: [{ name: "v", mountPath: "/v", readOnly: true, recursiveReadOnly }] }],
    });
  await create("can", "IfPossible");
  await create("cannot", "IfPossible", "runsc");
  await create("must", "Enabled", "runsc");
  await waitForEvent("must", /requested recursive read-only mode, but it is not supported/);
  await node.until(() => node.isReady("can") && node.isReady("cannot"), "two ready pods");
  const modeOf = (pod: string) => node.pod(pod)?.status.containerStatuses?.[0]?.volumeMounts?.[0]?.recursiveReadOnly;
  expect([modeOf("can"), modeOf("cannot")]).toEqual(["Enabled", "Disabled"]);
  expect(node.containers()).toHaveLength(2);
});

import { expect, test } from "bun:test";
import { TestNode, web } from "../kubelet.test_support.ts";
import { requestsConfinement, seLinuxWarning } from "./selinux.ts";

test("a pod with SELinux options starts on a host without SELinux, with a warning", async () => {
  const node = new TestNode(1);
  node.start();
  try {
    await node.until(() => node.nodeReady(), "a ready node");
    const securityContext = { seLinuxOptions: { level: "s0:c1,c2" }, seLinuxChangePolicy: "Recursive" };
    await node.createPod("web", { containers: [web], securityContext });
    await node.until(() => node.isReady("web"), "a ready pod");
    await node.until(() => node.events("web").join().includes("(level:s0:c1,c2) have no effect"), "the warning");
  } finally {
    await node.stop();
  }
});

test("only options that have no effect get a warning", () => {
  expect([[], ["level:s0"], ["user:system_u", "type:spc_t"]].some(requestsConfinement)).toBe(false);
  expect(seLinuxWarning(["level:s0:c1"], undefined, true)).toBeUndefined();
  expect(seLinuxWarning(["level:s0:c1"], "Recursive", true)).toContain("does not relabel");
});

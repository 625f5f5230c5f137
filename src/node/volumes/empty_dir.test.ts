import { expect, test } from "bun:test";
import { TestNode, web } from "../kubelet.test_support.ts";

test("only a memory emptyDir has the sticky bit", async () => {
  const node = new TestNode(1);
  node.start();
  try {
    await node.until(() => node.nodeReady(), "a ready node");
    const volumes = [
      { name: "disk", emptyDir: {} },
      { name: "memory", emptyDir: { medium: "Memory" } },
    ];
    const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
    await node.createPod("web", { containers: [{ ...web, volumeMounts }], volumes, securityContext: { fsGroup: 5 } });
    await node.until(() => node.isReady("web"), "a ready pod");
    const modeOf = (name: string) =>
      [...node.files.directories].find(([path]) => path.endsWith(`empty-dir/${name}`))?.[1];
    expect([modeOf("disk"), modeOf("memory")]).toEqual([0o2777, 0o3777]);
  } finally {
    await node.stop();
  }
});

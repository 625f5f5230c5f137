import { expect, test } from "bun:test";
import { TestCluster } from "../registry/cluster.test_support.ts";

const toleration = (taint: string, tolerationSeconds: number) => ({
  key: `node.kubernetes.io/${taint}`,
  operator: "Exists",
  effect: "NoExecute",
  tolerationSeconds,
});
const pod = (name: string, tolerations?: readonly object[]) => ({
  metadata: { name },
  spec: { automountServiceAccountToken: false, containers: [{ name: "app", image: "shop:1" }], tolerations },
});

test("a pod gets the configured default tolerationSeconds on both create and update", async () => {
  const cluster = await TestCluster.started({ tolerationSeconds: { notReady: 30, unreachable: 0 } });
  const spec = { tolerations: [toleration("not-ready", 30), toleration("unreachable", 0)] };
  expect(await cluster.create("pods", pod("web"))).toMatchObject({ spec });
  const replacement = pod("web");
  const podWithServiceAccount = { ...replacement, spec: { ...replacement.spec, serviceAccountName: "default" } };
  expect(await cluster.update("pods", "web", podWithServiceAccount)).toMatchObject({ spec });
  expect(await cluster.create("pods", pod("db", [toleration("unreachable", 900)]))).toMatchObject({
    spec: { tolerations: [toleration("unreachable", 900), toleration("not-ready", 30)] },
  });
});

import { afterEach, expect, test } from "bun:test";
import type { PodSecurityContext } from "../../kinds/core/pod/container.ts";
import { TestNode, web } from "../kubelet.test_support.ts";
import { RuntimeError } from "./runtime.ts";

let node: TestNode;
afterEach(() => node.stop());

async function startNodeWithPod(
  imageUser: string,
  securityContext: PodSecurityContext,
  canReadPasswd = true,
): Promise<void> {
  node = new TestNode();
  node.docker.addImage("nginx", { user: imageUser });
  node.docker.accounts = {
    passwd: "# users\nroot:x:0:0::/:/bin/sh\r\nalice:x:1000:100::/home:/bin/sh\n",
    group: "users:x:100:\nstaff:x:50:\nextra:x:500:bob,alice\r\nother:x:600:malice\n",
  };
  const runtime = node.docker.forCluster("cluster");
  if (!canReadPasswd) runtime.imageAccounts = () => Promise.reject(new RuntimeError("Unknown", "denied"));
  node.docker.forCluster = () => runtime;
  node.start();
  await node.createPod("p", { securityContext, containers: [web] });
}

const strict = { supplementalGroupsPolicy: "Strict" };

/**
 * Each row has the image's USER, the pod's security context, the IDs passed to Docker, and the IDs reported in the
 * status. IDs are [user, group, supplemental groups]. Docker adds the image's groups only if no group is passed.
 */
test.each([
  ["alice", { supplementalGroups: [7] }, [undefined, undefined, [7]], [1000, 100, [100, 500, 7]]],
  ["alice", { runAsGroup: 3000, fsGroup: 7 }, [1000, 3000, [500, 7]], [1000, 3000, [3000, 500, 7]]],
  ["", { runAsUser: 1000, runAsGroup: 3000 }, [1000, 3000, [500]], [1000, 3000, [3000, 500]]],
  ["alice:staff", {}, [1000, 50, [500]], [1000, 50, [50, 500]]],
  ["alice", { ...strict, supplementalGroups: [7] }, [1000, 100, [7]], [1000, 100, [100, 7]]],
  ["alice:staff", { ...strict, runAsUser: 2000 }, [2000, 0, []], [2000, 0, [0]]],
  ["", { runAsGroup: 3000 }, [0, 3000, []], [0, 3000, [3000]]],
] satisfies [string, PodSecurityContext, unknown[], unknown[]][])(
  "resolves the IDs for an image with USER %j and the security context %j",
  async (imageUser, securityContext, passedToDocker, reported) => {
    await startNodeWithPod(imageUser, securityContext);
    await node.until(() => node.isReady("p"), "a ready pod");
    const { runAsUser, runAsGroup, supplementalGroups } =
      [...node.docker.containers.values()][0]?.config.security ?? {};
    expect<unknown>([runAsUser, runAsGroup, supplementalGroups]).toEqual(passedToDocker);
    const user = node.pod("p")?.status.containerStatuses?.[0]?.user?.linux;
    expect<unknown>([user?.uid, user?.gid, user?.supplementalGroups]).toEqual(reported);
  },
);

test("an unreadable /etc/passwd blocks only pods with supplementalGroupsPolicy: Strict", async () => {
  await startNodeWithPod("alice", {}, /* canReadPasswd */ false);
  await node.createPod("strict", { securityContext: strict, containers: [web] });
  const isBlocked = () => node.events("strict").some((event) => event.includes("Set both runAsUser and runAsGroup"));
  await node.until(() => node.isReady("p") && isBlocked(), "one ready pod and one that waits");
  expect(node.containers()).toEqual(["web/0 running"]);
});

/** Tests a node whose Docker daemon is down at startup and returns later. Both run in a separate network namespace. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(120_000);

let host: DockerInNamespace;

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-away");
}, 400_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

describe("Docker is down at startup", () => {
  test("the API responds, and when Docker starts, the Node becomes Ready and runs a pod", async () => {
    await host.startNode({ withoutReady: true });
    await eventually("the API", async () => (await host.kubectl(["get", "--raw", "/livez"])).stdout === "ok", 30_000);
    expect((await host.kubectl(["create", "namespace", "early"])).code).toBe(0);
    await host.startDocker();
    await eventually(
      "the Node to be Ready",
      async () => / Ready /.test((await host.kubectl(["get", "nodes"])).stdout),
      60_000,
    );
    await host.importImage("busybox:latest");
    expect((await host.kubectl(["run", "late", "--image=busybox", "--", "sleep", "3600"])).code).toBe(0);
    await eventually(
      "the pod to run",
      async () => / Running /.test((await host.kubectl(["get", "pod", "late"])).stdout),
      60_000,
    );
    expect((await host.kubectl(["get", "namespace", "early"])).code).toBe(0);
  });
});

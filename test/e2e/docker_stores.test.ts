/** Tests a node whose Docker switches from the classic image store to containerd's, with images on a separate disk. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { dockerdCommand } from "../../scripts/docker_releases.ts";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

const timeoutMs = 180_000;
const imageDiskBytes = 300 * 2 ** 20;

describe.skipIf(process.getuid?.() !== 0)("Docker's image stores (needs root)", () => {
  let host: DockerInNamespace;
  const startDocker = (classicStore: boolean, ...flags: string[]) =>
    host.startDocker([...dockerdCommand("newest", { classicStore }), ...flags]);
  const json = async (...args: string[]) => JSON.parse((await host.kubectl(args)).stdout || "{}");
  const pod = (name: string) => json("get", "pod", name, "-o=json");
  const writers = () => readFileSync(join(host.directory, "log"), "utf8").trim().split("\n");

  async function create(name: string, script: string, container = {}, spec = {}): Promise<void> {
    const containers = [{ name: "c", image: "busybox:1.36", command: ["sh", "-c", script], ...container }];
    const manifest = { apiVersion: "v1", kind: "Pod", metadata: { name }, spec: { containers, ...spec } };
    expect((await host.kubectl(["create", "-f", "-"], JSON.stringify(manifest))).stderr).toBe("");
  }

  beforeAll(async () => {
    host = await DockerInNamespace.create("wstores");
    // Docker may bind-mount its data root onto itself, which would hide a mount inside it.
    const containerdRoot = join(host.directory, "images");
    for (const directory of [containerdRoot, join(host.directory, "docker")]) mkdirSync(directory);
    symlinkSync(containerdRoot, join(host.directory, "docker", "containerd"));
    await must("mount", ["-t", "tmpfs", "-o", `size=${imageDiskBytes}`, "images", containerdRoot]);
    await startDocker(true, "--live-restore");
    await host.importImage("busybox:1.36");
    await host.startNode();
  }, timeoutMs);

  afterAll(() => host?.destroy(), timeoutMs);

  test(
    "after a switch, the hidden container is stopped before its replacement starts, also if the node was down",
    async () => {
      const script =
        "me=$(cat /proc/sys/kernel/random/uuid); trap 'echo stopped >>/d/log; exit' TERM; " +
        "while :; do echo $me >>/d/log; sleep 0.1; done";
      const volumes = [{ name: "d", hostPath: { path: host.directory } }];
      await create("db", script, { volumeMounts: [{ name: "d", mountPath: "/d" }] }, { volumes });
      await eventually("the first writer", async () => (await pod("db")).status.phase === "Running", timeoutMs);
      await host.stopNode("SIGKILL");
      await host.stopDocker();
      await startDocker(false);
      await host.startNode();
      const reason = async () => (await pod("db")).status.containerStatuses[0].state.waiting?.message ?? "";
      await eventually(
        "the explanation",
        async () => /switched from the classic image store/.test(await reason()),
        timeoutMs,
      );
      const events = await json("get", "events", "--field-selector=reason=ImageStoreChanged", "-o=json");
      expect(events.items[0].message).toContain("Nothing was deleted");
      await host.importImage("busybox:1.36");
      await eventually("the second writer", () => new Set(writers()).size === 3, timeoutMs);
      const [first] = writers();
      expect(writers().lastIndexOf(first ?? "")).toBe(writers().indexOf("stopped") - 1);
    },
    timeoutMs,
  );

  test(
    "with the containerd store, the images' disk and the writable layers are measured",
    async () => {
      const resources = { limits: { "ephemeral-storage": "5Mi" } };
      await create("writer", "dd if=/dev/zero of=/big bs=1M count=10; exec sleep 900", { resources });
      await eventually("the eviction", async () => (await pod("writer")).status.reason === "Evicted", timeoutMs);
      const { node } = await json("get", "--raw", `/api/v1/nodes/${host.name}/proxy/stats/summary`);
      expect(node.runtime.imageFs.capacityBytes).toBe(imageDiskBytes);
      expect(host.nodeLog()).not.toContain("cannot measure");
    },
    timeoutMs,
  );
});

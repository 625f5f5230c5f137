/** Pods share containerd shims on Docker 24 and later. The other end-to-end tests cover the installed Docker. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { describeError } from "../../src/env/log.ts";
import { sharedShimCount } from "../../src/node/docker/shim_groups.ts";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import {
  containerdPrograms,
  installPrograms,
  newerDocker,
  nextContainerd,
  startContainerd,
} from "./support/newer_docker.ts";

const newer = await newerDocker().catch((error: unknown) => console.error(describeError(error)) ?? undefined);
const timeoutMs = 120_000;

describe.skipIf(newer === undefined)("shared shims (needs Debian 13's Docker)", () => {
  let host: DockerInNamespace;
  let containerd: Awaited<ReturnType<typeof startContainerd>> | undefined;
  /** One more pod than there are shims, so that at least two pods share one. */
  const names = Array.from({ length: sharedShimCount + 1 }, (_, index) => `p${index}`);
  let [first, second] = ["", ""];

  const docker = (...args: string[]) => must("docker", ["-H", `unix://${host.socket}`, ...args]);
  const kubectl = async (...args: string[]) => {
    const { code, stdout, stderr } = await host.kubectl(args);
    if (code !== 0) throw new Error(`kubectl ${args.join(" ")}: ${stderr}`);
    return stdout;
  };

  async function create(pods: readonly string[], spec: object = {}): Promise<void> {
    const containers = [{ name: "c", image: "busybox:1.36", command: ["sleep", "3600"] }];
    const items = pods.map((name) => ({
      ...{ apiVersion: "v1", kind: "Pod", metadata: { name } },
      spec: { terminationGracePeriodSeconds: 0, containers, ...spec },
    }));
    const list = JSON.stringify({ apiVersion: "v1", kind: "List", items });
    expect((await host.kubectl(["create", "-f", "-"], list)).stderr).toBe("");
  }

  /** The running containers by pod, once all `pods` have one. */
  function running(pods: readonly string[]) {
    const format = '{{index .Config.Labels "io.kubernetes.pod.name"}} {{.Id}} {{.State.Pid}}';
    const read = async () => {
      const ids = (await docker("ps", "-q", "-f", "label=io.kubernetes.container.name=c")).trim().split("\n");
      const rows = (await docker("inspect", "-f", format, ...ids)).trim().split("\n");
      const all = Object.fromEntries(
        rows.map((row) => {
          const [name = "", id = "", pid = ""] = row.split(" ");
          return [name, { id, pid, shim: Number(/^PPid:\s+(\d+)/m.exec(procFile(pid, "status"))?.[1]) }];
        }),
      );
      return pods.every((name) => name in all) && all;
    };
    return eventually(`the containers of ${pods.join()}`, read, timeoutMs);
  }

  const procFile = (pid: unknown, file: string) => readFileSync(`/proc/${pid}/${file}`, "utf8");

  beforeAll(async () => {
    host = await DockerInNamespace.create("wshims");
    await installPrograms(host, containerdPrograms);
    await installPrograms(host, ["dockerd"], newer);
    containerd = await startContainerd(host);
    await host.startDocker([join(host.directory, "bin", "dockerd"), "--containerd", containerd.socket]);
    await host.importImage("busybox:1.36");
    await host.startNode();
    await create(names);
    await create(["local"], { volumes: [{ name: "v", hostPath: { path: join(host.directory, "bin") } }] });
    // Docker has mounted other file systems below this directory.
    await create(["stateful"], { volumes: [{ name: "v", hostPath: { path: host.directory } }] });
  }, timeoutMs);

  afterAll(async () => {
    await host?.destroy(() => containerd?.stop());
  }, timeoutMs);

  test("pods share shims that are outside their cgroups, unless their storage can hang", async () => {
    const all = await running([...names, "local", "stateful"]);
    const sharing = ["-f", "label=io.wherry.shared-shim", "--format", '{{.Label "io.kubernetes.pod.name"}}'];
    expect(new Set((await docker("ps", ...sharing)).trim().split("\n"))).toEqual(new Set([...names, "local"]));
    const shims = names.map((name) => all[name]?.shim);
    expect(shims).not.toContain(all.stateful?.shim);
    const shared = shims.find((shim, index) => shims.indexOf(shim) < index);
    [first = "", second = ""] = names.filter((name) => all[name]?.shim === shared);
    expect(second).not.toBe("");
    // The shim is outside the pods' cgroups, so neither the fence's freezer nor a pod's memory limit applies to it.
    expect(procFile(shared, "cgroup")).toBe(procFile("self", "cgroup"));
    expect(Number(procFile(shared, "oom_score_adj"))).toBeLessThan(Number(procFile(all[first]?.pid, "oom_score_adj")));
  });

  test("a pod that is paused or floods its log does not block another pod on the same shim", async () => {
    const { id = "" } = (await running(names))[first] ?? {};
    const works = async (text: string) => {
      await kubectl("exec", second, "--", "sh", "-c", `echo ${text} >/proc/1/fd/1`);
      await eventually("the log line", async () => (await kubectl("logs", second)).includes(text));
    };
    await docker("exec", "-d", id, "sh", "-c", "exec yes noise >/proc/1/fd/1");
    await eventually("the noise", async () => (await docker("logs", "--tail=1", id)).includes("noise"));
    await works("beside-noise");
    await docker("pause", id);
    await works("beside-pause");
    await docker("unpause", id);
    await docker("exec", id, "killall", "yes");
    expect(await kubectl("logs", second)).toBe("beside-noise\nbeside-pause\n");
  });

  test("if a shim dies, only its pods restart, and none of their old processes remain", async () => {
    const before = await running(names);
    const shim = before[first]?.shim ?? Number.NaN;
    expect(readlinkSync(`/proc/${shim}/exe`)).toStartWith(host.directory);
    process.kill(shim, "SIGKILL");
    const affected = names.filter((name) => before[name]?.shim === shim);
    const replaced = async () => {
      const now = await running(names);
      return affected.every((name) => now[name]?.id !== before[name]?.id) && now;
    };
    const after = await eventually("new containers", replaced, timeoutMs);
    expect(names.filter((name) => after[name]?.id !== before[name]?.id)).toEqual(affected);
    const commandOf = (name: string) => must("cat", [`/proc/${before[name]?.pid}/cmdline`]).catch(() => "");
    for (const name of affected) expect(await commandOf(name)).toBe("");
    await kubectl("wait", "--for=condition=Ready", "pods", "--all");
  });

  test("an upgrade of containerd restarts nothing, and new pods get the new shim", async () => {
    const before = await running(names);
    await containerd?.stop();
    await installPrograms(host, containerdPrograms, await nextContainerd());
    containerd = await startContainerd(host);
    await eventually("exec through the old shim", () => kubectl("exec", second, "--", "true"), timeoutMs);
    // The shim outlives the container whose directory it was started in.
    await kubectl("delete", "pod", first);
    await create(["early"]);
    await running(["early"]);
    // Otherwise the node notices the new version within five minutes.
    await host.stopNode("SIGTERM");
    await host.startNode();
    await create(["late"]);
    const remaining = names.filter((name) => name !== first);
    const after = await running([...remaining, "late"]);
    expect(remaining.map((name) => after[name])).toEqual(remaining.map((name) => before[name]));
    expect(await kubectl("exec", second, "--", "echo", "still")).toBe("still\n");
    expect(readlinkSync(`/proc/${after.late?.shim}/exe`)).toBe(join(host.directory, "bin", "containerd-shim-runc-v2"));
  });
});

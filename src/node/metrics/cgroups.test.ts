import { describe, expect, test } from "bun:test";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { realKernelFiles } from "../../env/real/host/kernel_files.ts";
import { Cgroups } from "./cgroups.ts";

const id = "1931a839d479ac58cd76449b261a5ed8054d38e4a00b9a5cb93fddc8fa4363c5";
const cgroupV2Files = {
  "cpu.stat": "usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\n",
  "memory.current": "5000000\n",
  "memory.stat": "anon 3000000\nfile 2000000\ninactive_file 1000000\n",
};
const cgroupV1Files = {
  "cpuacct/PATH/cpuacct.usage": "2500000000\n",
  "memory/PATH/memory.usage_in_bytes": "5000000\n",
  "memory/PATH/memory.stat": "inactive_file 7\ntotal_inactive_file 1000000\n",
};

/**
 * Writes `files` to a temporary directory that stands in for /sys/fs/cgroup. Then calls `check` with a Cgroups reader
 * for that directory.
 */
async function withCgroups(files: Readonly<Record<string, string>>, check: (cgroups: Cgroups) => void) {
  const root = await mkdtemp(join(tmpdir(), "cgroups-"));
  try {
    for (const [path, text] of Object.entries(files)) {
      await mkdir(dirname(join(root, "sys/fs/cgroup", path)), { recursive: true });
      await writeFile(join(root, "sys/fs/cgroup", path), text);
    }
    let time = 0;
    const kernelFiles = {
      read: (path: string) => realKernelFiles.read(root + path),
      directories: (path: string) => realKernelFiles.directories(root + path),
    };
    check(
      new Cgroups(kernelFiles, () => {
        time += 60_000;
        return time;
      }),
    );
  } finally {
    await rm(root, { recursive: true });
  }
}

describe("a container's CPU and memory usage is found", () => {
  const layouts = {
    "with the cgroupfs driver": `docker/${id}`,
    "with the systemd driver": `system.slice/docker-${id}.scope`,
    "below a custom parent cgroup": `kubepods.slice/kubepods-burstable.slice/docker-${id}.scope`,
    "if Docker itself runs in a container": `docker/${id.replace(/1/g, "2")}/docker/${id}`,
  };
  for (const [description, layout] of Object.entries(layouts)) {
    test(`${description}, in cgroups v2`, () => {
      const entries = Object.entries({ "cgroup.procs": "1\n", ...cgroupV2Files });
      const files = Object.fromEntries(entries.map(([name, text]) => [`${layout}/${name}`, text]));
      return withCgroups({ "cgroup.controllers": "cpu memory\n", ...files }, (cgroups) => {
        expect(cgroups.cpuAndMemory(id)).toEqual({ cpuMicros: 2_500_000, workingSetBytes: 4_000_000 });
      });
    });

    test(`${description}, in cgroups v1`, () => {
      const entries = Object.entries({ "memory/PATH/cgroup.procs": "1\n", ...cgroupV1Files });
      const files = Object.fromEntries(entries.map(([name, text]) => [name.replace("PATH", layout), text]));
      return withCgroups(files, (cgroups) => {
        expect(cgroups.cpuAndMemory(id)).toEqual({ cpuMicros: 2_500_000, workingSetBytes: 4_000_000 });
      });
    });
  }
});

test("an exited container has no usage, and causes no error", () =>
  withCgroups({ "cgroup.controllers": "cpu memory\n" }, (cgroups) => {
    expect(cgroups.cpuAndMemory(id)).toBeUndefined();
    expect(cgroups.cpuUsageMicros(id)).toBeUndefined();
  }));

import { expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { preferAsOomVictim } from "./oom_victim.ts";
import { forbidSwap, type ResidentHost } from "./resident_daemons.ts";

const daemons = [
  "wherry.service",
  "docker.service",
  "containerd.service",
  "wherry-proxy-1.scope",
  "wherry-fence-2.scope",
];
const others = [
  "",
  "/system.slice",
  "/system.slice/docker-1f.scope",
  "/wherry.slice",
  "/wherry",
  "/wherry/pod1",
  "/docker",
];

function fakeHost(version: 1 | 2, self = "/system.slice/wherry.service", hasSystemd = true) {
  const [root, setting, initial] =
    version === 1 ? ["/sys/fs/cgroup/memory", "memory.swappiness", "60"] : ["/sys/fs/cgroup", "memory.swap.max", "max"];
  const cgroups = [...new Set([...daemons.map((name) => `/system.slice/${name}`), ...others, self])];
  const files = new Map(cgroups.map((path) => [`${root}${path}/${setting}`, initial]));
  files.set("/proc/self/cgroup", version === 1 ? `4:memory:${self}\n0::/other\n` : `0::${self}\n`);
  const dropIns: Record<string, string> = {};
  const host: ResidentHost = {
    read: (path) => files.get(path),
    write: (path, text) => void files.set(path, text),
    directories: (path) => cgroups.filter((one) => dirname(root + one) === path).map((one) => basename(one)),
    hasSystemd,
    writeDropIns: async (written) => {
      Object.assign(dropIns, written);
      for (const name of daemons)
        if (written[`${name.replace(/-.*\./, "-.")}.d`]?.includes("MemorySwapMax=0"))
          files.set(`${root}/system.slice/${name}/${setting}`, "0");
    },
  };
  const resident = () => [...files].flatMap(([path, value]) => (value === "0" ? [basename(dirname(path))] : []));
  return { host, dropIns, resident };
}

test.each([1, 2] as const)("on cgroups v%d, the daemons cannot swap, and containers still can", async (version) => {
  const { host, dropIns, resident } = fakeHost(version);
  await forbidSwap(true, host);
  expect(resident()).toEqual(daemons);
  expect(dropIns["wherry.service.d"]).toContain("OOMPolicy=continue");
});

test.each([1, 2] as const)("on cgroups v%d, a shared cgroup or one with children is left alone", async (version) => {
  for (const self of ["", "/user.slice/session-1.scope", "/wherry", "/system.slice/ssh.service"]) {
    const { host, resident } = fakeHost(version, self);
    await expect(forbidSwap(true, host)).rejects.toThrow("shares its cgroup");
    expect(resident()).toEqual(daemons.slice(1));
  }
});

test.each([1, 2] as const)("on cgroups v%d, a cgroup of Wherry's own is enough without systemd", async (version) => {
  const { host, dropIns, resident } = fakeHost(version, "/wherry-daemons", false);
  await forbidSwap(true, host);
  expect([resident(), dropIns]).toEqual([["wherry-daemons"], {}]);
});

test("the daemons' code is protected through their slice, and a higher protection is left alone", async () => {
  const { host, dropIns } = fakeHost(2);
  const protectedUnits = async () => {
    await forbidSwap(true, host);
    return Object.keys(dropIns).filter((name) => dropIns[name]?.includes("MemoryLow="));
  };
  host.write("/sys/fs/cgroup/system.slice/wherry.service/memory.low", `${256 * 2 ** 20}\n`);
  const all = await protectedUnits();
  expect(all).toEqual(expect.arrayContaining(["system.slice.d", "wherry.service.d", "wherry-.scope.d"]));
  host.write("/sys/fs/cgroup/system.slice/memory.low", "max\n");
  host.write("/sys/fs/cgroup/system.slice/docker.service/memory.low", `${2 ** 30}\n`);
  const rest = await protectedUnits();
  expect(all.filter((name) => !rest.includes(name))).toEqual(["system.slice.d", "docker.service.d"]);
});

test("a setting that did not take effect is reported", async () => {
  const { host } = fakeHost(2);
  await expect(forbidSwap(true, { ...host, writeDropIns: async () => {} })).rejects.toThrow("is not 0");
});

test("a hungry child becomes the OOM killer's first choice", () => {
  const child = spawn("cat");
  preferAsOomVictim(child);
  const score = readFileSync(`/proc/${child.pid}/oom_score_adj`, "utf8");
  child.kill();
  expect(score).toBe("1000\n");
});

test("a witness does not rewrite the slice's drop-in of a node on its host", async () => {
  const { host, dropIns } = fakeHost(2);
  await forbidSwap(true, host);
  const ofNode = dropIns["system.slice.d"];
  host.write("/sys/fs/cgroup/system.slice/memory.low", `${448 * 2 ** 20}\n`);
  await forbidSwap(false, host);
  expect([dropIns["system.slice.d"], ofNode]).toEqual(Array(2).fill("[Slice]\nMemoryLow=448M\n"));
});

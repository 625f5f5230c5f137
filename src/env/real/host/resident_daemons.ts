/** Keeps Wherry's daemons and Docker's out of swap. See cluster/installation/DESIGN.md. */
import { existsSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import type { Clock } from "../../clock.ts";
import { describeError, type Log } from "../../log.ts";
import { realKernelFiles } from "./kernel_files.ts";
import { runOrThrow } from "./run_tool.ts";
import { removeRuntimeDropIns, runtimeUnits, writeRuntimeDropIns } from "./runtime_drop_ins.ts";

/** Sorts first, so that the owner's drop-ins win. */
const fileName = "00-wherry-resident.conf";
const dockerUnits = ["docker.service", "containerd.service", "snap.docker.dockerd.service"];
const helperScope = /^wherry-(proxy|fence)-.*\.scope$/;
const intervalMs = 30_000;
/** Each unit's `MemoryLow`. Without swap, its code is all that the kernel could take from it. */
const protectedMib = { wherry: 256, other: 48 };

export interface ResidentHost {
  read(path: string): string | undefined;
  directories(path: string): readonly string[];
  write(path: string, text: string): void;
  readonly hasSystemd: boolean;
  writeDropIns(dropIns: Readonly<Record<string, string>>): Promise<void>;
}

const realHost = (): ResidentHost => ({
  ...realKernelFiles,
  write: (path, text) => writeFileSync(path, text, { flag: "r+" }),
  hasSystemd: existsSync(runtimeUnits),
  writeDropIns: (dropIns) => writeRuntimeDropIns(fileName, dropIns),
});

/** The setting that forbids swap if it is 0, and the cgroups that need it. */
function findCgroups(host: ResidentHost) {
  const table = host.read("/proc/self/cgroup") ?? "";
  const v1Path = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(table)?.[1];
  const isV1 = v1Path !== undefined;
  const root = isV1 ? "/sys/fs/cgroup/memory" : "/sys/fs/cgroup";
  const self = root + (v1Path ?? /^0::(.*)$/m.exec(table)?.[1] ?? "");
  // Cgroups below inherit the setting, and a cgroup with another name, such as a login's, has other processes.
  const isDedicated = /wherry/i.test(basename(self)) && host.directories(self).length === 0;
  const slice = `${root}/system.slice`;
  // A container may see the units of its host, which `uninstall` could not restore.
  const units = host.hasSystemd ? host.directories(slice) : [];
  const names = units.filter((name) => dockerUnits.includes(name) || helperScope.test(name));
  return {
    isV1,
    setting: isV1 ? "memory.swappiness" : "memory.swap.max",
    own: isDedicated ? self : undefined,
    slice,
    others: names.map((name) => `${slice}/${name}`),
  };
}

/** Applies the settings once. Throws if a daemon can still be swapped out. A witness does not `runPods`. */
export async function forbidSwap(runsPods: boolean, host = realHost()): Promise<void> {
  const { isV1, setting, own, slice, others } = findCgroups(host);
  if (host.hasSystemd) {
    // With accounting, each unit has a memory cgroup of its own. systemd has no setting for swappiness.
    const settings = `MemoryAccounting=yes\n${isV1 ? "" : "MemorySwapMax=0\n"}`;
    const low = (mib: number, cgroup?: string) => {
      const isHigher = cgroup !== undefined && !(Number(host.read(`${cgroup}/memory.low`) ?? 0) <= mib * 2 ** 20);
      return isV1 || isHigher ? "" : `MemoryLow=${mib}M\n`;
    };
    const { wherry, other } = protectedMib;
    const dropIns: Record<string, string> = {};
    // A unit has no more protection than its slice. The others are dockerd, containerd, the proxy and the guard.
    // A witness asks for as much as a node, because both can be on one host, and then write this file.
    if (!isV1) dropIns["system.slice.d"] = `[Slice]\n${low(wherry + 4 * other, slice)}`;
    // By default, systemd stops a service if the OOM killer ends any of its processes, such as restic.
    if (own?.endsWith(".service"))
      dropIns[`${basename(own)}.d`] = `[Service]\n${settings}${low(wherry, own)}OOMPolicy=continue\n`;
    if (runsPods) {
      for (const unit of dockerUnits) dropIns[`${unit}.d`] = `[Service]\n${settings}${low(other, `${slice}/${unit}`)}`;
      dropIns["wherry-.scope.d"] = `[Scope]\n${settings}${low(other)}`;
    }
    await host.writeDropIns(dropIns);
  }
  const paths = [own ?? [], runsPods ? others : []].flat().map((cgroup) => `${cgroup}/${setting}`);
  const isSwappable = (path: string) => (host.read(path) ?? "0").trim() !== "0";
  // systemd owns the files of cgroups v2, and would overwrite them at its next reload.
  if (isV1 || !host.hasSystemd) for (const path of paths.filter(isSwappable)) host.write(path, "0");
  if (own === undefined) throw new Error("Wherry shares its cgroup with other programs; run it as wherry.service");
  if (host.read(`${own}/${setting}`) === undefined) throw new Error(`the kernel offers no ${own}/${setting}`);
  const swappable = paths.find(isSwappable);
  if (swappable !== undefined) throw new Error(`${swappable} is not 0; check the unit with "systemctl cat"`);
}

/** Repeats, because a unit that restarts gets a new cgroup. Warns once, and only if the host has swap. */
export function keepDaemonsResident(runsPods: boolean, clock: Clock, log: Log, host = realHost()): void {
  let failures = 0;
  const apply = async () => {
    await forbidSwap(runsPods, host).catch((error: unknown) => {
      // systemd may apply a drop-in shortly after the reload has returned, so the first failure does not count.
      if (!/^\//m.test(host.read("/proc/swaps") ?? "") || ++failures !== 2) return;
      log.warn("cannot keep Wherry and Docker out of swap; they may respond slowly if memory is short", {
        error: describeError(error),
      });
    });
    clock.schedule(intervalMs, apply);
  };
  void apply();
}

/** Undoes `forbidSwap` for the daemons that outlive Wherry. */
export async function allowSwap(host = realHost()): Promise<void> {
  if (!existsSync(`${runtimeUnits}/${dockerUnits[0]}.d/${fileName}`)) return;
  const { isV1, setting, slice, others } = findCgroups(host);
  for (const cgroup of isV1 ? others.filter((path) => path.endsWith(".service")) : [])
    host.write(`${cgroup}/${setting}`, host.read(`${slice}/${setting}`) ?? "60");
  await removeRuntimeDropIns(fileName);
  await runOrThrow("systemctl", ["daemon-reload"]);
}

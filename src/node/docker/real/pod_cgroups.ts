/**
 * Manages pod-level cgroups. Docker creates a pod's cgroup as the parent of its containers, but sets no limits on it. A
 * pod gets its own cgroup in three cases:
 * - The pod has pod-level limits.
 * - The pod may have to be frozen, which happens if the node loses its lease on a volume (fencing).
 * - The node reserves resources for the system.
 */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, readFile, rmdir, writeFile } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { promisify } from "node:util";
import { containersSlice, containersSliceDropIn } from "../../../env/real/host/unit_order.ts";
import type { PodLimits, RuntimeVersion } from "../../container/runtime.ts";
import { parseFlatKeyed } from "../../metrics/cgroups.ts";

const cgroupRoot = "/sys/fs/cgroup";
const periodMicros = 100_000;

export const hasCgroupsV2 = (): boolean => existsSync(`${cgroupRoot}/cgroup.controllers`);

/**
 * The `CgroupParent` of a pod's containers. For systemd, the UID's hyphens are replaced, because a hyphen in a slice
 * name starts a new level of the hierarchy.
 */
export function podCgroup(driver: RuntimeVersion["cgroupDriver"], podUid: string): string {
  return driver === "systemd" ? `wherry-pod${podUid.replaceAll("-", "_")}.slice` : `/wherry/pod${podUid}`;
}

/** Where systemd keeps its units' cgroups. */
const unitsRoot = () => (hasCgroupsV2() ? cgroupRoot : `${cgroupRoot}/systemd`);

/**
 * The `CgroupParent` of a container whose pod has no cgroup, or undefined for Docker's own choice. That choice is
 * replaced only if it is the slice of the host's services, where each has a hundred times the CPU weight of a container
 * without a request. Without its drop-in, the slice would stop its containers at once in a shutdown.
 */
export const sharedCgroup = (sandboxId: string, exists: (path: string) => boolean = existsSync): string | undefined =>
  exists(containersSliceDropIn) && exists(`${unitsRoot()}/system.slice/docker-${sandboxId}.scope`)
    ? containersSlice
    : undefined;

/** The `CgroupParent` of a builder, whose low weight counts only beside the apps' containers. */
export const builderCgroup = (driver: string | undefined): string | undefined =>
  driver === "systemd" && existsSync(`${unitsRoot()}/${containersSlice}`) ? containersSlice : undefined;

/** The directory of a process's cgroup, given the text of /proc/PID/cgroup. */
function processCgroupDir(procCgroupText: string): string {
  const memory = /^\d+:memory:(.*)$/m.exec(procCgroupText)?.[1];
  return memory === undefined
    ? `${cgroupRoot}${/^0::(.*)$/m.exec(procCgroupText)?.[1] ?? ""}`
    : `${cgroupRoot}/memory${memory}`;
}

/**
 * Runs systemctl. If it is not installed, as in Wherry's container image, runs the host's systemctl through nsenter.
 */
async function systemctl(...args: string[]): Promise<void> {
  const run = (program: string, programArgs: readonly string[]) =>
    promisify(execFile)(program, programArgs, { timeout: 10_000 });
  await run("systemctl", args).catch((error: unknown) => {
    if (!(error instanceof Error && "code" in error && error.code === "ENOENT")) throw error;
    return run("nsenter", ["--target", "1", "--mount", "systemctl", ...args]);
  });
}

/** Sets the limits of the pod's cgroup `cgroupParent`. `pid` is the pod's sandbox process. */
export async function setPodLimits(pid: number, cgroupParent: string, limits: PodLimits): Promise<void> {
  const { cpuQuotaMicros, memoryBytes } = limits;
  const procCgroupText = await readFile(`/proc/${pid}/cgroup`, "utf8");
  if (/:\/\.\.(\/|$)/m.test(procCgroupText) || !existsSync(processCgroupDir(procCgroupText)))
    throw new Error(
      "Cannot set the pod's resource limits, because Wherry cannot see the host's cgroups. If it runs in a container, " +
        "start that with --cgroupns=host -v /sys/fs/cgroup:/sys/fs/cgroup",
    );
  // Lines look like "4:memory:/wherry/podUID/ID" in cgroups v1, and "0::/wherry/podUID/ID" in cgroups v2.
  const v1DirectoryOf = (controller: string) => {
    const cgroupPath = new RegExp(`^\\d+:(?:[^:]*,)?${controller}(?:,[^:]*)?:(.*)$`, "m").exec(procCgroupText)?.[1];
    return cgroupPath === undefined ? undefined : `${cgroupRoot}/${controller}${dirname(cgroupPath)}`;
  };
  const v2Directory = `${cgroupRoot}${dirname(/^0::(.*)$/m.exec(procCgroupText)?.[1] ?? "/")}`;
  if (memoryBytes !== undefined) {
    const v1Directory = v1DirectoryOf("memory");
    await writeFile(
      v1Directory ? `${v1Directory}/memory.limit_in_bytes` : `${v2Directory}/memory.max`,
      String(memoryBytes),
    );
  }
  if (cpuQuotaMicros !== undefined) {
    const v1Directory = v1DirectoryOf("cpu");
    if (v1Directory) await writeFile(`${v1Directory}/cpu.cfs_quota_us`, String(cpuQuotaMicros));
    else await writeFile(`${v2Directory}/cpu.max`, `${cpuQuotaMicros} ${periodMicros}`);
  }
  if (limits.hugePages)
    await limitHugePages(v1DirectoryOf("hugetlb"), v2Directory.slice(cgroupRoot.length), limits.hugePages);
  if (cgroupParent.endsWith(".slice")) await setSliceLimits(cgroupParent, limits);
}

/**
 * Sets the pod's hugetlb limits. As with the Kubernetes kubelet, nothing is enforced if the kernel has no hugetlb
 * controller.
 */
async function limitHugePages(
  v1Directory: string | undefined,
  v2Path: string,
  pools: NonNullable<PodLimits["hugePages"]>,
) {
  let directory = v1Directory ?? (hasCgroupsV2() ? cgroupRoot : `${cgroupRoot}/unified`);
  if (v1Directory === undefined) {
    const controllers = await readFile(`${directory}/cgroup.controllers`, "utf8").catch(() => "");
    if (!controllers.includes("hugetlb") || !basename(v2Path).includes("pod")) return;
    for (const part of v2Path.split("/").filter(Boolean)) {
      await writeFile(`${directory}/cgroup.subtree_control`, "+hugetlb");
      directory += `/${part}`;
    }
  }
  for (const { pageBytes, limitBytes } of pools) {
    const [bits, unit] = pageBytes >= 2 ** 30 ? [30, "GB"] : pageBytes >= 2 ** 20 ? [20, "MB"] : [10, "KB"];
    // Reservations are limited too, so that mmap fails immediately instead of causing a SIGBUS later.
    for (const kind of ["", "rsvd."]) {
      const file = `${directory}/hugetlb.${pageBytes / 2 ** bits}${unit}.${kind}${v1Directory ? "limit_in_bytes" : "max"}`;
      if (existsSync(file)) await writeFile(file, String(limitBytes));
    }
  }
}

/**
 * Sets the limits on the systemd slice too, because systemd would otherwise overwrite the cgroup files at its next
 * reload.
 */
async function setSliceLimits(slice: string, { cpuQuotaMicros, memoryBytes }: PodLimits): Promise<void> {
  const properties = [
    ...(memoryBytes === undefined ? [] : [`MemoryMax=${memoryBytes}`]),
    ...(cpuQuotaMicros === undefined ? [] : [`CPUQuota=${(cpuQuotaMicros * 100) / periodMicros}%`]),
  ];
  if (properties.length > 0) await systemctl("set-property", "--runtime", slice, ...properties);
}

/**
 * Limits only the swap of a container in cgroups v2, which also undoes an interrupted `squeezeCgroup`. At a reload,
 * systemd resets a limit that it was not told.
 */
export async function setSwapLimit(id: string, pid: number, bytes: number, tellsSystemd: boolean): Promise<void> {
  const directory = await containerCgroupDir(id, pid);
  if (Number(await readFile(`${directory}/memory.swap.max`, "utf8")) === 0)
    await writeFile(`${directory}/memory.max`, "max");
  if (tellsSystemd) await systemctl("set-property", "--runtime", `docker-${id}.scope`, `MemorySwapMax=${bytes}`);
  await writeFile(`${directory}/memory.swap.max`, String(bytes));
}

/** The directory of a container's cgroup in cgroups v2. Its process `pid` may be in a cgroup below that. */
export async function containerCgroupDir(id: string, pid: number): Promise<string> {
  const path = new RegExp(`^0::(.*${id}[^/\\n]*)`, "m").exec(await readFile(`/proc/${pid}/cgroup`, "utf8"))?.[1];
  if (path === undefined) throw new Error(`its process ${pid} is in another cgroup`);
  return cgroupRoot + path;
}

/** Below this, the kernel's own memory could exceed the limit, and every process would be killed. */
const minSqueezedBytes = 16 * 2 ** 20;

/**
 * Makes the kernel kill the largest process of a cgroup in cgroups v2, as it does at a limit. For a moment, the cgroup
 * may not swap, and may have half of its anonymous memory. The write of that limit returns when the cgroup fits.
 * The swap limit is lowered first and restored last, so a limit of 0 shows that this was interrupted.
 */
export async function squeezeCgroup(directory: string): Promise<void> {
  const read = (file: string) => readFile(`${directory}/${file}`, "utf8");
  const write = (file: string, value: string) => writeFile(`${directory}/${file}`, value);
  const stat = await read("memory.stat");
  const memoryMax = await read("memory.max");
  const swapMax = await read("memory.swap.max");
  const { anon = 0, shmem = 0 } = parseFlatKeyed(stat);
  try {
    await write("memory.swap.max", "0");
    await write("memory.max", String(Math.max(minSqueezedBytes, Math.floor((anon + shmem) / 2))));
  } finally {
    // The cgroup has gone if the kernel chose the container's main process.
    await write("memory.max", memoryMax)
      .then(() => write("memory.swap.max", swapMax))
      .catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "ENOENT" && error.code !== "ENODEV") throw error;
      });
  }
}

/** The limits of all pods together. */
export interface AllPodsLimits {
  readonly memoryBytes: number;
  readonly cpuShares: number;
}

/**
 * Sets the limits on the parent of all pod cgroups. If `limits` is undefined, clears any limits that an earlier run
 * set.
 */
export async function setAllPodsLimits(
  driver: RuntimeVersion["cgroupDriver"],
  limits: AllPodsLimits | undefined,
): Promise<void> {
  const isUnified = hasCgroupsV2();
  const directoryOf = (controller: string) =>
    `${cgroupRoot}${isUnified ? "" : `/${controller}`}/${driver === "systemd" ? "wherry.slice" : "wherry"}`;
  const memoryFile = `${directoryOf("memory")}/${isUnified ? "memory.max" : "memory.limit_in_bytes"}`;
  // Return if there is no earlier limit to clear. "No limit" is "max" in cgroups v2, and nearly 2^63 in cgroups v1.
  if (limits === undefined && !(Number(await readFile(memoryFile, "utf8").catch(() => "max")) < 2 ** 62)) return;
  const shares = limits?.cpuShares ?? 1024;
  // Convert shares to a cgroups v2 weight with the Kubernetes kubelet's formula.
  const weight = limits === undefined ? 100 : 1 + Math.floor(((shares - 2) * 9999) / 262_142);
  if (driver === "systemd") {
    const cpu = isUnified ? `CPUWeight=${weight}` : `CPUShares=${shares}`;
    return systemctl(
      "set-property",
      "--runtime",
      "wherry.slice",
      `MemoryMax=${limits?.memoryBytes ?? "infinity"}`,
      cpu,
    );
  }
  if (isUnified) await writeFile(`${cgroupRoot}/cgroup.subtree_control`, "+cpu +memory");
  for (const controller of ["memory", "cpu"]) await mkdir(directoryOf(controller), { recursive: true });
  await writeFile(`${directoryOf("cpu")}/cpu.${isUnified ? "weight" : "shares"}`, String(isUnified ? weight : shares));
  await writeFile(memoryFile, String(limits?.memoryBytes ?? (isUnified ? "max" : -1)));
}

/**
 * Removes a pod's cgroup, which Docker leaves behind. The pod must have stopped, because stopping a slice kills its
 * processes.
 */
export async function removePodCgroup(cgroupParent: string): Promise<void> {
  if (cgroupParent.endsWith(".slice")) {
    await systemctl("stop", basename(cgroupParent)).catch(() => undefined);
    // Remove the drop-in files that `set-property` created. Without --no-reload, `revert` would also reload all of
    // systemd.
    await systemctl("revert", "--no-reload", basename(cgroupParent)).catch(() => undefined);
    return;
  }
  const selfCgroups = await readFile("/proc/self/cgroup", "utf8");
  const controllers = [...selfCgroups.matchAll(/^\d+:(?:name=)?([^:]*):/gm)].map((match) => match[1] ?? "");
  for (const controller of [...controllers, "unified"])
    await rmdir(`${cgroupRoot}/${controller}${cgroupParent}`).catch(() => undefined);
}

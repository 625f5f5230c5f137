/** Finds and kills the processes of an isolated test host. */
import { readdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from "node:fs";
import { eventually } from "./command.ts";

/** Returns undefined if the process has exited meanwhile. */
function unlessExited<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

/** A file in /proc/PID, or "" if the process has exited. */
export const procFile = (pid: number, name: string): string =>
  unlessExited(() => readFileSync(`/proc/${pid}/${name}`, "utf8")) ?? "";

const allProcesses = () => readdirSync("/proc").map(Number).filter(Number.isInteger);

export function processesInNamespace(name: string): number[] {
  const link = `net:[${statSync(`/var/run/netns/${name}`).ino}]`;
  return allProcesses().filter((pid) => unlessExited(() => readlinkSync(`/proc/${pid}/ns/net`)) === link);
}

/** Kills the processes of a network namespace and of the given containers. None of them sees another one exit. */
export async function killHost(namespace: string, containerIds: readonly string[]): Promise<void> {
  const isInContainer = (pid: number) => {
    const cgroups = procFile(pid, "cgroup");
    return containerIds.some((id) => cgroups.includes(id)) && procFile(pid, "cmdline") !== "";
  };
  await eventually(`the processes of ${namespace} to exit`, () => {
    const pids = [...processesInNamespace(namespace), ...allProcesses().filter(isInContainer)];
    const freezers = pids
      .filter(isInContainer)
      .flatMap((pid) => /:freezer:(.+)/.exec(procFile(pid, "cgroup"))?.[1] ?? []);
    for (const signal of ["SIGSTOP", "SIGKILL"]) for (const pid of pids) unlessExited(() => process.kill(pid, signal));
    // With cgroups v1, a frozen process exits only when it is thawed.
    for (const path of freezers)
      unlessExited(() => writeFileSync(`/sys/fs/cgroup/freezer${path}/freezer.state`, "THAWED"));
    return pids.length === 0;
  });
}

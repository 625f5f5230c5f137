/** The processes of one node, and the CPU time that they use. Unlike the host's total, it excludes other work. */
import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { basename } from "node:path";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";

export const roles = ["own processes", "dockerd", "containerd", "shims"] as const;
export type Role = (typeof roles)[number];

function roleOf(program: string): Role {
  if (program === "dockerd" || program === "containerd") return program;
  return program === "containerd-shim-runc-v2" || program === "runc" ? "shims" : "own processes";
}

/** Skips processes that exit while they are read. */
function eachProcess<T>(read: (pid: number) => T[]): T[] {
  return readdirSync("/proc").flatMap((name) => {
    try {
      return /^\d+$/.test(name) ? read(Number(name)) : [];
    } catch {
      return [];
    }
  });
}

/** The processes in the host's network namespace. This excludes the processes of pods. */
export function processesIn(host: DockerInNamespace): { pid: number; role: Role }[] {
  const namespace = `net:[${statSync(`/var/run/netns/${host.name}`).ino}]`;
  return eachProcess((pid) =>
    readlinkSync(`/proc/${pid}/ns/net`) === namespace
      ? [{ pid, role: roleOf(basename(readlinkSync(`/proc/${pid}/exe`))) }]
      : [],
  );
}

/** The pause process of each pod, which is in the pod's network namespace. */
export function sandboxesOf(host: DockerInNamespace): number[] {
  const shims = new Set(processesIn(host).flatMap(({ pid, role }) => (role === "shims" ? [pid] : [])));
  return eachProcess((pid) => {
    const parent = /^\d+ \(pause\) \S (\d+)/.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))?.[1];
    return shims.has(Number(parent)) ? [pid] : [];
  });
}

/**
 * The CPU time of each role so far, including exited child processes. A container's process starts as runc, so it is
 * attributed to its shim.
 */
export function cpuMsByRole(host: DockerInNamespace): Map<Role, number> {
  const known = new Map(processesIn(host).map(({ pid, role }) => [pid, role]));
  const totals = new Map<Role, number>();
  const all = eachProcess((pid) => {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // proc(5), from the third field on: ppid is the 4th, and utime, stime, cutime and cstime are the 14th to 17th.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
    return [{ role: known.get(pid) ?? known.get(Number(fields[1])), ms: ticks * 10 }];
  });
  for (const { role, ms } of all) if (role !== undefined) totals.set(role, (totals.get(role) ?? 0) + ms);
  return totals;
}

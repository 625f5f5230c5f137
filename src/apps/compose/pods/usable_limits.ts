/** Refuses the limits that Docker or the kernel would refuse only after the service's old container has stopped. */
import type { ServiceSpec } from "../project/service_spec.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import { byteCount } from "../syntax/units.ts";

const minMemoryBytes = 6 << 20;
const maxBytes = 2 ** 50;
/** Far above any server, and below the largest quota of a cgroup. */
const maxCpus = 1_000_000;
/** PID_MAX_LIMIT. */
const maxPids = 4_194_304;
/** The largest value of fs.nr_open. Even root cannot make the number of open files unlimited. */
const maxOpenFiles = 2_147_483_584;
/** With fewer, runc cannot load the seccomp filter. */
const minOpenFiles = 11;

export function cpuLimitOf({ deploy, cpus, cpu_quota: quota = 0, cpu_period: period }: ServiceSpec) {
  return deploy?.resources?.limits?.cpus ?? cpus ?? (quota > 0 ? String(quota / (period || 100_000)) : undefined);
}

function memoryProblem(where: string, spec: ServiceSpec): string | undefined {
  const { limits, reservations } = spec.deploy?.resources ?? {};
  const limit = limits?.memory ?? spec.mem_limit ?? "0";
  const reservation = reservations?.memory ?? spec.mem_reservation ?? "0";
  const bytes = byteCount(limit, where);
  if (bytes === 0) return undefined;
  const advice = /^\d+$/.test(limit)
    ? `A number without a unit means bytes: write ${limit}m for megabytes`
    : "Raise it";
  if (bytes < minMemoryBytes) return `the memory limit ${limit} is below Docker's minimum of 6m. ${advice}`;
  if (bytes > maxBytes) return `the memory limit ${limit} is too large. Check its unit, or remove it`;
  if (byteCount(reservation, where) <= bytes) return undefined;
  return `the memory reservation ${reservation} is above the limit ${limit}. Lower it, or raise the limit`;
}

function cpuProblem(spec: ServiceSpec): string | undefined {
  const limit = Number(cpuLimitOf(spec));
  const reservation = Number(spec.deploy?.resources?.reservations?.cpus);
  if (limit > maxCpus) return `the limit of ${limit} CPUs is too large. Give a number of cores, such as 0.5`;
  const isAbove = limit > 0 && reservation > limit;
  if (!isAbove) return undefined;
  return `the reservation of ${reservation} CPUs is above the limit ${limit}. Lower it, or raise the limit`;
}

function pidsProblem(spec: ServiceSpec): string | undefined {
  const limit = spec.deploy?.resources?.limits?.pids ?? spec.pids_limit ?? 0;
  if (limit <= 0 || (Number.isInteger(limit) && limit <= maxPids)) return undefined;
  return `the limit of ${limit} processes is not a whole number up to ${maxPids}. For no limit, write -1`;
}

function openFilesProblem({ ulimits }: ServiceSpec): string | undefined {
  const nofile = ulimits?.nofile;
  if (nofile === undefined) return undefined;
  const values = typeof nofile === "number" ? [nofile] : [nofile.soft, nofile.hard];
  const refused = values.find((value) => value < minOpenFiles || value > maxOpenFiles);
  if (refused === undefined) return undefined;
  return `no container can start with the ulimit nofile ${refused}. Give a number of open files, such as 65536`;
}

/** Throws ComposeError. */
export function requireUsableLimits(where: string, spec: ServiceSpec): void {
  const problem = memoryProblem(where, spec) ?? cpuProblem(spec) ?? pidsProblem(spec) ?? openFilesProblem(spec);
  if (problem !== undefined) throw ComposeError.at(where, `: ${problem}`);
}

/** Formats the comparison with etcd as a table. */
import { cpus } from "node:os";
import type { Entry, Measured, Row } from "./compare.ts";
import type { MemberMemory } from "./member_memory.ts";

const cores = cpus().length;

/** The target ratio of Wherry's put throughput to etcd's, by number of clients. */
const putAims: Readonly<Record<number, number>> = { 1: 1.0, 16: 1.5, 128: 2, 1000: 2 };
const readAim = 2;

function aimOf({ operation, clients }: Row): number | undefined {
  if (operation === "put") return putAims[clients];
  return operation === "get" || operation === "range" ? readAim : undefined;
}

const columns = [
  ["members", 7],
  ["load", 6],
  ["clients", 7],
  ["wherry/s", 9],
  ["etcd/s", 10],
  ["ratio", 6],
  ["aim", 4],
  ["p50 ms", 14],
  ["p99 ms", 14],
  ["CPU µs/op", 12],
  ["written B/op", 14],
  ["limit", 16],
] as const;

export function header(): string {
  return columns.map(([name, width]) => name.padStart(width)).join(" ");
}

const short = (value: number) => (Number.isNaN(value) ? "?" : value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0));

export function line(entry: Entry): string {
  if ("when" in entry) {
    const megabytes = ({ resident, anonymous }: MemberMemory) =>
      `${short(resident / 1e6)} MB (${short(anonymous / 1e6)} anonymous)`;
    const { members, when, wherry, etcd } = entry;
    return `memory per member, ${members} members, ${when}: wherry ${megabytes(wherry)}, etcd ${megabytes(etcd)}`;
  }
  if ("inProcess" in entry) {
    const { perSecond, p50Ms, p99Ms, serverMicros, writtenBytes } = entry.inProcess;
    return row([
      entry.members,
      entry.operation,
      entry.clients,
      Math.round(perSecond),
      "in process",
      "",
      "",
      short(p50Ms),
      short(p99Ms),
      short(serverMicros),
      short(writtenBytes),
      "",
    ]);
  }
  const { wherry, etcd, limit } = entry;
  const both = (of: (measured: Measured) => number) => `${short(of(wherry))} ${short(of(etcd))}`;
  const limits = limit.wherry === limit.etcd ? limit.wherry : `${limit.wherry || "-"}/${limit.etcd || "-"}`;
  return row([
    entry.members,
    entry.operation,
    entry.clients,
    Math.round(wherry.perSecond),
    Math.round(etcd.perSecond),
    entry.ratio.toFixed(2),
    aimOf(entry) ?? "",
    both(({ p50Ms }) => p50Ms),
    both(({ p99Ms }) => p99Ms),
    both(({ serverMicros }) => serverMicros),
    both(({ writtenBytes }) => writtenBytes),
    limits,
  ]);
}

function row(cells: readonly (string | number)[]): string {
  return cells.map((cell, at) => String(cell).padStart(columns[at]?.[1] ?? 0)).join(" ");
}

export const legend = `In each pair, Wherry's value comes first and etcd's second.
Clients are spread over the members; a single client connects to the leader.
watch: the events delivered, and the time from the start of a write to each event.
CPU: user and system time of the member processes, per operation.
written: bytes written to the block device per operation, including the file system's journal.
limit: the bottleneck.
  clients  The client processes were saturated, so the true ratio is further from 1.
  machine  Members and clients together used all ${cores} cores, so the true ratio is further from 1.
  server   The members were saturated (a Wherry member has one thread).
  others   Unrelated processes used over a fifth of the CPU, so the results are unreliable.`;

import { anonymousSize, residentSetSize } from "../stats.ts";

/** The mean memory use per member, in bytes. */
export interface MemberMemory {
  /** The RSS. For etcd, it includes the pages of the memory-mapped database that have been read. */
  readonly resident: number;
  /** Memory that is not file-backed, so the kernel cannot reclaim it. */
  readonly anonymous: number;
}

export function memoryOf(pids: readonly number[]): MemberMemory {
  const mean = (of: (pid: number) => number) => pids.reduce((sum, pid) => sum + of(pid), 0) / pids.length;
  return { resident: mean(residentSetSize), anonymous: mean(anonymousSize) };
}

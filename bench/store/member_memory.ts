import { anonymousMemory, residentSetSize } from "../stats.ts";

/** Bytes a member. */
export interface MemberMemory {
  /** As if nobody else ran the same executable: etcd's database, which it maps, is in it as far as it was read. */
  readonly resident: number;
  /** What is no file's: the kernel cannot take it back. */
  readonly anonymous: number;
}

export function memoryOf(pids: readonly number[]): MemberMemory {
  const mean = (of: (pid: number) => number) => pids.reduce((sum, pid) => sum + of(pid), 0) / pids.length;
  return { resident: mean(residentSetSize), anonymous: mean(anonymousMemory) };
}

import { readFile } from "node:fs/promises";

/**
 * Returns the memory usage of a process's cgroup in bytes, excluding the file cache that the kernel can drop
 * immediately.
 */
export async function workingSetOf(pid: number): Promise<number> {
  const procCgroupText = await readFile(`/proc/${pid}/cgroup`, "utf8");
  const v1MemoryPath = /^\d+:memory:(.*)$/m.exec(procCgroupText)?.[1];
  const directory =
    v1MemoryPath === undefined ? (/^0::(.*)$/m.exec(procCgroupText)?.[1] ?? "") : `/memory${v1MemoryPath}`;
  const read = (file: string) => readFile(`/sys/fs/cgroup${directory}/${file}`, "utf8");
  const used = Number(await read(v1MemoryPath === undefined ? "memory.current" : "memory.usage_in_bytes"));
  return used - Number(/^inactive_file (\d+)$/m.exec(await read("memory.stat"))?.[1] ?? 0);
}

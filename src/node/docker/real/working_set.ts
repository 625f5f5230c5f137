import { readFile } from "node:fs/promises";

/**
 * Returns the memory usage of a process's cgroup in bytes, excluding the file cache that the kernel can drop
 * immediately.
 */
export async function workingSetOf(pid: number): Promise<number> {
  const groups = await readFile(`/proc/${pid}/cgroup`, "utf8");
  const v1 = /^\d+:memory:(.*)$/m.exec(groups)?.[1];
  const directory = v1 === undefined ? (/^0::(.*)$/m.exec(groups)?.[1] ?? "") : `/memory${v1}`;
  const read = (file: string) => readFile(`/sys/fs/cgroup${directory}/${file}`, "utf8");
  const used = Number(await read(v1 === undefined ? "memory.current" : "memory.usage_in_bytes"));
  return used - Number(/^inactive_file (\d+)$/m.exec(await read("memory.stat"))?.[1] ?? 0);
}

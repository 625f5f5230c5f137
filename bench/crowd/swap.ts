/** A swap file and zswap for the length of a run. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statfsSync, writeFileSync } from "node:fs";
import { planSwap } from "../../src/cluster/installation/swap_plan.ts";
import { must } from "../../test/e2e/support/command.ts";
import { inMb, meminfo } from "./counters.ts";

const zswapDirectory = "/sys/module/zswap/parameters";

export const activeSwap = (): string[] => readFileSync("/proc/swaps", "utf8").match(/^\/\S+/gm) ?? [];

/** The size of the swap file that the installer would offer a server with this memory and the disk of `directory`. */
export function offeredSwapBytes(directory: string, memoryBytes: number): number {
  const { bsize, blocks, bavail } = statfsSync(directory);
  const disk = { type: "ext4", devices: [], sizeBytes: blocks * bsize, availableBytes: bavail * bsize };
  const plan = planSwap({
    memoryBytes,
    activeSwap: [],
    swapBytes: 0,
    isContainer: false,
    hasSystemd: true,
    hasZswap: true,
    disk,
  });
  if (plan.kind !== "add") throw new Error(`${directory} has no room for a swap file: free some space`);
  return plan.sizeBytes;
}

/** zswap's limit is a whole percentage of the host's memory, so it is scaled to the server's. */
function zswapSettings(memoryBytes: number): Record<string, string> {
  if (!existsSync(zswapDirectory)) return {};
  const percent = Math.max(1, Math.round((20 * memoryBytes) / meminfo("MemTotal")));
  return { max_pool_percent: String(percent), enabled: "Y" };
}

export interface Swap {
  readonly description: string;
  /** Removes the file and restores zswap's settings. It may be called again. */
  remove(): Promise<void>;
}

/** A shell undoes the changes when its standard input closes, so they are undone even if this process is killed. */
export async function addSwap(path: string, bytes: number, memoryBytes: number): Promise<Swap> {
  const settings = Object.entries(zswapSettings(memoryBytes)).map(([name, value]) => {
    const file = `${zswapDirectory}/${name}`;
    return { file, value, old: readFileSync(file, "utf8").trim() };
  });
  const undo = [
    "read -r _",
    ...settings.map(({ file, old }) => `echo ${old} >${file}`),
    // swapoff fails while the locker is still returning its memory.
    'for _ in 1 2 3 4 5 6; do grep -qF "$0" /proc/swaps || break; swapoff "$0" || sleep 5; done',
    'rm -f "$0"',
  ];
  const shell = spawn("sh", ["-c", undo.join("\n"), path], { detached: true, stdio: ["pipe", "ignore", "inherit"] });
  const exited = once(shell, "exit");
  const remove = async () => {
    shell.stdin.end();
    await exited;
    if (existsSync(path)) throw new Error(`Cannot remove the swap file: run "swapoff ${path}", and delete it`);
  };
  try {
    writeFileSync(path, "", { mode: 0o600, flag: "wx" });
    await must("fallocate", ["--length", String(bytes), path]);
    await must("mkswap", [path]);
    await must("swapon", [path]);
    for (const { file, value } of settings) writeFileSync(file, value);
  } catch (error) {
    await remove();
    throw error;
  }
  const poolBytes = (Number(zswapSettings(memoryBytes).max_pool_percent) / 100) * meminfo("MemTotal");
  const zswap = settings.length === 0 ? "no zswap" : `zswap in up to ${inMb(poolBytes)}`;
  return { description: `a swap file of ${inMb(bytes)}, and ${zswap}`, remove };
}

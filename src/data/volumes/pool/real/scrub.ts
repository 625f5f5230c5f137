/**
 * Scrubs the pool (the node's btrfs file system for replicated volumes): reads all of it to verify its checksums, and
 * writes the result (a `ScrubRecord`) to scrub.json in the pool.
 */
import { writeFile } from "node:fs/promises";
import { z } from "zod";
import { KeyedMutex } from "../../../../node/csi/keyed_mutex.ts";
import { PoolError } from "../pool.ts";
import { btrfs, run, showSubvolume } from "./btrfs.ts";
import type { BtrfsCounters } from "./counters.ts";
import { readText, writeAtomically } from "./files.ts";
import { removeWithSubvolumes } from "./subvolume_removal.ts";

const hourMs = 3_600_000;
const intervalMs = 7 * 24 * hourMs;
/**
 * The scrub interval after errors were found. It is shorter, so that a damage report is cleared soon after a repair.
 */
const intervalAfterErrorsMs = 24 * hourMs;
const timeoutMs = 72 * hourMs;
/** The scrub's speed limit. It is needed because most I/O schedulers ignore the scrub's idle I/O priority. */
const bytesPerSecond = 64 * 2 ** 20;

const ScrubRecord = z.object({
  /**
   * When the last scrub finished. `saveDamage` resets this time to 0, which marks the pool as due for a scrub until a
   * scrub runs to completion.
   */
  finishedAtMs: z.number(),
  /** Blocks that could not be read or repaired. */
  errors: z.number(),
  /** The kernel's device error count after the scrub. A higher count later means that a read has failed since. */
  deviceErrors: z.number(),
  damaged: z.array(
    z.object({
      volume: z.string(),
      /** "data" is the writable volume, and "copy" is a replica of another node's volume. */
      part: z.enum(["data", "copy"]),
      file: z.string(),
      /**
       * The ID of the newest subvolume that is damaged. Subvolumes with a higher ID were created after the damage was
       * found.
       */
      lastSubvolume: z.number(),
    }),
  ),
});
export type ScrubRecord = z.infer<typeof ScrubRecord>;
export type Damage = ScrubRecord["damaged"][number];

export interface ScrubTarget {
  readonly volume: string;
  /**
   * Calls `use` with the path of the volume's data or, on a standby node, of its newest copy. The path cannot be
   * deleted during the call. Returns false if this node has neither the data nor a copy.
   */
  withLockedPath(use: (path: string, part: Damage["part"]) => Promise<void>): Promise<boolean>;
}

const recordPath = (root: string) => `${root}/scrub.json`;

/** Reads the result of the last scrub. Returns undefined if it is missing or unreadable, which triggers a new scrub. */
export async function readScrubRecord(root: string): Promise<ScrubRecord | undefined> {
  try {
    return ScrubRecord.parse(JSON.parse((await readText(recordPath(root))) ?? ""));
  } catch {
    return undefined;
  }
}

const recordLocks = new KeyedMutex();

function updateScrubRecord(root: string, change: (record: ScrubRecord) => Partial<ScrubRecord>): Promise<void> {
  return recordLocks.run(root, async () => {
    const record = (await readScrubRecord(root)) ?? { finishedAtMs: 0, errors: 0, deviceErrors: 0, damaged: [] };
    await writeAtomically(recordPath(root), JSON.stringify({ ...record, ...change(record) }));
  });
}

/**
 * Saves the damage found in a volume, replacing the volume's previous entry. Also marks the pool as due for a scrub.
 * The caller must hold the volume's lock.
 */
export function saveDamage(root: string, damage: Damage): Promise<void> {
  return updateScrubRecord(root, ({ errors, damaged }) => ({
    finishedAtMs: 0,
    errors: Math.max(errors, 1),
    damaged: [...damaged.filter(({ volume }) => volume !== damage.volume), damage],
  }));
}

export async function isScrubDue(root: string, counters: BtrfsCounters): Promise<boolean> {
  const record = await readScrubRecord(root);
  if (record === undefined) return true;
  const ageMs = Math.abs(Date.now() - record.finishedAtMs);
  // New read errors trigger a scrub. If damage is already known, they trigger at most one scrub per hour. Otherwise, a
  // pod that keeps reading a damaged file would cause back-to-back scrubs.
  if ((record.errors === 0 || ageMs >= hourMs) && (await counters.deviceErrorCount()) > record.deviceErrors)
    return true;
  return ageMs >= (record.errors > 0 ? intervalAfterErrorsMs : intervalMs);
}

export async function scrub(
  root: string,
  counters: BtrfsCounters,
  targets: readonly ScrubTarget[],
  stopSignal: AbortSignal,
) {
  const signal = AbortSignal.any([stopSignal, AbortSignal.timeout(timeoutMs)]);
  const scratchSnapshot = `${root}/scrub`;
  await removeWithSubvolumes(scratchSnapshot);
  const errors = await scrubAndCountErrors(root, counters, signal);
  const damagedVolumes = new Set<string>();
  // A scrub names the damaged files only in the kernel's log, so each volume is read to find them.
  for (const { volume, withLockedPath } of errors > 0 ? targets : []) {
    // Check a private snapshot, because replication replaces its own snapshots every few seconds.
    if (!(await withLockedPath(async (path) => void (await btrfs("subvolume", "snapshot", path, scratchSnapshot)))))
      continue;
    try {
      const file = await firstUnreadableFile(scratchSnapshot, signal);
      if (file === undefined) continue;
      // Replication may have received newer snapshots during the check, and they share the damaged blocks. Look up the
      // path again, so that the damage is recorded for the newest subvolume.
      await withLockedPath(async (path, part) => {
        damagedVolumes.add(volume);
        await saveDamage(root, { volume, part, file, lastSubvolume: (await showSubvolume(path)).id });
      });
    } finally {
      await removeWithSubvolumes(scratchSnapshot);
    }
  }
  const deviceErrors = await counters.deviceErrorCount();
  await updateScrubRecord(root, ({ damaged }) => ({
    finishedAtMs: Date.now(),
    errors,
    deviceErrors,
    damaged: damaged.filter(({ volume }) => damagedVolumes.has(volume)),
  }));
}

async function scrubAndCountErrors(root: string, counters: BtrfsCounters, signal: AbortSignal): Promise<number> {
  // Limit the speed only on devices that have no limit yet.
  const speedLimitFiles: string[] = [];
  for (const device of await counters.devices())
    if ((await readText(`${device}/scrub_speed_max`))?.trim() === "0")
      speedLimitFiles.push(`${device}/scrub_speed_max`);
  const setSpeed = (speed: number) => Promise.allSettled(speedLimitFiles.map((file) => writeFile(file, String(speed))));
  // Cancel the scrub explicitly, because the kernel continues it even if the process is killed.
  const cancel = () => void btrfs("scrub", "cancel", root).catch(() => undefined);
  signal.addEventListener("abort", cancel);
  await setSpeed(bytesPerSecond);
  try {
    // -c 3 is the idle I/O class. The exit code is 3 if there are uncorrectable errors.
    const { stdout } = await run("btrfs", ["scrub", "start", "-B", "-R", "-c", "3", root], {
      signal,
      successExitCodes: [0, 3],
    });
    const count = /uncorrectable_errors: (\d+)/.exec(stdout)?.[1];
    if (count === undefined || /\b(aborted|interrupted|canceled)\b/.test(stdout))
      throw new PoolError("Failed", `the scrub of ${root} did not finish: ${stdout.trim().replace(/\s+/g, " ")}`);
    return Number(count);
  } finally {
    signal.removeEventListener("abort", cancel);
    await setSpeed(0);
  }
}

/**
 * Reads the files of a new snapshot and returns the first that fails. The files of a new snapshot are not in the page
 * cache, so every read reaches the disk and verifies the checksum.
 */
async function firstUnreadableFile(path: string, signal: AbortSignal): Promise<string | undefined> {
  const script = 'cat -- "$@" >/dev/null 2>&1 || for f; do cat -- "$f" >/dev/null 2>&1 || { echo "$f"; break; }; done';
  const find = ["find", path, "-xdev", "-type", "f", "-exec", "sh", "-c", script, "sh", "{}", "+"];
  const { stdout, stderr } = await run("ionice", ["-c", "3", ...find], { signal, successExitCodes: [0, 1] });
  if (stdout !== "") return stdout.split("\n")[0]?.slice(path.length + 1);
  return stderr.includes("Input/output error") ? "." : undefined;
}

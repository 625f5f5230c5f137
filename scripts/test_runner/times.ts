/** How long each test file takes on two cores. The runner starts the longest first, so that no lane ends alone. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import type { TestFile } from "./test_files.ts";

const storedPath = join(import.meta.dirname, "times.json");
const Times = z.record(z.string(), z.number());

/** Seconds by path. For a simulation they are CPU seconds, because it waits for nothing else. */
export const storedTimes = Times.parse(JSON.parse(readFileSync(storedPath, "utf8")));

/** For a file without a stored time. An end-to-end file may be long, so it starts early. */
const typicalSeconds = { unit: 0.5, sim: 10, soak: 130, e2e: 120 } as const;

export const secondsOf = ({ path, kind }: TestFile, times = storedTimes): number => times[path] ?? typicalSeconds[kind];

export const totalSeconds = (files: readonly TestFile[], times = storedTimes): number =>
  files.reduce((sum, file) => sum + secondsOf(file, times), 0);

/**
 * Cuts the files into batches of up to `size` files or about `maxSeconds`. The batches keep the files' order and do
 * not depend on the run, so a file always follows the same files in its process.
 */
export function batchesOf(files: readonly TestFile[], size: number, maxSeconds: number, times = storedTimes) {
  const batches: TestFile[][] = [];
  for (const file of files) {
    const last = batches.at(-1);
    if (last !== undefined && last.length < size && totalSeconds([...last, file], times) <= maxSeconds) last.push(file);
    else batches.push([file]);
  }
  return batches;
}

/** Replaces the times of the files that have run, and drops those of files that no longer exist. */
export function saveTimes(measured: ReadonlyMap<string, number>, existing: readonly TestFile[]): void {
  const entries = existing.flatMap(({ path }) => {
    const seconds = measured.get(path) ?? storedTimes[path];
    return seconds === undefined ? [] : [[path, seconds < 1 ? Number(seconds.toFixed(1)) : Math.round(seconds)]];
  });
  writeFileSync(storedPath, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}

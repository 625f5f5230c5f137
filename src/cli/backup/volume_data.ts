/**
 * Backs up volume data for `wherry backup now`, and defines the related flags. Progress and results go to standard
 * error.
 */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { addBackupToHistory } from "../../data/volumes/backup/destination_history.ts";
import { prepareVolumeBackup, type VolumeBackupOptions } from "../../data/volumes/backup/prepare_backup.ts";
import {
  describeMissingData,
  describeOutcome,
  describeProgress,
  type OverallResult,
  overallResultOf,
} from "../../data/volumes/backup/report.ts";
import type { BackupProgress } from "../../data/volumes/backup/volume_backup.ts";
import { describeError } from "../../env/log.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

const minMemoryBytes = 128 * 1024 ** 2;

function parseSize(text: string, minBytes: number, advice: string): number {
  const quantity = tryParseQuantity(text);
  const bytes = quantity === undefined ? 0 : integerValue(quantity);
  if (bytes >= minBytes && Number.isSafeInteger(bytes)) return bytes;
  throw new InvalidArgumentError(advice);
}

export const memoryLimitOption = new Option(
  "--memory-limit <size>",
  "Stop restic if it uses more memory than this (default: 512Mi)",
).argParser((text) => parseSize(text, minMemoryBytes, "It must be a size of at least 128Mi, such as 1Gi."));

export const dumpLimitOption = new Option(
  "--dump-limit <size>",
  "Fail a dump that is larger than this (default: 1Ti)",
).argParser((text) => parseSize(text, 1024, "It must be a size of at least 1Ki, such as 50Gi."));

export const commandLimitOption = new Option(
  "--command-limit <duration>",
  "Stop a namespace's backup commands after this total time on a node (default: 8h)",
).argParser((text): number => {
  const limitMs = Math.round(parseGoDurationMs(text) ?? 0);
  if (limitMs >= 1000 && limitMs <= 7 * 24 * 3_600_000) return limitMs;
  throw new InvalidArgumentError("It must be a duration from 1s to 168h, such as 2h.");
});

/**
 * Prepares the backup of volume data. Call this before creating the archive, and call the returned `save` after storing
 * the archive. If the backup fails, `save` prints the error and returns "failed" instead of throwing.
 */
export async function prepareVolumeDataBackup(
  cli: Cli,
  options: Pick<VolumeBackupOptions, "target" | "destination" | "encryption" | "settings">,
): Promise<{ readonly hasVolumeData: boolean; save(backupName: string, sha256: string): Promise<OverallResult> }> {
  const output = new ProgressOutput(cli);
  const cluster = await connectVolumeCluster(cli);
  const preparation = prepareVolumeBackup({
    ...cluster,
    ...options,
    random: cli.env.random,
    signal: new AbortController().signal,
    onProgress: (progress) => output.show(progress),
  });
  const { hasVolumeData = false } = (await preparation.catch(() => undefined)) ?? {};
  const save = async (backupName: string, sha256: string): Promise<OverallResult> => {
    try {
      const report = await (await preparation).save(backupName, sha256);
      for (const { severity, text } of describeMissingData(report))
        await output.printLine(severity === "error" ? text : `${severity}: ${text}`);
      const verdict = overallResultOf(report);
      if (verdict !== "saved")
        await output.printLine(
          "WARNING: this backup is INCOMPLETE. It has the cluster's objects, but see the lines above",
        );
      await output.flush();
      if (hasVolumeData) await addBackupToHistory(cluster.client, options.destination, backupName);
      return verdict;
    } catch (error) {
      await output.printLine(
        `error: the cluster's objects were saved, but not all volume data: ${describeError(error)}`,
      );
      return "failed";
    }
  };
  return { hasVolumeData, save };
}

const logIntervalMs = 30_000;

/** On a terminal, one line shows the current progress. Otherwise, progress is printed every 30 seconds. */
class ProgressOutput {
  readonly #cli: Cli;
  #pendingWrites = Promise.resolve();
  #loggedAtMs: number;

  constructor(cli: Cli) {
    this.#cli = cli;
    this.#loggedAtMs = cli.env.clock.monotonicMs();
  }

  show(progress: BackupProgress): void {
    const { terminal, clock } = this.#cli.env;
    if ("finished" in progress) {
      // Print an item now only if it was saved. `gap` is set if it was not, and those items are reported at the end.
      if (progress.finished.gap === undefined) void this.printLine(describeOutcome(progress.finished));
    } else if (terminal.outputIsTerminal)
      void this.#write(printable(describeProgress(progress)).slice(0, (terminal.size()?.columns || 80) - 1));
    else if (clock.monotonicMs() - this.#loggedAtMs >= logIntervalMs) {
      this.#loggedAtMs = clock.monotonicMs();
      void this.printLine(describeProgress(progress));
    }
  }

  printLine(text: string): Promise<void> {
    return this.#write(`${printable(text)}\n`);
  }

  flush(): Promise<void> {
    return this.#pendingWrites;
  }

  #write(text: string): Promise<void> {
    const { terminal } = this.#cli.env;
    const clear = terminal.outputIsTerminal ? "\r\u001b[K" : "";
    // A closed standard error must not abort the backup.
    this.#pendingWrites = this.#pendingWrites.then(() => terminal.writeError(clear + text)).catch(() => undefined);
    return this.#pendingWrites;
  }
}

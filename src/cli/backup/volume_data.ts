/** The flags of `wherry backup now` for volume data, and its progress and results, which go to standard error. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import {
  describeMissingData,
  describeOutcome,
  describeProgress,
  type OverallResult,
  overallResultOf,
  type VolumeBackupReport,
} from "../../data/volumes/backup/report.ts";
import type { BackupProgress } from "../../data/volumes/backup/volume_backup.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";

const minMemoryBytes = 128 * 1024 ** 2;

function parseSize(text: string, minBytes: number, advice: string): number {
  const quantity = tryParseQuantity(text);
  const bytes = quantity === undefined ? 0 : integerValue(quantity);
  if (bytes >= minBytes && Number.isSafeInteger(bytes)) return bytes;
  throw new InvalidArgumentError(advice);
}

export const memoryLimitOption = new Option(
  "--memory-limit <size>",
  "Stop restic if it uses more memory than this (default: 512Mi, or less on a server below 1 GB)",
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

const logIntervalMs = 30_000;

/** On a terminal, one line shows the current progress. Otherwise, progress is printed every 30 seconds. */
export class VolumeDataOutput {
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
      if (progress.finished.gap === undefined) void this.#printLine(describeOutcome(progress.finished));
    } else if (terminal.outputIsTerminal)
      void this.#write(printable(describeProgress(progress)).slice(0, (terminal.size()?.columns || 80) - 1));
    else if (clock.monotonicMs() - this.#loggedAtMs >= logIntervalMs) {
      this.#loggedAtMs = clock.monotonicMs();
      void this.#printLine(describeProgress(progress));
    }
  }

  /** Prints what is missing from the backup, and waits for all output. */
  async finish(report: VolumeBackupReport): Promise<OverallResult> {
    for (const { severity, text } of describeMissingData(report))
      void this.#printLine(severity === "error" ? text : `${severity}: ${text}`);
    const result = overallResultOf(report);
    if (result !== "saved")
      void this.#printLine("WARNING: this backup is INCOMPLETE. It has the cluster's objects, but see the lines above");
    await this.#pendingWrites;
    return result;
  }

  #printLine(text: string): Promise<void> {
    return this.#write(`${printable(text)}\n`);
  }

  #write(text: string): Promise<void> {
    const { terminal } = this.#cli.env;
    const clear = terminal.outputIsTerminal ? "\r\u001b[K" : "";
    // A closed standard error must not abort the backup.
    this.#pendingWrites = this.#pendingWrites.then(() => terminal.writeError(clear + text)).catch(() => undefined);
    return this.#pendingWrites;
  }
}

/** The volume half of `wherry backup now`: its flags, progress and report. All of it goes to standard error. */
import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { describeError } from "../../env/log.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import type { BackupProgress } from "../../volumes/backup/operations.ts";
import { describeProgress, describeResult, describeUnsupported } from "../../volumes/backup/report.ts";
import { prepareVolumeBackup, type VolumeBackupOptions } from "../../volumes/backup/volume_backup.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { volumeCluster } from "../volumes/volume_cluster.ts";

const leastMemoryBytes = 128 * 1024 ** 2;

export const memoryLimitOption = new Option(
  "--memory-limit <size>",
  "Stop restic if it uses more memory than this (default: 512Mi)",
).argParser((text): number => {
  const quantity = tryParseQuantity(text);
  const bytes = quantity === undefined ? 0 : integerValue(quantity);
  if (bytes >= leastMemoryBytes && Number.isSafeInteger(bytes)) return bytes;
  throw new InvalidArgumentError("It must be a size of at least 128Mi, such as 1Gi.");
});

/** "unavailable": nothing failed, except on nodes that lack restic or do not see the destination. */
export type VolumeOutcome = "saved" | "unavailable" | "failed";

/** Call this before the archive is taken, and the returned function when it is stored. Neither rejects. */
export async function prepareVolumeData(
  cli: Cli,
  options: Pick<VolumeBackupOptions, "target" | "destination" | "encryption">,
): Promise<{ readonly hasVolumeData: boolean; save(backup: string): Promise<VolumeOutcome> }> {
  const output = new ProgressOutput(cli);
  const prepared = prepareVolumeBackup({
    ...(await volumeCluster(cli)),
    ...options,
    random: cli.env.random,
    signal: new AbortController().signal,
    onProgress: (progress) => output.show(progress),
  });
  const { hasVolumeData = false } = (await prepared.catch(() => undefined)) ?? {};
  const save = async (backup: string): Promise<VolumeOutcome> => {
    try {
      const { items, unsupported } = await (await prepared).save(backup);
      for (const item of items) if (item.saved === undefined) await output.line(describeResult(item));
      if (unsupported.length > 0) await output.line(`warning: ${describeUnsupported(unsupported)}`);
      const missing = items.filter(({ saved, kind }) => saved === undefined && kind !== "node");
      if (missing.length > 0)
        await output.line("WARNING: this backup is INCOMPLETE. It has the cluster's objects, but see the lines above");
      await output.flush();
      if (missing.some(({ needsSetup }) => !needsSetup)) return "failed";
      return missing.length > 0 ? "unavailable" : "saved";
    } catch (error) {
      await output.line(`error: the cluster's objects were saved, but not all volume data: ${describeError(error)}`);
      return "failed";
    }
  };
  return { hasVolumeData, save };
}

const logIntervalMs = 30_000;

/** On a terminal, one line shows the current progress. Otherwise, progress is printed every 30 seconds. */
class ProgressOutput {
  readonly #cli: Cli;
  #written = Promise.resolve();
  #loggedAtMs: number;

  constructor(cli: Cli) {
    this.#cli = cli;
    this.#loggedAtMs = cli.env.clock.monotonicMs();
  }

  show(progress: BackupProgress): void {
    const { terminal, clock } = this.#cli.env;
    if ("finished" in progress) {
      if (progress.finished.saved !== undefined) void this.line(describeResult(progress.finished));
    } else if (terminal.outputIsTerminal)
      void this.#write(printable(describeProgress(progress)).slice(0, (terminal.size()?.columns || 80) - 1));
    else if (clock.monotonicMs() - this.#loggedAtMs >= logIntervalMs) {
      this.#loggedAtMs = clock.monotonicMs();
      void this.line(describeProgress(progress));
    }
  }

  line(text: string): Promise<void> {
    return this.#write(`${printable(text)}\n`);
  }

  flush(): Promise<void> {
    return this.#written;
  }

  #write(text: string): Promise<void> {
    const { terminal } = this.#cli.env;
    const clear = terminal.outputIsTerminal ? "\r\u001b[K" : "";
    // A closed standard error must not abandon the backup.
    this.#written = this.#written.then(() => terminal.writeError(clear + text)).catch(() => undefined);
    return this.#written;
  }
}

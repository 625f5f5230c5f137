/** Writes and rotates the audit log. File names and retention options are the same as in kube-apiserver. */
import type { Clock } from "../../env/clock.ts";
import type { Disk, DiskFile } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";

export interface AuditFileOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly path: string;
  /** How many days to retain rotated files. 0 means no limit. */
  readonly maxAgeDays: number;
  /** The number of rotated files to retain. 0 retains all. */
  readonly maxBackup: number;
  readonly maxSizeMb: number;
}

/**
 * The maximum number of bytes to buffer while the disk is slow. Further lines are dropped and counted, and an error is
 * logged.
 */
const maxBufferedBytes = 16 << 20;
const dayMs = 86_400_000;

export class AuditFile {
  readonly #options: AuditFileOptions;
  #bufferedLines: string[] = [];
  #bufferedBytes = 0;
  #droppedLines = 0;
  #currentFile: { readonly file: DiskFile; size: number } | undefined;
  #pendingWrite: Promise<void> | undefined;

  constructor(options: AuditFileOptions) {
    this.#options = options;
  }

  /** The number of dropped lines. */
  get droppedLineCount(): number {
    return this.#droppedLines;
  }

  write(line: string): void {
    if (this.#bufferedBytes + line.length > maxBufferedBytes) {
      if (this.#droppedLines++ === 0)
        this.#options.log.error("audit events were dropped because the audit log's disk is too slow", {
          path: this.#options.path,
        });
      return;
    }
    this.#bufferedLines.push(line);
    this.#bufferedBytes += line.length;
    this.#pendingWrite ??= this.#drain();
  }

  async close(): Promise<void> {
    await this.#pendingWrite;
    await this.#currentFile?.file.close();
    this.#currentFile = undefined;
  }

  async #drain(): Promise<void> {
    // Batch the lines of the current tick into one write.
    await Promise.resolve();
    while (this.#bufferedLines.length > 0) {
      const bytes = new TextEncoder().encode(`${this.#bufferedLines.join("\n")}\n`);
      const lineCount = this.#bufferedLines.length;
      this.#bufferedLines = [];
      try {
        await this.#append(bytes);
      } catch (error) {
        this.#droppedLines += lineCount;
        this.#options.log.error("cannot write the audit log; audit events are being dropped", {
          path: this.#options.path,
          error: describeError(error),
        });
      }
      this.#bufferedBytes = this.#bufferedLines.reduce((sum, line) => sum + line.length, 0);
    }
    this.#pendingWrite = undefined;
  }

  async #append(bytes: Uint8Array): Promise<void> {
    const { maxSizeMb } = this.#options;
    let current = this.#currentFile ?? (await this.#open());
    if (current.size > 0 && current.size + bytes.length > maxSizeMb * 1_000_000) {
      await this.#rotate();
      current = await this.#open();
    }
    await current.file.write(current.size, bytes);
    current.size += bytes.length;
  }

  async #open(): Promise<{ readonly file: DiskFile; size: number }> {
    const { disk, path } = this.#options;
    await disk.makeDirectory(path.slice(0, path.lastIndexOf("/")) || "/");
    const file = await disk.open(path, { create: true });
    this.#currentFile = { file, size: await file.size() };
    return this.#currentFile;
  }

  async #rotate(): Promise<void> {
    const { disk, clock, path, maxBackup, maxAgeDays } = this.#options;
    await this.#currentFile?.file.close();
    this.#currentFile = undefined;
    const directory = path.slice(0, path.lastIndexOf("/"));
    const name = path.slice(directory.length + 1);
    const dot = name.lastIndexOf(".");
    const [stem, extension] = dot > 0 ? [name.slice(0, dot), name.slice(dot)] : [name, ""];
    const timestamp = new Date(clock.now()).toISOString().slice(0, 23).replaceAll(":", "-");
    await disk.rename(path, `${directory}/${stem}-${timestamp}${extension}`);
    const rotatedFiles = (await disk.list(directory))
      .filter((each) => each !== name && each.startsWith(`${stem}-`) && each.endsWith(extension))
      .reverse();
    for (const [index, rotatedFile] of rotatedFiles.entries()) {
      const [date, time] = rotatedFile.slice(stem.length + 1, stem.length + 24).split("T");
      const rotatedAt = Date.parse(`${date}T${time?.replaceAll("-", ":")}Z`);
      const isExpired = maxAgeDays > 0 && rotatedAt < clock.now() - maxAgeDays * dayMs;
      if (isExpired || (maxBackup > 0 && index >= maxBackup)) await disk.remove(`${directory}/${rotatedFile}`);
    }
  }
}

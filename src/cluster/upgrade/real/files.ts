/**
 * Manages the files in `DATA-DIR/upgrade`: the release archives, the staged (next) and previous executables, and the
 * state of the current upgrade attempt. The node's version history is kept separately, in the installation record
 * (`DATA-DIR/installation.json`).
 */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, rename, rm, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import { z } from "zod";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { readInPlace } from "../../../env/real/fs/read_in_place.ts";
import { syncPath } from "../../../env/real/fs/sync_path.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { type EarlierVersion, readInstallationRecord, updateInstallationRecord } from "../../installation/record.ts";
import { NodeStatus } from "../node_protocol.ts";
import { type ArchiveChunk, type ArchiveInfo, chunkBytes, UpgradeBackup } from "../status.ts";
import {
  architectureOfArchive,
  copyAttributes,
  isSameFile,
  linkOrCopy,
  replaceExecutable,
  unpack,
  versionOf,
} from "./executable.ts";

const Attempt = NodeStatus.shape.attempt
  .unwrap()
  .extend({ version: z.string(), timeoutMs: z.number(), backup: UpgradeBackup.optional() });
export type Attempt = z.infer<typeof Attempt>;

/**
 * The metadata that is stored next to an executable. `source` is the archive's checksum, or "previous" in a rollback.
 */
const ExecutableMetadata = z.object({ version: z.string(), source: z.string().optional() });
type ExecutableMetadata = z.infer<typeof ExecutableMetadata>;

/**
 * The free space that an upgrade requires in addition to the archive's size: enough for the new and the previous
 * executable, plus a margin for the store.
 */
const reserveBytes = 512 * 1024 * 1024;
const maxRecordedVersions = 10;

export class UpgradeFiles {
  readonly directory: string;
  /**
   * The path of the staged executable: the unpacked version that the node will run next. The file is named "wherry",
   * because that name appears in process lists.
   */
  readonly stagedPath: string;
  readonly #previousPath: string;
  /**
   * The path of a copy of the running executable. The copy is needed because another node on this host may replace the
   * original before this node is upgraded.
   */
  readonly #runningCopyPath: string;
  readonly #archiveDirectory: string;
  readonly #dataDir: string;

  constructor(dataDir: string) {
    this.directory = join(dataDir, "upgrade");
    this.stagedPath = join(this.directory, "next", "wherry");
    this.#previousPath = join(this.directory, "previous", "wherry");
    this.#runningCopyPath = join(this.directory, "outgoing", "wherry");
    this.#dataDir = dataDir;
    this.#archiveDirectory = join(this.directory, "archive");
  }

  readAttempt = () => readJson(join(this.directory, "attempt.json"), Attempt);
  saveAttempt = (attempt: Attempt) => writeJson(join(this.directory, "attempt.json"), attempt);
  readStaged = () => readJson(`${this.stagedPath}.json`, ExecutableMetadata);

  async writeChunk({ sha256, size, offset, data, keep }: ArchiveChunk): Promise<void> {
    const bytes = Buffer.from(data, "base64");
    if (offset + bytes.length > size) throw new Error(`the chunk at ${offset} ends after the archive's ${size} bytes`);
    if (offset === 0) {
      await this.discardStaged(keep);
      await mkdir(this.#archiveDirectory, { recursive: true, mode: 0o700 });
      const { bavail, bsize } = await statfs(this.#archiveDirectory);
      const free = bavail * bsize;
      const needed = size + reserveBytes;
      if (free < needed)
        throw new Error(
          `the disk of ${this.directory} has ${formatBytes(free)} free, but an upgrade needs ${formatBytes(needed)}; free some space`,
        );
    }
    const file = await realDisk.open(join(this.#archiveDirectory, sha256), { create: true });
    await file.write(offset, bytes).finally(() => file.close());
  }

  async readChunk(sha256: string, offset: number): Promise<string> {
    const file = await realDisk.open(join(this.#archiveDirectory, sha256));
    return Buffer.from(await file.read(offset, chunkBytes).finally(() => file.close())).toString("base64");
  }

  architectureOf = (sha256: string) => architectureOfArchive(join(this.#archiveDirectory, sha256));

  /**
   * Stages the executable from the archive, or the previous executable if `archive` is undefined. The metadata file is
   * written last, so its presence shows that the executable is complete and runs on this host.
   */
  async stage(archive: ArchiveInfo | undefined): Promise<ExecutableMetadata> {
    const source = archive?.sha256 ?? "previous";
    const staged = await this.readStaged();
    if (staged?.source === source) return staged;
    await rm(dirname(this.stagedPath), { recursive: true, force: true });
    await mkdir(dirname(this.stagedPath), { recursive: true, mode: 0o700 });
    if (archive === undefined) await linkOrCopy(this.#previousPath, this.stagedPath);
    else await this.#unpack(archive);
    const executable = { version: await versionOf(this.stagedPath), source };
    await writeJson(`${this.stagedPath}.json`, executable);
    await realDisk.syncDirectory(this.directory);
    return executable;
  }

  async #unpack({ sha256 }: ArchiveInfo): Promise<void> {
    const archive = join(this.#archiveDirectory, sha256);
    const hash = createHash("sha256");
    for await (const chunk of readInPlace(archive)) hash.update(chunk);
    const actual = hash.digest("hex");
    if (actual !== sha256)
      throw new Error(`the archive is damaged: its SHA-256 checksum is ${actual}, not ${sha256}; upload it again`);
    // Make the archive durable, because other nodes may still need to download it after a power failure.
    await syncPath(archive);
    await realDisk.syncDirectory(this.#archiveDirectory);
    await unpack(archive, this.stagedPath);
  }

  /**
   * Saves a copy of the running executable, so that a rollback is possible. Normally `install` saves that copy. But
   * nodes on the same host can share one executable, and if another node replaces it first, this node never calls
   * `install`.
   */
  async saveRunningExecutable(runningPath: string, version: string): Promise<void> {
    if ((await readJson(`${this.#runningCopyPath}.json`, ExecutableMetadata))?.version !== version)
      await this.#saveCopy(runningPath, version, this.#runningCopyPath);
  }

  async #saveCopy(executable: string, version: string, path: string): Promise<void> {
    await rm(dirname(path), { recursive: true, force: true });
    await mkdir(dirname(path), { mode: 0o700 });
    await linkOrCopy(executable, path);
    await writeJson(`${path}.json`, { version });
    await realDisk.syncDirectory(this.directory);
  }

  /** Atomically replaces `executable` with the staged executable. Safe to retry until the final rename has happened. */
  async install(executable: string, version: string): Promise<void> {
    if ((await this.readStaged())?.source === "previous") {
      await replaceExecutable(executable, this.stagedPath);
      // Ignore errors: the rollback has succeeded, and the next start also deletes the previous executable.
      return this.discardPrevious().catch(() => undefined);
    }
    await replaceExecutable(executable, this.stagedPath, () => this.#saveCopy(executable, version, this.#previousPath));
  }

  /**
   * Finishes an installation. The new version calls this at its first start. If another node on this host installed the
   * executable, the copy from `saveRunningExecutable` becomes the previous executable.
   */
  async completeInstallation(executable: string, version: string, wasInstalledByOtherNode: boolean): Promise<void> {
    // Versions before 0.2.1 install the new executable as a hard link to the staged file, so it keeps the data
    // directory's SELinux label. Correct that by copying the file attributes from the previous executable.
    if ((await isSameFile(executable, this.stagedPath)) && (await this.readStaged())?.source !== "previous")
      await copyAttributes(this.#previousPath, executable);
    const runningCopy = await readJson(`${this.#runningCopyPath}.json`, ExecutableMetadata);
    if (!wasInstalledByOtherNode || runningCopy === undefined || runningCopy.version === version) return;
    await rm(dirname(this.#previousPath), { recursive: true, force: true });
    await rename(dirname(this.#runningCopyPath), dirname(this.#previousPath));
    await realDisk.syncDirectory(this.directory);
  }

  /**
   * Returns the version that ran before `version`, if its executable is still saved. Returns undefined if `version` was
   * installed manually, because the saved executable is then left over from an earlier upgrade.
   */
  async previousVersion(version: string): Promise<EarlierVersion | undefined> {
    const latest =
      (await this.#unrecordedPreviousVersion()) ??
      (await readInstallationRecord(realDisk, this.#dataDir))?.earlierVersions?.[0];
    return latest?.replacedBy === version && latest.executable !== undefined && existsSync(this.#previousPath)
      ? latest
      : undefined;
  }

  /**
   * Reads the previous version from the metadata file next to its executable. Every release writes that file, whereas
   * versions before 0.2.1 do not write the installation record. Returns undefined once `recordPreviousVersion` has
   * moved the metadata into the record.
   */
  async #unrecordedPreviousVersion(): Promise<EarlierVersion | undefined> {
    const metadata = await readJson(`${this.#previousPath}.json`, ExecutableMetadata);
    if (metadata === undefined) return undefined;
    const attempt = await this.readAttempt();
    const successfulAttempt = attempt?.phase === "failed" ? undefined : attempt;
    const { version } = metadata;
    return {
      version,
      executable: this.#previousPath,
      replacedBy: successfulAttempt?.version,
      backup: successfulAttempt?.backup,
    };
  }

  /**
   * Moves the previous version's metadata into the installation record. Deletes the previous executable if it has the
   * same version as the running executable.
   */
  async recordPreviousVersion(executable: string, version: string): Promise<void> {
    const unrecordedVersion = await this.#unrecordedPreviousVersion();
    if (unrecordedVersion !== undefined && unrecordedVersion.version !== version) {
      await updateInstallationRecord(realDisk, this.#dataDir, (record) => {
        const otherVersions = (record.earlierVersions ?? []).filter(
          (earlier) => earlier.version !== unrecordedVersion.version,
        );
        const earlierVersions = [unrecordedVersion, ...otherVersions.map(withoutExecutable)].slice(
          0,
          maxRecordedVersions,
        );
        return { ...record, executable, version, earlierVersions };
      });
      await rm(`${this.#previousPath}.json`);
      await realDisk.syncDirectory(dirname(this.#previousPath));
    }
    const latest = unrecordedVersion ?? (await readInstallationRecord(realDisk, this.#dataDir))?.earlierVersions?.[0];
    if (latest?.version === version && latest.executable !== undefined) await this.discardPrevious();
  }

  async discardPrevious(): Promise<void> {
    await rm(dirname(this.#previousPath), { recursive: true, force: true });
    await updateInstallationRecord(realDisk, this.#dataDir, (record) => ({
      ...record,
      earlierVersions: record.earlierVersions?.map(withoutExecutable),
    }));
  }

  /**
   * Deletes the staged executable, the copy of the running executable, and every archive whose checksum is not in
   * `checksumsToKeep`.
   */
  async discardStaged(checksumsToKeep: readonly string[] = []): Promise<void> {
    for (const path of [this.stagedPath, this.#runningCopyPath]) {
      await rm(`${path}.json`, { force: true });
      await rm(dirname(path), { recursive: true, force: true });
    }
    if (checksumsToKeep.length === 0) return rm(this.#archiveDirectory, { recursive: true, force: true });
    for (const name of await readdir(this.#archiveDirectory).catch(() => []))
      if (!checksumsToKeep.includes(name)) await rm(join(this.#archiveDirectory, name));
  }
}

const withoutExecutable = ({ executable: _, ...otherFields }: EarlierVersion): EarlierVersion => otherFields;

/**
 * Reads a JSON file. Returns undefined if it is missing or damaged, because that must never prevent a node from
 * starting.
 */
export async function readJson<T>(path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  try {
    return schema.parse(JSON.parse(await readFile(path, "utf8")));
  } catch {
    return undefined;
  }
}

export const writeJson = (path: string, value: unknown) =>
  realDisk.writeFileAtomic(path, new TextEncoder().encode(`${JSON.stringify(value)}\n`));

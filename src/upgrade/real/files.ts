/** The files of an upgrade in `DATA-DIR/upgrade`: the archive, the staged and previous executables, and the attempt. */
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { copyFile, link, mkdir, open, readFile, rename, rm, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { isOlderRelease, releaseOf } from "../../lib/version.ts";
import { firstUpgradableRelease, NodeStatus } from "../node_protocol.ts";
import { type ArchiveChunk, type ArchiveInfo, chunkBytes } from "../status.ts";

const Attempt = NodeStatus.shape.attempt.unwrap().extend({ version: z.string(), timeoutMs: z.number() });
export type Attempt = z.infer<typeof Attempt>;

/** `source` is the archive's checksum, or "previous". */
const Executable = z.object({ version: z.string(), source: z.string().optional() });
type Executable = z.infer<typeof Executable>;

const VersionOutput = z.object({ clientVersion: z.object({ version: z.string() }) });

/** For the new and the previous executable, and so that an upgrade does not take the store's last free space. */
const reserveBytes = 512 * 1024 * 1024;
const programTimeoutMs = 100_000;

export class UpgradeFiles {
  readonly directory: string;
  /** The staged executable. It is named "wherry", because that name appears in process lists. */
  readonly next: string;
  readonly #previous: string;
  readonly #archives: string;

  constructor(dataDir: string) {
    this.directory = join(dataDir, "upgrade");
    this.next = join(this.directory, "next", "wherry");
    this.#previous = join(this.directory, "previous", "wherry");
    this.#archives = join(this.directory, "archive");
  }

  attempt = () => readJson(join(this.directory, "attempt.json"), Attempt);
  saveAttempt = (attempt: Attempt) => writeJson(join(this.directory, "attempt.json"), attempt);
  staged = () => readJson(`${this.next}.json`, Executable);
  previous = () => readJson(`${this.#previous}.json`, Executable);

  async writeChunk({ sha256, size, offset, data }: ArchiveChunk): Promise<void> {
    const bytes = Buffer.from(data, "base64");
    if (offset + bytes.length > size) throw new Error(`the chunk at ${offset} ends after the archive's ${size} bytes`);
    if (offset === 0) {
      await this.discard();
      await mkdir(this.#archives, { recursive: true, mode: 0o700 });
      const { bavail, bsize } = await statfs(this.#archives);
      const [free, needed] = [bavail * bsize, size + reserveBytes];
      if (free < needed)
        throw new Error(
          `the disk of ${this.directory} has ${formatBytes(free)} free, but an upgrade needs ${formatBytes(needed)}; free some space`,
        );
    }
    const file = await realDisk.open(join(this.#archives, sha256), { create: true });
    await file.write(offset, bytes).finally(() => file.close());
  }

  async readChunk(sha256: string, offset: number): Promise<string> {
    const file = await realDisk.open(join(this.#archives, sha256));
    return Buffer.from(await file.read(offset, chunkBytes).finally(() => file.close())).toString("base64");
  }

  /** The record is written last, so an executable that has one is complete and has run on this host. */
  async stage(archive: ArchiveInfo | undefined): Promise<Executable> {
    const source = archive?.sha256 ?? "previous";
    const staged = await this.staged();
    if (staged?.source === source) return staged;
    await rm(dirname(this.next), { recursive: true, force: true });
    await mkdir(dirname(this.next), { recursive: true, mode: 0o700 });
    if (archive === undefined) await place(this.#previous, this.next);
    else await this.#unpack(archive);
    const executable = { version: await versionOf(this.next), source };
    await writeJson(`${this.next}.json`, executable);
    await realDisk.syncDirectory(this.directory);
    return executable;
  }

  async #unpack({ sha256 }: ArchiveInfo): Promise<void> {
    const archive = join(this.#archives, sha256);
    const hash = createHash("sha256");
    for await (const chunk of createReadStream(archive)) hash.update(chunk);
    const actual = hash.digest("hex");
    if (actual !== sha256)
      throw new Error(`the archive is damaged: its SHA-256 checksum is ${actual}, not ${sha256}; upload it again`);
    // Other nodes are sent this file, also after a power cut.
    await sync(archive);
    await realDisk.syncDirectory(this.#archives);
    const output = await open(this.next, "wx", 0o755);
    try {
      // Extracting to standard output means that the archive cannot choose a path, an owner or a mode.
      const args = ["-xOf", archive, "--wildcards", "--no-wildcards-match-slash", "wherry-*/wherry"];
      const tar = spawn("tar", args, { stdio: ["ignore", output.fd, "pipe"], timeout: programTimeoutMs });
      let errors = "";
      tar.stderr?.on("data", (chunk: Buffer) => {
        errors = (errors + chunk.toString()).slice(0, 500);
      });
      const [code] = await once(tar, "close");
      if (code !== 0)
        throw new Error(
          `cannot unpack the executable (${errors.trim().split("\n")[0] || "tar was stopped"}); check that the file is wherry-VERSION-linux-amd64.tar.xz, and that xz is installed`,
        );
      await output.chmod(0o755);
      await output.sync();
    } finally {
      await output.close();
    }
  }

  /** Replaces `executable` atomically with the staged one. It can be repeated until the rename has happened. */
  async install(executable: string, version: string): Promise<void> {
    if ((await this.staged())?.source !== "previous") {
      await rm(dirname(this.#previous), { recursive: true, force: true });
      await mkdir(dirname(this.#previous), { mode: 0o700 });
      await place(executable, this.#previous);
      await writeJson(`${this.#previous}.json`, { version });
      await realDisk.syncDirectory(this.directory);
    }
    await place(this.next, executable);
  }

  async discardPrevious(): Promise<void> {
    await rm(dirname(this.#previous), { recursive: true, force: true });
  }

  async discard(): Promise<void> {
    await rm(`${this.next}.json`, { force: true });
    for (const path of [this.#archives, dirname(this.next)]) await rm(path, { recursive: true, force: true });
  }
}

async function versionOf(executable: string): Promise<string> {
  let version: string;
  try {
    const args = ["version", "--client", "-o", "json"];
    const { stdout } = await promisify(execFile)(executable, args, { timeout: programTimeoutMs, cwd: "/" });
    version = VersionOutput.parse(JSON.parse(stdout)).clientVersion.version;
  } catch (error) {
    throw new Error(
      `the new executable is not Wherry, or does not run on this host (${describeError(error).split("\n")[0]}); check that it was built for this CPU, and that the data directory is not mounted noexec`,
    );
  }
  if (releaseOf(version) === undefined || isOlderRelease(version, firstUpgradableRelease))
    throw new Error(`version ${version} does not support wherry upgrade; use ${firstUpgradableRelease} or later`);
  return version;
}

/** Links the file, or copies it to another file system, and then renames it durably to `to`. */
async function place(from: string, to: string): Promise<void> {
  const temporary = `${to}.new`;
  try {
    await rm(temporary, { force: true });
    await link(from, temporary).catch(() => copyFile(from, temporary));
    await sync(temporary);
    await rename(temporary, to);
    await realDisk.syncDirectory(dirname(to));
  } finally {
    await rm(temporary, { force: true });
  }
}

async function sync(path: string): Promise<void> {
  const file = await open(path, "r");
  await file.sync().finally(() => file.close());
}

/** A missing or damaged record must never keep a node from starting. */
async function readJson<T>(path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  try {
    return schema.parse(JSON.parse(await readFile(path, "utf8")));
  } catch {
    return undefined;
  }
}

const writeJson = (path: string, value: unknown) =>
  realDisk.writeFileAtomic(path, new TextEncoder().encode(`${JSON.stringify(value)}\n`));

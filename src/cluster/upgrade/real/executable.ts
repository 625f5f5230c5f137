/** Unpacks, inspects, copies and replaces one executable. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { constants, createReadStream, createWriteStream } from "node:fs";
import { access, chmod, chown, link, open, readFile, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { z } from "zod";
import { elfHeaderBytes, executableArchitecture, processArchitecture } from "../../../env/architecture.ts";
import { describeError } from "../../../env/log.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { syncPath } from "../../../env/real/fs/sync_path.ts";
import { loadLibc } from "../../../env/real/net/libc.ts";
import { isOlderRelease, releaseOf } from "../../../lib/version.ts";
import { firstUpgradableRelease } from "../node_protocol.ts";

const VersionOutput = z.object({
  clientVersion: z.object({ version: z.string(), clientOnly: z.boolean().optional() }),
});
const commandTimeoutMs = 100_000;

async function architectureOfFile(path: string): Promise<string | undefined> {
  const file = await realDisk.open(path, { readOnly: true });
  return executableArchitecture(await file.read(0, elfHeaderBytes).finally(() => file.close()));
}

/**
 * Starts tar to extract the executable from an archive. It extracts to standard output, so that the archive cannot
 * control the file's path, owner or mode.
 */
function spawnTar(archive: string, output: number | "pipe") {
  const args = ["-xOf", archive, "--wildcards", "--no-wildcards-match-slash", "wherry-*/wherry"];
  // Request two threads, because decompression is the slowest step, and xz before 5.6 uses only one by default.
  const env = { XZ_DEFAULTS: "--threads=2", ...process.env };
  const tar = spawn("tar", args, { env, stdio: ["ignore", output, "pipe"], timeout: commandTimeoutMs });
  let stderrText = "";
  tar.stderr?.on("data", (chunk: Buffer) => {
    stderrText = (stderrText + chunk.toString()).slice(0, 500);
  });
  const finished = once(tar, "close").then(([code]) => {
    if (code === 0) return;
    throw new Error(
      `cannot unpack the executable (${stderrText.trim().split("\n")[0] || "tar was stopped"}); check that the file is wherry-VERSION-linux-ARCH.tar.xz, and that xz is installed`,
    );
  });
  return { tar, finished };
}

/**
 * Returns the architecture of the executable in the archive, or undefined if it is unknown. `archive` may also be a
 * plain executable.
 */
export async function architectureOfArchive(archive: string): Promise<string | undefined> {
  const fileArchitecture = await architectureOfFile(archive);
  if (fileArchitecture !== undefined) return fileArchitecture;
  const { tar, finished } = spawnTar(archive, "pipe");
  let header = Buffer.alloc(0);
  tar.stdout?.on("data", (chunk: Buffer) => {
    if (header.length < elfHeaderBytes) header = Buffer.concat([header, chunk]);
    else tar.kill();
  });
  await finished.catch((error: unknown) => {
    if (header.length < elfHeaderBytes) throw error;
  });
  return executableArchitecture(header);
}

/** Writes the archive's executable to `path`. `archive` may also be a plain executable, which is copied. */
export async function unpack(archive: string, path: string): Promise<void> {
  if ((await architectureOfFile(archive)) !== undefined) await copy(archive, path);
  else {
    const output = await open(path, "wx", 0o755);
    await spawnTar(archive, output.fd).finished.finally(() => output.close());
  }
  await chmod(path, 0o755);
  await syncPath(path);
  const found = await architectureOfFile(path);
  const needed = processArchitecture();
  if (found !== undefined && found !== needed)
    throw new Error(
      `the archive is for ${found}, but this node is ${needed}; specify wherry-VERSION-linux-${needed}.tar.xz`,
    );
}

export async function versionOf(executable: string): Promise<string> {
  let found: z.infer<typeof VersionOutput>;
  try {
    const args = ["version", "--client", "-o", "json"];
    const { stdout } = await promisify(execFile)(executable, args, { timeout: commandTimeoutMs, cwd: "/" });
    found = VersionOutput.parse(JSON.parse(stdout));
  } catch (error) {
    throw new Error(
      `the new executable is not Wherry, or does not run on this host (${describeError(error).split("\n")[0]}); check that it was built for this CPU, and that the data directory is not mounted noexec`,
    );
  }
  const { version, clientOnly } = found.clientVersion;
  if (clientOnly)
    throw new Error("the new executable is the client, which has no server; specify wherry-VERSION-linux-ARCH.tar.xz");
  if (releaseOf(version) === undefined || isOlderRelease(version, firstUpgradableRelease))
    throw new Error(`version ${version} does not support wherry upgrade; use ${firstUpgradableRelease} or later`);
  return version;
}

/** Returns the reason why the executable cannot be replaced, or undefined if it can. */
export async function whyNotReplaceable(
  executable: string,
  dpkgListPath = "/var/lib/dpkg/info/wherry.list",
): Promise<string | undefined> {
  if ((await readFile(dpkgListPath, "utf8").catch(() => "")).split("\n").includes(executable))
    return `${executable} belongs to the Debian package; install the package of the other version there, and restart Wherry`;
  return access(dirname(executable), constants.W_OK).then(
    () => undefined,
    () => `${dirname(executable)} is not writable; replace the executable there manually`,
  );
}

export async function isSameFile(...paths: [string, string]): Promise<boolean> {
  const [a, b] = await Promise.all(paths.map((path) => stat(path, { bigint: true }).catch(() => undefined)));
  return a !== undefined && a.ino === b?.ino && a.dev === b.dev;
}

/** Creates `to` durably, as a hard link if that is possible. `from` may be /proc/self/exe. */
export async function linkOrCopy(from: string, to: string): Promise<void> {
  await link(from, to).catch(() => copy(from, to));
  await syncPath(to);
  await realDisk.syncDirectory(dirname(to));
}

/**
 * Replaces `executable` atomically and durably with a copy of `source`. A hard link would not work: `source` has the
 * data directory's SELinux label, and systemd is not allowed to execute files with that label. `beforeRename` runs
 * after the copy is written.
 */
export async function replaceExecutable(
  executable: string,
  source: string,
  beforeRename = async () => {},
): Promise<void> {
  // Several nodes on one host may share the executable, so each node needs its own temporary file. The inode number of
  // this node's `DATA-DIR/upgrade` directory, which contains `source`, makes the name unique.
  const directoryInode = (await stat(dirname(dirname(source)))).ino;
  const temporary = join(dirname(executable), `.${basename(executable)}.${directoryInode}.new`);
  try {
    await rm(temporary, { force: true });
    await copy(source, temporary);
    await copyAttributes(executable, temporary);
    await syncPath(temporary);
    await beforeRename();
    await rename(temporary, executable);
    await realDisk.syncDirectory(dirname(executable));
  } finally {
    await rm(temporary, { force: true });
  }
}

const xattrsToCopy = ["security.selinux", "security.capability", "system.posix_acl_access"];

/** Gives `to` the owner, mode, SELinux label, capabilities and ACL of `from`. */
export async function copyAttributes(from: string, to: string): Promise<void> {
  const sourceStats = await stat(from);
  const targetStats = await stat(to);
  // Change the owner first, because chown clears the set-ID bits and the capabilities.
  if (sourceStats.uid !== targetStats.uid || sourceStats.gid !== targetStats.gid)
    await chown(to, sourceStats.uid, sourceStats.gid);
  await chmod(to, sourceStats.mode & 0o7777);
  const libc = await loadLibc();
  const cString = (value: string) => Buffer.from(`${value}\0`);
  const readXattr = (path: string, name: string) => {
    const value = Buffer.alloc(65_536);
    const length = libc.getxattr(cString(path), cString(name), value, value.length);
    return length > 0 ? value.subarray(0, length) : undefined;
  };
  for (const name of xattrsToCopy) {
    const value = readXattr(from, name);
    if (value === undefined || readXattr(to, name)?.equals(value) === true) continue;
    if (libc.setxattr(cString(to), cString(name), value, value.length, 0) < 0)
      throw new Error(`cannot copy the extended attribute ${name} from ${from}; replace the executable manually`);
  }
}

const copy = (from: string, to: string) =>
  pipeline(createReadStream(from, { highWaterMark: 1 << 20 }), createWriteStream(to, { flags: "wx", mode: 0o700 }));

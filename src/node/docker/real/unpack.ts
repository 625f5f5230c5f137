/** Extracts an image's files from the `docker export` archive of a container that was never started. */
import { execFile, spawn } from "node:child_process";
import { rmdir } from "node:fs/promises";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";

/** The paths to skip. Docker adds them to every container, so they are not the image's own files. */
const addedByDocker = [".dockerenv", "dev", "proc", "sys", "etc/hostname", "etc/hosts", "etc/mtab", "etc/resolv.conf"];

/**
 * Extracts the archive into `directory` and syncs it to disk. Even on failure, it returns only after tar has stopped
 * writing.
 */
export async function unpackExport(archive: Readable, directory: string, signal: AbortSignal): Promise<void> {
  const excludeArgs = addedByDocker.map((path) => `--exclude=${path}`);
  const args = ["-xpf", "-", "--numeric-owner", "--ignore-zeros", "--anchored", ...excludeArgs];
  const tar = spawn("tar", args, { cwd: directory, stdio: ["pipe", "ignore", "pipe"] });
  let stderr = "";
  tar.stderr.on("data", (chunk: Buffer) => {
    stderr = `${stderr}${chunk}`.slice(0, 500);
  });
  const exited = new Promise<void>((resolve, reject) => {
    tar.on("error", (cause) => reject(new Error("cannot run tar", { cause })));
    tar.on("close", (code) => (code === 0 ? resolve() : reject(new Error(stderr.trim() || "tar was killed"))));
  });
  const sent = pipeline(archive, tar.stdin, { signal }).catch((error: unknown) => {
    tar.kill();
    throw error;
  });
  for (const result of await Promise.allSettled([exited, sent])) if (result.status === "rejected") throw result.reason;
  // Remove /etc if it is empty, because Docker adds that directory to every container. If the image has files in /etc,
  // `rmdir` fails and the error is ignored.
  await rmdir(`${directory}/etc`).catch(() => undefined);
  await promisify(execFile)("sync", ["-f", directory], { signal });
}

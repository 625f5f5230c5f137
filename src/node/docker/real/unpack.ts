/** Unpacks the file system of a container that was never started, which is that of its image. */
import { execFile, spawn } from "node:child_process";
import { rmdir } from "node:fs/promises";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";

/** Docker adds these to every container, in place of the image's own. */
const addedByDocker = [".dockerenv", "dev", "proc", "sys", "etc/hostname", "etc/hosts", "etc/mtab", "etc/resolv.conf"];

/** When it resolves, the files are on disk. When it rejects, nothing writes to `directory` any more. */
export async function unpackExport(archive: Readable, directory: string, signal: AbortSignal): Promise<void> {
  const excluded = addedByDocker.map((path) => `--exclude=${path}`);
  const args = ["-xpf", "-", "--numeric-owner", "--ignore-zeros", "--anchored", ...excluded];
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
  // Remove the /etc directory that Docker added. This fails harmlessly if the image has files in it.
  await rmdir(`${directory}/etc`).catch(() => undefined);
  await promisify(execFile)("sync", ["-f", directory], { signal });
}

/** Reads the oldest permitted peer from a release archive. The client uses it too, so it must work on every system. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { elfHeaderBytes, executableArchitecture } from "../../../env/architecture.ts";
import { describeError } from "../../../env/log.ts";
import { findOldestPeer } from "../../../lib/peers/oldest_peer.ts";

const unpackTimeoutMs = 100_000;

/** `archive` may also be a plain executable. Throws if it cannot be unpacked. */
export async function oldestPeerOfArchive(archive: string): Promise<string | undefined> {
  const header = Buffer.concat(await Array.fromAsync(createReadStream(archive, { end: elfHeaderBytes - 1 })));
  if (executableArchitecture(header) !== undefined) return findOldestPeer(createReadStream(archive));
  // These arguments also suit the tar of macOS and Windows. No other file of an archive has the declaration.
  const tar = spawn("tar", ["-xOf", archive], { stdio: ["ignore", "pipe", "ignore"], timeout: unpackTimeoutMs });
  const exited = once(tar, "close").then(
    ([code]) => `tar exited with ${code}`,
    (error: unknown) => describeError(error),
  );
  const oldestPeer = await findOldestPeer(tar.stdout).catch(() => undefined);
  if (oldestPeer !== undefined) tar.kill();
  const outcome = await exited;
  if (oldestPeer === undefined && tar.exitCode !== 0) throw new Error(`cannot unpack ${archive}: ${outcome}`);
  return oldestPeer;
}

import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { oldestPeerOfArchive } from "./archive_peer.ts";

test("an archive gives its executable's declaration, or none, and a file that is no archive is an error", async () => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-archive-"));
  const pack = (text: string) => {
    writeFileSync(join(directory, "wherry"), text + "\0".repeat(1 << 20));
    execFileSync("tar", ["-czf", "wherry.tar.gz", "wherry"], { cwd: directory });
    return join(directory, "wherry.tar.gz");
  };
  try {
    expect(await oldestPeerOfArchive(pack("wherry-oldest-peer=9.1.0;"))).toBe("9.1.0");
    expect(await oldestPeerOfArchive(pack("no declaration"))).toBeUndefined();
    await expect(oldestPeerOfArchive(join(directory, "wherry"))).rejects.toThrow("cannot unpack");
  } finally {
    rmSync(directory, { recursive: true });
  }
});

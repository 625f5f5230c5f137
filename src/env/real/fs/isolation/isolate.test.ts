import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { mkdtemp, rmdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

test.skipIf(process.getuid?.() !== 0 || !existsSync("/dev/fuse"))(
  "callers that wait for a hung share hold up neither the data directory nor another disk (needs root)",
  async () => {
    const root = await mkdtemp(join(tmpdir(), "wherry-hung-"));
    const command = ["unshare", "--mount", process.execPath, join(import.meta.dir, "testdata/hung_share.ts"), root];
    const child = Bun.spawn(command, { timeout: 50_000, killSignal: "SIGKILL" });
    const output = await new Response(child.stdout).text();
    await rmdir(root);
    expect(output).toBe("passed\n");
  },
  60_000,
);

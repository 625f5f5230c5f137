import { expect, test } from "bun:test";
import { chmodSync, lstatSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { applyFsGroup } from "./group_ownership.ts";

const groupAndMode = (path: string) => {
  const { gid, mode } = lstatSync(path);
  return `${gid} ${(mode & 0o7777).toString(8)}`;
};

test("applyFsGroup sets the group recursively, but with onRootMismatch skips a volume whose root already matches", async () => {
  const tempDir = mkdtempSync(join(tmpdir(), "wherry-group-"));
  const volume = join(tempDir, "volume");
  const outside = join(tempDir, "outside");
  const [subdirectory, file, executable] = ["inner", "inner/file", "program"].map((name) => join(volume, name));
  try {
    mkdirSync(join(volume, "inner"), { recursive: true });
    for (const path of [outside, file ?? "", executable ?? ""]) writeFileSync(path, "");
    chmodSync(volume, 0o755);
    chmodSync(subdirectory ?? "", 0o700);
    chmodSync(executable ?? "", 0o500);
    symlinkSync(outside, join(volume, "link"));
    await applyFsGroup(volume, 4711, true);
    expect([volume, subdirectory, file, executable].map((path) => groupAndMode(path ?? ""))).toEqual([
      "4711 2775",
      "4711 2770",
      "4711 664",
      "4711 760",
    ]);
    expect(statSync(outside).gid).toBe(0);
    writeFileSync(join(volume, "late"), "", { mode: 0o600 });
    await applyFsGroup(volume, 4711, true);
    expect(groupAndMode(join(volume, "late"))).toBe("4711 600");
    await applyFsGroup(volume, 4711, false);
    expect(groupAndMode(join(volume, "late"))).toBe("4711 660");
    symlinkSync(volume, join(tempDir, "linked"));
    await applyFsGroup(join(tempDir, "linked"), 4712, true);
    expect(groupAndMode(join(volume, "late"))).toBe("4712 660");
  } finally {
    rmSync(tempDir, { recursive: true });
  }
});

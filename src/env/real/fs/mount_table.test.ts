import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

test.skipIf(process.getuid?.() !== 0)("the table is kept until a mount changes, and not longer (needs root)", () => {
  const directory = mkdtempSync(join(tmpdir(), "mount table-"));
  const script = `
    import { execFileSync } from "node:child_process";
    import { mountTable, watchMountTable } from ${JSON.stringify(join(import.meta.dirname, "mount_table.ts"))};
    const directory = ${JSON.stringify(directory)};
    const look = () => [mountTable().some(({ point }) => point === directory), mountTable() === mountTable()];
    const seen = [look()];
    await watchMountTable();
    seen.push(look());
    execFileSync("mount", ["-t", "tmpfs", "none", directory]);
    seen.push(look());
    execFileSync("umount", [directory]);
    console.log(JSON.stringify([...seen, look()]));`;
  try {
    // No other test's mounts reach a private namespace.
    const output = execFileSync("unshare", ["--mount", process.execPath, "-e", script], { encoding: "utf8" });
    const seen: [isMounted: boolean, isKept: boolean][] = JSON.parse(output);
    expect(seen.map(([isMounted]) => isMounted)).toEqual([false, false, true, false]);
    expect(seen.some(([, isKept]) => isKept)).toBe(true);
  } finally {
    rmdirSync(directory);
  }
});

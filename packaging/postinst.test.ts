import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

test("the package warns if a manually installed executable overrides it", () => {
  const root = mkdtempSync(join(tmpdir(), "wherry-postinst-"));
  const manual = join(root, "usr/local/bin/wherry");
  const script = join(import.meta.dirname, "debian/postinst");
  const configure = () =>
    spawnSync("sh", [script, "configure"], { env: { ...process.env, DPKG_ROOT: root }, encoding: "utf8" });
  try {
    mkdirSync(join(root, "usr/local/bin"), { recursive: true });
    writeFileSync(manual, "");
    expect(configure()).toMatchObject({ status: 0, stderr: expect.stringContaining("overrides this package") });
    rmSync(manual);
    symlinkSync(script, manual);
    expect(configure()).toMatchObject({ status: 0, stderr: "" });
  } finally {
    rmSync(root, { recursive: true });
  }
});

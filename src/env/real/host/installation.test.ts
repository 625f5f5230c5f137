import { afterAll, beforeAll, expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { installedFiles, removeInstallation } from "./installation.ts";

const script = join(import.meta.dirname, "../../../../packaging/install.sh");
let directory = "";
let root = "";

/**
 * Builds a release archive with a fake executable. Its `doctor` command (the host check) exits with $DOCTOR_EXIT_CODE,
 * which defaults to 0.
 */
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "wherry-install-"));
  root = join(directory, "root");
  const releaseDirectory = join(directory, "wherry-1-linux-amd64");
  for (const name of [
    "wherry.service",
    "wherry-witness.service",
    "first-start",
    "wherry.1",
    "completion/bash",
    "completion/zsh",
    "completion/fish",
  ]) {
    mkdirSync(dirname(join(releaseDirectory, name)), { recursive: true });
    writeFileSync(join(releaseDirectory, name), name);
  }
  const fakeExecutable = `#!/bin/sh\n[ "$1" = doctor ] && exit "\${DOCTOR_EXIT_CODE:-0}"\necho "Client Version: wherry 1"\n`;
  writeFileSync(join(releaseDirectory, "wherry"), fakeExecutable);
  chmodSync(join(releaseDirectory, "wherry"), 0o755);
  cpSync(script, join(releaseDirectory, "install.sh"));
  execFileSync("tar", ["-C", directory, "-cJf", join(directory, "wherry.tar.xz"), "wherry-1-linux-amd64"]);
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function install(args: readonly string[], environment: Readonly<Record<string, string>> = {}) {
  const env = { ...process.env, ...environment };
  const { status, stdout, stderr } = spawnSync("sh", [script, ...args], { encoding: "utf8", env, input: "" });
  return { status, out: stdout, err: stderr };
}

test("install.sh installs the archive after confirmation, and removeInstallation undoes it", async () => {
  const archive = join(directory, "wherry.tar.xz");
  const dryRun = install(["--dry-run", "--root", root, archive]);
  expect(dryRun.status).toBe(0);
  expect(dryRun.out).toContain(`  new        ${root}/usr/local/bin/wherry\n`);
  expect(install(["--root", root, archive])).toMatchObject({ status: 2, err: expect.stringContaining("use --yes") });
  expect(existsSync(root)).toBe(false);

  // Add another package's file to a directory that the installer also uses. Uninstalling must keep that file.
  mkdirSync(join(root, "usr/local/share/man/man1"), { recursive: true });
  writeFileSync(join(root, "usr/local/share/man/man1/other.1"), "");
  expect(install(["--yes", "--root", root, archive]).status).toBe(0);
  expect(readFileSync(join(root, "etc/systemd/system/wherry.service"), "utf8")).toBe("wherry.service");
  expect((await installedFiles(root)).length).toBe(9);
  expect(install(["--dry-run", "--root", root, archive]).out).toContain(`  unchanged  ${root}/usr/local/bin/wherry\n`);

  await removeInstallation(root);
  expect(await installedFiles(root)).toEqual([]);
  expect(readdirSync(join(root, "usr/local/share"), { recursive: true }).sort()).toEqual([
    "man",
    "man/man1",
    "man/man1/other.1",
  ]);
  expect(readdirSync(join(root, "usr/local/bin"))).toEqual([]);
});

test("install.sh stops on a failed host check or an unknown flag", () => {
  const archive = join(directory, "wherry.tar.xz");
  const otherRoot = join(directory, "other");
  const failedCheck = install(["--yes", "--root", otherRoot, archive], { DOCTOR_EXIT_CODE: "1" });
  expect(failedCheck).toMatchObject({ status: 1, err: expect.stringContaining("use --force") });
  expect(existsSync(otherRoot)).toBe(false);
  expect(install(["--yes", "--force", "--root", otherRoot, archive], { DOCTOR_EXIT_CODE: "1" }).status).toBe(0);
  expect(install(["--rooot", otherRoot])).toMatchObject({
    status: 2,
    err: expect.stringContaining("unknown flag --rooot"),
  });
  expect(install([join(directory, "none.tar.xz")]).err).toContain("file not found");
});

test("install.sh replaces the systemd unit unless it was edited", () => {
  const hostRoot = join(directory, "edited");
  const run = () => install(["--yes", "--root", hostRoot, join(directory, "wherry.tar.xz")]);
  const unit = join(hostRoot, "etc/systemd/system/wherry.service");
  run();
  for (const path of [unit, join(hostRoot, "usr/local/share/wherry/wherry.service")]) writeFileSync(path, "older");
  run();
  expect(readFileSync(unit, "utf8")).toBe("wherry.service");
  writeFileSync(unit, "edited");
  expect(run().out).toContain(`  kept       ${unit}\n`);
  expect(readFileSync(unit, "utf8")).toBe("edited");
});

test("install.sh does not override the Debian package", () => {
  const hostRoot = join(directory, "packaged");
  for (const path of ["var/lib/dpkg/info/wherry.list", "usr/bin/wherry"]) {
    mkdirSync(dirname(join(hostRoot, path)), { recursive: true });
    writeFileSync(join(hostRoot, path), "");
  }
  expect(install(["--yes", "--root", hostRoot, join(directory, "wherry.tar.xz")]).err).toContain("Debian package");
  expect(existsSync(join(hostRoot, "usr/local"))).toBe(false);
});

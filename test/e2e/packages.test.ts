/**
 * Installs Wherry into empty directories: with npm from Git and from a tarball, from the .deb, and from the .tar.xz.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync } from "node:fs";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writePackages } from "../../packaging/packages.ts";
import { version } from "../../src/server/version.ts";
import { must } from "./support/command.ts";
import { executable, root } from "./support/node_under_test.ts";

setDefaultTimeout(600_000);
const timeoutMs = 590_000;
let directory = "";

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "wherry-installed-"));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

/** Runs an executable outside the repository, with only the system directories on the PATH. */
const runIsolated = (path: string, ...args: string[]) =>
  must("env", ["-i", "PATH=/usr/bin:/bin", path, ...args], { cwd: directory });

async function npmInstall(source: string): Promise<string> {
  const prefix = await mkdtemp(join(directory, "npm-"));
  const quiet = ["--no-audit", "--no-fund", "--loglevel=error"];
  // Disable the compiler, as on a typical server. This also skips building the optional addons of ssh2.
  const env = { CXX: "false", CC: "false" };
  await must("npm", ["install", "--prefix", prefix, ...quiet, source], { cwd: prefix, env, timeoutMs });
  return join(prefix, "node_modules", ".bin", "wherry");
}

// If package.json had a script named "build" or "prepare", npm would also install every development dependency when it
// installs from Git.
test("npm installs a working command, from the repository and from the tarball", async () => {
  await must("npm", ["pack", "--pack-destination", directory, "--loglevel=error"], { cwd: root, timeoutMs });
  const sources = [join(directory, `wherry-${version}.tgz`)];
  if (existsSync(join(root, ".git"))) {
    // npm clones its source more than once, so give it only the last commit.
    const repository = join(directory, "wherry.git");
    await must("git", ["clone", "--quiet", "--bare", "--depth=1", `file://${root}`, repository], { timeoutMs });
    sources.push(`git+file://${repository}`);
  }
  for (const source of sources) {
    const wherry = await npmInstall(source);
    expect(await runIsolated(wherry, "version", "--client")).toBe(`Client Version: wherry ${version}\n`);
    expect(await runIsolated(wherry, "up", "--help")).toContain("--data-dir");
  }
});

test("a Debian package and an archive hold the executable with its unit, completion and notices", async () => {
  const built = (await runIsolated(executable, "version", "--client")).trim().replace("Client Version: wherry ", "");
  expect(built).toMatch(/\+(g|src\.)[0-9a-f]{8}/);
  const releaseVersion = built.replace(/\+.*/, "");
  const [debian = "", archive = ""] = writePackages(executable, directory);
  expect(await must("sha256sum", ["--check", "SHA256SUMS"], { cwd: directory, timeoutMs })).toBe(
    `wherry_${releaseVersion}_amd64.deb: OK\nwherry-${releaseVersion}-linux-amd64.tar.xz: OK\ninstall.sh: OK\n`,
  );
  await must("dpkg-deb", ["-x", debian, join(directory, "debian")], { timeoutMs });
  await must("tar", ["-C", directory, "-xJf", archive], { timeoutMs });
  const unpacked = join(directory, `wherry-${releaseVersion}-linux-amd64`);
  for (const path of [join(directory, "debian/usr/bin/wherry"), join(unpacked, "wherry")])
    expect(await runIsolated(path, "version", "--client")).toBe(`Client Version: wherry ${built}\n`);
  expect((await must("dpkg-deb", ["--field", debian, "Version"])).trim()).toBe(built.replace("-", "~"));
  expect(await Bun.file(join(directory, "debian/lib/systemd/system/wherry.service")).text()).toContain(
    "/usr/bin/wherry up",
  );
  expect((await readdir(unpacked)).sort()).toEqual([
    "NOTICES",
    "completion",
    "first-start",
    "install.sh",
    "wherry",
    "wherry-relay.service",
    "wherry-witness.service",
    "wherry.1",
    "wherry.service",
  ]);
  const notices = await Bun.file(join(unpacked, "NOTICES")).text();
  for (const part of [
    "zod",
    "hono",
    "commander",
    "ws",
    "yaml",
    "@noble/hashes",
    "JavaScriptCore",
    "GNU LIBRARY GENERAL",
  ])
    expect(notices).toContain(part);
});

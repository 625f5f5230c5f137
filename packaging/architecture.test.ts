import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { buildPauseBinary } from "../src/node/docker/pause_image.ts";
import { unpackBunRuntime } from "./bun_runtime.ts";

const scratch = mkdtempSync(join(tmpdir(), "wherry-architecture-"));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

function writeTree(files: Readonly<Record<string, string | Uint8Array>>): string {
  const directory = mkdtempSync(join(scratch, "tree-"));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content, { mode: 0o755 });
  }
  return directory;
}

/** Runs install.sh with an archive for `builtFor`, on a host that reports `machine` and a system of `bits`. */
function install(builtFor: string, machine: string, bits = 64) {
  const texts = [
    "wherry.service",
    "wherry-witness.service",
    "first-start",
    "wherry.1",
    "completion/bash",
    "completion/zsh",
    "completion/fish",
  ];
  const directory = writeTree({
    ...Object.fromEntries(texts.map((name) => [`archive/${name}`, name])),
    "archive/wherry": buildPauseBinary(builtFor),
    "bin/uname": `#!/bin/sh\nif [ "$1" = -m ]; then echo ${machine}; else echo Linux; fi\n`,
    "bin/getconf": `#!/bin/sh\necho ${bits}\n`,
  });
  const [archive, root] = [join(directory, "wherry.tar.xz"), join(directory, "root")];
  spawnSync("tar", ["-C", directory, "-cJf", archive, "archive"]);
  const args = [join(import.meta.dirname, "install.sh"), "--yes", "--force", "--root", root, archive];
  const env = { ...process.env, PATH: `${directory}/bin:${process.env.PATH}` };
  const { status, stderr } = spawnSync("sh", args, { encoding: "utf8", env, timeout: 30_000 });
  return { status, stderr, hasInstalled: existsSync(root) };
}

test.each([
  [
    "arm64",
    "x86_64",
    64,
    "for arm64, but this host is amd64, so nothing was installed; use wherry-VERSION-linux-amd64",
  ],
  [
    "amd64",
    "aarch64",
    64,
    "for amd64, but this host is arm64, so nothing was installed; use wherry-VERSION-linux-arm64",
  ],
  ["arm64", "aarch64", 32, "requires a 64-bit operating system"],
  ["arm64", "armv7l", 32, "but this host is Linux on armv7l"],
])("install.sh rejects an archive for %s on %s with %i bits", (builtFor, machine, bits, message) => {
  expect(install(builtFor, machine, bits)).toEqual({
    status: 1,
    stderr: expect.stringContaining(message),
    hasInstalled: false,
  });
});

test("a runtime that does not match the lock file is deleted, and not used", () => {
  const packages = { "node_modules/@oven/bun-linux-aarch64": { version: "1.0.0", integrity: "sha512-other" } };
  const root = writeTree({
    "package-lock.json": JSON.stringify({ packages }),
    "node_modules/.cache/wherry/bun-1.0.0-linux-arm64.tgz": "changed",
  });
  expect(() => unpackBunRuntime(root, "linux-arm64", join(root, "runtime"))).toThrow("expects sha512-other");
  expect(readdirSync(join(root, "node_modules/.cache/wherry"))).toEqual([]);
  expect(existsSync(join(root, "runtime"))).toBe(false);
});

import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildVersion } from "./build_version.ts";

test.skipIf(Bun.which("git") === null)(
  "the version comes from the tag, the commit or the source hash (needs git)",
  () => {
    const root = mkdtempSync(join(tmpdir(), "wherry-version-"));
    const env = { PATH: process.env.PATH, GIT_COMMITTER_DATE: "2026-12-26T17:35:00+01:00" };
    const author = ["-c", "user.name=Test", "-c", "user.email=test@example.com"];
    const git = (...args: string[]) => execFileSync("git", ["-C", root, ...author, ...args], { env, encoding: "utf8" });
    const version = () => buildVersion(root, "1.2.3");
    try {
      mkdirSync(join(root, "src"));
      for (const file of ["package-lock.json", "src/main.ts"]) writeFileSync(join(root, file), "one");
      expect(version()).toMatch(/^1\.2\.3-dev\+src\.[0-9a-f]{8}$/);
      expect(version()).toBe(version());

      git("init", "--quiet", "--initial-branch=main");
      git("add", ".");
      git("commit", "--quiet", "--message=first");
      const commit = git("rev-parse", "HEAD").slice(0, 8);
      expect(version()).toBe(`1.2.3-dev.20261226163500+g${commit}`);
      git("tag", "v1.2.3");
      expect(version()).toBe(`1.2.3+g${commit}`);

      writeFileSync(join(root, "src/main.ts"), "two");
      const changed = version();
      expect(changed).toStartWith(`1.2.3-dev.20261226163500+g${commit}.src.`);
      writeFileSync(join(root, "src/main.ts"), "three");
      expect(version()).not.toBe(changed);
    } finally {
      rmSync(root, { recursive: true, force: true });
    }
  },
);

import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version } from "../src/server/version.ts";

const cwd = mkdtempSync(join(tmpdir(), "wherry-notes-"));
afterAll(() => rmSync(cwd, { recursive: true, force: true }));
const repository = "https://example.com/wherry";

function notes(tag: string, changelog: string) {
  cpSync(join(import.meta.dirname, "../package.json"), join(cwd, "package.json"));
  writeFileSync(join(cwd, "CHANGELOG.md"), changelog);
  return spawnSync(join(import.meta.dirname, "release_notes.sh"), [tag, repository], { cwd, encoding: "utf8" });
}

test("the notes have the install command and only the release's section, with absolute links", () => {
  const section = "### Apps\n\n- [a](docs/a.md#b), [c](https://example.org/c), [d](#d)\n";
  const { stdout } = notes(
    `v${version}`,
    `## Unreleased\nlater\n## ${version} (2026-12-31)\n${section}## 0.0.1\nold\n`,
  );
  const files = `${repository}/blob/v${version}`;
  expect(stdout).toContain(`curl -fsSL ${repository}/releases/download/v${version}/install.sh | sh\n`);
  expect(stdout).toEndWith(
    `\`\`\`\n### Apps\n\n- [a](${files}/docs/a.md#b), [c](https://example.org/c), [d](${files}/CHANGELOG.md#d)\n`,
  );
});

test.each([
  ["is not the version", "v0.0.1", "## 0.0.1\nold\n", "but package.json has the version"],
  ["has no date in the changelog", `v${version}`, `## ${version} (unreleased)\nnew\n`, "CHANGELOG.md has no section"],
])("a tag that %s is rejected", (_, tag, changelog, message) => {
  expect(notes(tag, changelog)).toMatchObject({ status: 1, stdout: "", stderr: expect.stringContaining(message) });
});

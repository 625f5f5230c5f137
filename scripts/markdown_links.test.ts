import { expect, test } from "bun:test";
import { join } from "node:path";
import { brokenReferences, readRepository } from "./markdown_links.ts";

const problemsOf = (files: Readonly<Record<string, string>>) =>
  brokenReferences({ files: Object.keys(files), read: (file) => files[file] ?? "" });

test("every link, anchor and repository path in the Markdown files resolves", () => {
  const repository = readRepository(join(import.meta.dirname, ".."));
  expect(repository.files).toContain("docs/guides/tls.md");
  expect(brokenReferences(repository)).toEqual([]);
});

test("a link is resolved from its page, and its anchor must be a heading", () => {
  const problems = problemsOf({
    "README.md": "[a](docs/a.md#single-sign-on-oidc) [b](docs/a.md#limits-1) [c](https://example.com/c.md) `[d](e)`",
    "docs/a.md": [
      "# Single sign-on (`OIDC`)\n## Limits\n## Limits",
      "```sh\n# comment\n```",
      '[up](../README.md) [here](#limits) [wrong](README.md) [code](#comment) <img src="gone.png">',
    ].join("\n"),
  });
  expect(problems).toEqual([
    "docs/a.md:7: broken link README.md",
    "docs/a.md:7: no heading for #comment",
    "docs/a.md:7: broken link gone.png",
  ]);
});

test("a path in text or in a code block must exist, unless it is a pattern or is marked as external", () => {
  const problems = problemsOf({
    "src/store/wal/log.ts": "",
    "src/store/DESIGN.md": [
      "`log.ts`, `store/wal/log.ts`, `wal/`, `*.test.ts`, `NAME.ts`, `dist/`, `src/*/log.ts` and `/etc/docs/x` are in src/store.",
      "`store/log.ts` and `mvcc/`",
      "```sh\n./scripts/gone.sh\n```",
      "<!-- external paths -->\n`docs/theirs.md`",
      "## Ours\n`docs/ours.md`",
    ].join("\n"),
  });
  expect(problems).toEqual([
    "src/store/DESIGN.md:2: no such path store/log.ts",
    "src/store/DESIGN.md:2: no such path mvcc/",
    "src/store/DESIGN.md:4: no such path scripts/gone.sh",
    "src/store/DESIGN.md:9: no such path docs/ours.md",
  ]);
});

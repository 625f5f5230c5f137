import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { realDisk } from "../../env/real/fs/disk.ts";
import { wherry } from "../cluster.test_support.ts";
import { readPages } from "./pages.ts";
import { textOf, topicOf } from "./topics.ts";

const root = join(import.meta.dirname, "../../..");
const pages = await readPages(realDisk);
const files = Object.fromEntries(
  Object.entries(pages).map(([path, text]) => [`${import.meta.dirname}/../../../docs/${path}.md`, text]),
);
const manual = (...args: string[]) => wherry(["manual", ...args], { files });

test("without a topic, the command prints the man page", async () => {
  expect((await manual()).out).toStartWith(".TH ");
});

test("each listed topic prints its page, without a server", async () => {
  const rows = (await manual("--list")).out.trim().split("\n").slice(1);
  expect(rows).toHaveLength(Object.keys(pages).length);
  for (const [topic = "", title] of rows.map((row) => row.split(/ {2,}/)))
    expect(textOf(pages, topic), topic).toContain(`# ${title}\n`);
  expect(await manual("deploy")).toMatchObject({ code: 0, out: textOf(pages, "guides/deploy"), requests: [] });
});

test("each link of a printed page is a topic, a URL or a file of the repository", () => {
  for (const path of Object.keys(pages))
    for (const [, link = ""] of textOf(pages, topicOf(pages, path)).matchAll(/\]\((?![a-z]+:)([^()\s]+)\)/g)) {
      const [file = ""] = link.split("#");
      if (!existsSync(join(root, file))) expect(() => textOf(pages, link), `${path}: ${link}`).not.toThrow();
    }
});

test("a guide has the short name, and a section ends at the next heading of its level", () => {
  const book = {
    "guides/a": "# A\n## One\n[b](../reference/a.md#x) [c](#two)\n```sh\n# no heading\n```\n### Part\n## Two\nend",
    "reference/a": "# R\n## X",
  };
  expect(textOf(book, "a#one")).toBe("## One\n[b](reference/a#x) [c](a#two)\n```sh\n# no heading\n```\n### Part\n");
  for (const topic of ["reference/a", "docs/reference/a.md", "../reference/a.md"])
    expect(textOf(book, topic)).toBe("# R\n## X\n");
});

test.each([
  [["deploi"], 2, 'did you mean "deploy"?'],
  [["constructor"], 2, "--search"],
  [["deploy#nowhere"], 2, "It has: #"],
  [["docs/kubernetes/guides/dns.md"], 2, "Wherry as Kubernetes"],
  [["--list", "deploy"], 2, "--search deploy"],
  [["--search"], 2, "needs words"],
  [["--search", "xyzzy"], 1, "--list"],
])("manual %p fails with the next step", async (args, code, advice) => {
  expect(await manual(...args)).toMatchObject({ code, out: "", err: expect.stringContaining(advice) });
});

test.each([
  ["automatic rollback", "releases#"],
  ["sqlite uploads lost without a volume", "files-outside-volumes"],
  ["import a database dump", "databases#"],
  ["ALLOWED_HOSTS", "no-dockerfile#"],
])("a search for %p leads to its guide", async (query, topic) => {
  const topics = (await manual("--search", query)).out.split("\n").filter((line) => /^[a-z]/.test(line));
  expect(topics.slice(0, 5).join(" ")).toContain(topic);
});

test("llms.txt links to every guide and tutorial", () => {
  const index = readFileSync(join(root, "llms.txt"), "utf8");
  const linked = [...index.matchAll(/\]\((.+?)\)/g)].map(([, path = ""]) => path);
  for (const path of linked) expect(() => readFileSync(join(root, path)), path).not.toThrow();
  const expected = Object.keys(pages).filter((path) => /^(guides|tutorials)\//.test(path));
  expect(expected.filter((path) => !linked.includes(`docs/${path}.md`))).toEqual([]);
});

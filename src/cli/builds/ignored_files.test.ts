import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import type { CommandRunner } from "../../env/command_runner.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { realCommandRunner } from "../../env/real/host/command_runner.ts";
import type { Cli } from "../cli.ts";
import { identifyRepository, readCheckedOutCommit } from "../deploy/repository.ts";
import { IgnoredFiles } from "./ignored_files.ts";

const base = mkdtempSync(`${tmpdir()}/wherry-ignored-`);
afterAll(() => rmSync(base, { recursive: true }));

function checkout(files: Record<string, string>, ...gitCommands: string[]): string {
  const root = mkdtempSync(`${base}/`);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(`${root}/${path}`), { recursive: true });
    writeFileSync(`${root}/${path}`, text);
  }
  for (const command of gitCommands) execFileSync("git", command.split(" "), { cwd: root, stdio: "ignore" });
  return root;
}

async function ignoredIn(project: string, paths: readonly string[], commandRunner: CommandRunner = realCommandRunner) {
  // Safe cast: only these effects are used.
  const cli = { env: { disk: realDisk, files: realLocalFiles, commandRunner }, warn: async () => {} } as unknown as Cli;
  const ignored = new IgnoredFiles(cli, project);
  const found: string[] = [];
  for (const path of paths) if (await ignored.has(`${project}/${path}`)) found.push(path);
  return { found, problem: ignored.gitProblem };
}

const files = {
  ".gitignore": "\uFEFF*.local\r\n/apps/shop/settings.php\r\n",
  "apps/shop/conf/.gitignore": "*.ini\n!default.local",
  "apps/shop/conf/förced.ini": "",
};
const untracked = ["a.local", "settings.php", "conf/absent.ini", "conf/deep/er.ini"];
const paths = [...untracked, "conf/förced.ini", "conf/default.local", "other.ini", ".env", "node_modules/a.js"];
const forceAdd = ["init -q", "add -f apps/shop/conf/förced.ini"];

test("a file is ignored if a .gitignore at or above it names it, and Git does not track it", async () => {
  const root = checkout(files, ...forceAdd);
  expect(await ignoredIn(`${root}/apps/shop`, paths)).toEqual({ found: untracked, problem: undefined });
});

test("Git's rules outside of .gitignore count too, unless they name the entire project", async () => {
  const own = { "shop/notes/a.txt": "", "shop/new/my.ini": "", "shop/new/code": "", "shop/only/my.ini": "" };
  const root = checkout({ ...own, global: "my.ini" }, "init -q", "config core.excludesFile global");
  mkdirSync(`${root}/.git/info`, { recursive: true });
  writeFileSync(`${root}/.git/info/exclude`, "notes/");
  const ignored = ["notes/a.txt", "new/my.ini", "only/my.ini"];
  const asked = [...ignored, "new/code", "only/absent"];
  expect(await ignoredIn(`${root}/shop`, asked)).toEqual({ found: ignored, problem: undefined });
  writeFileSync(`${root}/.git/info/exclude`, "shop/");
  expect((await ignoredIn(`${root}/shop`, ["new/code"])).found).toEqual([]);
});

test("without a repository, or without Git, the rules alone decide", async () => {
  const found = [...untracked, "conf/förced.ini"];
  expect(await ignoredIn(`${checkout(files)}/apps/shop`, paths)).toEqual({ found, problem: undefined });
  const withoutGit: CommandRunner = { start: (_, args) => realCommandRunner.start(`${base}/git`, args) };
  expect(await ignoredIn(`${checkout(files, ...forceAdd)}/apps/shop`, paths, withoutGit)).toEqual({
    found,
    problem: expect.stringContaining("is it installed"),
  });
});

test.each([[["init -q"]], [["init -q shop"]]])(
  "the rules around a project do not ignore all of it (%p)",
  async (git) => {
    const root = checkout({ ".gitignore": "*", "shop/.gitignore": "secret" }, ...git);
    expect((await ignoredIn(`${root}/shop`, ["secret", "code"])).found).toEqual(["secret"]);
  },
);

test("a checkout is identified by its first commit and its subdirectory", async () => {
  const commit = (message: string) => `-c user.name=a -c user.email=a@example.com commit --allow-empty -m ${message}`;
  const root = checkout(files, ...forceAdd, commit("first"));
  // Safe cast: only these effects are used.
  const cli = {
    env: { files: realLocalFiles, commandRunner: realCommandRunner },
    warn: async () => {},
  } as unknown as Cli;
  const identify = (directory: string) => identifyRepository(cli, directory);
  const shop = await identify(`${root}/apps/shop`);
  expect(shop).toMatch(/^[0-9a-f]{40,}:apps\/shop$/);
  expect(await identify(`${checkout({}, `clone file://${root} .`, commit("second"))}/apps/shop`)).toBe(shop);
  expect(await identify(`${checkout(files, ...forceAdd, commit("other"))}/apps/shop`)).not.toBe(shop);
  for (const unknown of [checkout({}), checkout({}, "init"), checkout({}, `clone --depth 1 file://${root} .`)])
    expect(await identify(unknown)).toBeUndefined();
});

test("a checkout's commit says whether files are uncommitted", async () => {
  const commit = "-c user.name=Ada -c user.email=a@example.com commit -m Open";
  const committed = () => checkout({ ".gitignore": ".env", ".env": "", "app/a.js": "" }, "init", "add .", commit);
  // Safe cast: only these effects are used.
  const cli = { env: { files: realLocalFiles, commandRunner: realCommandRunner } } as unknown as Cli;
  const id = expect.stringMatching(/^[0-9a-f]{40,}$/);
  const clean = { id, subject: "Open", author: "Ada", hasUncommittedFiles: false };
  const root = committed();
  expect(await readCheckedOutCommit(cli, `${root}/app`)).toEqual(clean);
  for (const path of ["app/a.js", "app/new.js", "shared.js"]) {
    const changed = committed();
    writeFileSync(`${changed}/${path}`, "changed");
    expect(await readCheckedOutCommit(cli, `${changed}/app`)).toEqual({ ...clean, hasUncommittedFiles: true });
  }
  mkdirSync(`${root}/untracked`);
  for (const unknown of [checkout({}), checkout({}, "init"), `${root}/untracked`])
    expect(await readCheckedOutCommit(cli, unknown)).toBeUndefined();
});

import { expect, test } from "bun:test";
import { treeBuildFiles } from "../../load/builds/files/build_files.ts";
import { withoutIgnored } from "./without_ignored.ts";

const project = { ".gitignore": "lib/\n", "lib/a.js": "", "lib/b.js": "", ".env": "", ".env.local": "" };
const symfony = { ...project, "composer.json": '{"require": {"symfony/framework-bundle": "7"}}' };

async function walk(texts: Record<string, string>, tracked?: string[]) {
  const leftOut: string[] = [];
  const tree = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const repository = {
    trackedIn: async () => tracked && ((path: string) => tracked.includes(path)),
    noteLeftOut: async (paths: readonly string[]) => void leftOut.push(...paths),
  };
  const files = { ...treeBuildFiles(tree), repository };
  const entries = await Array.fromAsync(withoutIgnored(files, "", (enter) => files.walk("", enter)));
  return { kept: entries.flatMap(({ type, path }) => (type === "file" ? path : [])), leftOut };
}

test("a tracked file is kept, unless it has credentials", async () => {
  expect(await walk(project, ["lib", "lib/a.js", ".env"])).toEqual({ kept: [".gitignore", "lib/a.js"], leftOut: [] });
});

test("if Git cannot tell, what is left out is reported", async () => {
  expect((await walk(project)).leftOut).toEqual(["lib"]);
});

test("Symfony's .env is kept if it is tracked, or if nothing says that it is not", async () => {
  const envFiles = async (...input: Parameters<typeof walk>) =>
    (await walk(...input)).kept.filter((path) => path.includes("env"));
  expect(await envFiles(symfony, [".env", ".env.local"])).toEqual([".env"]);
  expect(await envFiles(symfony)).toEqual([".env"]);
  expect(await envFiles(symfony, [])).toEqual([]);
  expect(await envFiles({ ...symfony, ".gitignore": ".env" })).toEqual([]);
});

test("an ignored .htaccess is kept, unless Git says that it is not the project's", async () => {
  const site = { ".gitignore": ".htaccess\ndata/*", "data/.htaccess": "", "data/a": "" };
  expect((await walk(site)).kept).toEqual([".gitignore", "data/.htaccess"]);
  expect((await walk(site, [])).kept).toEqual([".gitignore"]);
});

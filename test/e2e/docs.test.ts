/**
 * Runs the code blocks of the tutorials and guides on a real node:
 * - `sh`: the block must exit with code 0.
 * - `console`: each "$ " line is run. If no output follows it, it must exit with code 0. Otherwise it is repeated until
 *   it prints that output, where "..." matches anything.
 * - `yaml` after "As `NAME`...:" is written to that file.
 * - Only blocks below `<!-- not run: WHY -->` are skipped.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { installMissing } from "../../scripts/docker.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { root } from "./support/node_under_test.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

/** With what each takes for granted that its reader has. */
const pages: Readonly<Record<string, string>> = {
  "tutorials/first-application": "",
  "guides/compose": "",
  "guides/tls":
    "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -addext subjectAltName=DNS:shop.example.org -keyout shop.key -out shop.crt",
  "tutorials/persistent-volumes": "",
  "tutorials/open-the-console": "",
  "guides/authentication-and-rbac": "",
  "guides/migration": `docker run --rm --network none -v wiki_pages:/pages busybox:1.36 sh -c 'echo the old wiki > /pages/index.html'
    echo row together > motto.txt; mkdir old-album; echo the old album > old-album/index.html`,
};

type Step = { readonly file: string; readonly text: string } | { readonly run: string; readonly prints?: RegExp };

function stepsOf(page: string): Step[] {
  const blocks = [...page.matchAll(/([^\n]*)\n+```(\w*)\n([\s\S]*?)^```$/gm)];
  return blocks.flatMap(([, before = "", language, text = ""]): Step[] => {
    if (before.startsWith("<!-- not run: ")) return [];
    if (language === "sh") return [{ run: text }];
    if (language === "console") return text.split(/^\$ /m).slice(1).map(commandOf);
    const file = /\b[Aa]s `([\w.-]+)`[^`]*(`[^`]*`)?:$/.exec(before)?.[1];
    if (file === undefined) throw new Error(`Cannot tell what to do with the block after "${before}"`);
    return [{ file, text }];
  });
}

function commandOf(text: string): Step {
  const [run = "", ...lines] = text.trimEnd().split("\n");
  const patterns = lines.map((line) => line.split("...").map(RegExp.escape).join(".*"));
  return lines.length === 0 ? { run } : { run, prints: new RegExp(`^${patterns.join("$[\\s\\S]*^")}$`, "m") };
}

let machine: DockerInNamespace;
let operator: UserShell;

beforeAll(async () => {
  installMissing({ openssl: "openssl", curl: "curl" }, console.error);
  machine = await DockerInNamespace.create("wherry-pages");
  await machine.startDocker();
  for (const image of ["nginx:1.27", "busybox:1.36"]) await machine.importImage(image);
  operator = await UserShell.at(machine);
  await operator.startNode();
}, 900_000);

afterAll(() => machine?.destroy(), 400_000);

for (const [name, given] of Object.entries(pages))
  test.concurrent(`docs/${name}.md can be followed`, async () => {
    const cwd = join(machine.directory, "pages", basename(name));
    await mkdir(cwd, { recursive: true });
    await operator.run(given, { cwd });
    const steps = stepsOf(await readFile(join(root, "docs", `${name}.md`), "utf8"));
    expect(steps.filter((step) => "prints" in step)).not.toEqual([]);
    for (const step of steps) {
      if ("file" in step) await writeFile(join(cwd, step.file), step.text);
      else if (step.prints === undefined) await operator.run(step.run, { cwd });
      else await operator.until(step.run, step.prints, { cwd });
    }
  });

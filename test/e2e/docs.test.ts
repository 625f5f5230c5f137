/**
 * Runs the code blocks of the tutorials and guides on a real node:
 * - `sh`: the block must exit with code 0.
 * - `console`: each "$ " line is run. If no output follows it, it must exit with code 0. Otherwise it is repeated until
 *   it prints that output, where "..." matches anything.
 * - `yaml` after "As `NAME`...:" is written to that file.
 * - Only blocks below `<!-- not run: REASON -->` are skipped.
 *
 * Pages whose commands need setup in between are run by other files: backup-and-restore.md and what-survives.md by
 * backup_guide.test.ts, install.md and upgrade.md by systemd.test.ts, first-site.md by tutorial.test.ts, and
 * three-servers.md by `bun run three-servers`.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { installMissing } from "../../scripts/docker.ts";
import { DocPage } from "./support/doc_page.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

/** Each page, with a script that creates the files and volumes that the page assumes. */
const pages: Readonly<Record<string, string>> = {
  "kubernetes/tutorials/first-application": "",
  "guides/compose": "",
  "guides/tls":
    "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -addext subjectAltName=DNS:shop.example.org -keyout shop.key -out shop.crt",
  "kubernetes/tutorials/persistent-volumes": "",
  "tutorials/open-the-console": "",
  "kubernetes/guides/authentication-and-rbac": "",
  "guides/migration": `docker run --rm --network none -v wiki_pages:/pages busybox:1.36 sh -c 'echo the old wiki > /pages/index.html'
    echo row together > motto.txt; mkdir old-album; echo the old album > old-album/index.html`,
};

type Step = { readonly file: string; readonly text: string } | { readonly run: string; readonly prints?: RegExp };

function stepsOf(page: DocPage): Step[] {
  return page.blocks.flatMap(({ before, language, text }): Step[] => {
    if (language === "sh") return [{ run: text }];
    if (language === "console") return text.split(/^\$ /m).slice(1).map(commandOf);
    const file = /\b[Aa]s `([\w.-]+)`[^`]*(`[^`]*`)?:$/.exec(before)?.[1];
    if (file === undefined) throw new Error(`The block after "${before}" is neither a command nor a named file`);
    return [{ file, text }];
  });
}

function commandOf(text: string): Step {
  const [run = "", ...lines] = text.trimEnd().split("\n");
  const patterns = lines.map((line) => line.split("...").map(RegExp.escape).join(".*"));
  return lines.length === 0 ? { run } : { run, prints: new RegExp(`^${patterns.join("$[\\s\\S]*^")}$`, "m") };
}

let host: DockerInNamespace;
let shell: UserShell;

beforeAll(async () => {
  installMissing({ openssl: "openssl", curl: "curl" }, console.error);
  host = await DockerInNamespace.create("wherry-pages");
  await host.startDocker();
  for (const image of ["nginx:1.27", "busybox:1.36"]) await host.importImage(image);
  shell = await UserShell.at(host);
  await shell.startNode();
}, 900_000);

afterAll(() => host?.destroy(), 400_000);

for (const [name, setup] of Object.entries(pages))
  test.concurrent(`docs/${name}.md works as written`, async () => {
    const cwd = join(host.directory, "pages", basename(name));
    await mkdir(cwd, { recursive: true });
    await shell.run(setup, { cwd });
    const steps = stepsOf(new DocPage(name));
    expect(steps.filter((step) => "prints" in step)).not.toEqual([]);
    for (const step of steps) {
      if ("file" in step) await writeFile(join(cwd, step.file), step.text);
      else if (step.prints === undefined) await shell.run(step.run, { cwd });
      else await shell.until(step.run, step.prints, { cwd });
    }
  });

/** A colleague works from Windows, and another one from Linux: `bun run real-apps windows`. */
import assert from "node:assert/strict";
import { chmod, mkdir, readdir, readFile, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { describeError } from "../../../src/env/log.ts";
import { must } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { loadImages } from "../load_images.ts";
import { Laptop, wineScript } from "./laptop.ts";

const serve = "#!/bin/sh\necho started\nexec node /app/server.js\n";
const server = `require("http").createServer((_, r) => r.end("hello " + process.env.GREETING)).listen(3000);
process.on("SIGTERM", () => process.exit());\n`;

/** Three apps. A name that ends in "*" is executable, and a text that starts with "->" is a link. */
const files = {
  "shop/Dockerfile": 'FROM node:24-slim\nCOPY . /app\nEXPOSE 3000\nCMD ["/app/start"]\n',
  "shop/.dockerignore": "docs/private\r\n",
  "shop/docs/private/plan.txt": "not for the image",
  "shop/docs/café.txt": "open",
  "shop/bin/serve.sh*": serve,
  "shop/bin/no-shebang*": "echo executable\n",
  "shop/bin/library.sh": "#!/bin/sh\n",
  "shop/start": "->bin/serve.sh",
  "shop/server.js": server,
  "wiki/compose.yaml": `services:
  web:
    image: node:24-slim
    command: /app/serve.sh
    ports: ["3000"]
    env_file: .\\conf\\web.env
    volumes: ['.\\app:/app:ro', './conf/motd:/etc/motd:ro']
    configs: [site]
configs: {site: {file: ./conf/site.conf}}
`,
  "wiki/app/serve.sh*": serve,
  "wiki/app/server.js": server,
  "wiki/conf/web.env": "GREETING=wiki\n",
  "wiki/conf/motd": "mounted\n",
  "wiki/conf/site.conf": "configured\n",
  "blog/package.json": '{"name": "blog", "scripts": {"start": "node server.js"}}',
  "blog/package-lock.json": '{"name": "blog", "lockfileVersion": 3, "packages": {"": {"name": "blog"}}}',
  "blog/.gitignore": "local.txt\n",
  "blog/server.js": server.replace("3000", "process.env.PORT"),
};
const apps = ["shop", "wiki", "blog"];
const utf16 = (text: string) => Buffer.from(`\uFEFF${text}`, "utf16le");

/** Clones the repository as Git for Windows does, and on Linux with the umasks 002 and 022. */
async function checkOut(host: DockerInNamespace, laptop: Laptop): Promise<void> {
  const origin = join(host.directory, "origin");
  for (const [name, text] of Object.entries(files)) {
    const path = join(origin, name.replace(/\*$/, ""));
    await mkdir(dirname(path), { recursive: true });
    await (text.startsWith("->") ? symlink(text.slice(2), path) : writeFile(path, text));
    if (name.endsWith("*")) await chmod(path, 0o755);
  }
  const script = `git init -q; git add .; git -c user.name=Ann -c user.email=ann@example.com commit -qm first
    git clone -q -c core.symlinks=false -c core.fileMode=false . "$1"; find "$1" -type f -exec chmod 644 {} +
    touch "$1/shop/Thumbs.db" "$1/wiki/app/desktop.ini" "$1/blog/local.txt"
    for mask in 002 022; do (umask $mask; git clone -q . ../linux-$mask); done`;
  await must("sh", ["-ec", script, "sh", join(laptop.directory, "Ann Lee/code")], { cwd: origin });
}

function stepsOf(host: DockerInNamespace, laptop: Laptop): Record<string, () => Promise<void>> {
  const code = "Ann Lee/code";
  const windows = (...args: string[]) => laptop.mustRun(code, args);
  async function linux(args: readonly string[], cwd = host.directory) {
    const result = await host.client(executable, args, { cwd, timeoutMs: 600_000 });
    assert.equal(result.code, 0, result.stdout + result.stderr);
    return result.stdout;
  }
  const invite = async (...args: string[]) => (await linux(["invite", ...args])).trim();
  const page = (app: string) => host.inside("curl", "-s", "-H", `Host: ${app}.home.arpa`, "http://127.0.0.1/");
  const site = (app: string) => ["--host", `${app}.home.arpa`, "--tls", "internal", "--no-https-redirect"];
  const sql = (text: string) => linux(["db", "shell", "shop", "--", "-Atc", text]);
  return {
    async "logs in with a link"() {
      assert.match(await windows("login", await invite("ann", "--role", "admin")), /signed in as ann/);
      const saved = await readFile(laptop.userKubeconfig, "utf8");
      await writeFile(join(laptop.directory, "Ann Lee/config"), utf16(saved));
      const env = { KUBECONFIG: "D:\\none;..\\config" };
      assert.match(await laptop.mustRun(code, ["get", "namespaces"], { env }), /kube-system/);
      assert.match(await windows("get", "namespaces", "--kubeconfig", "c:\\work\\Ann Lee\\config"), /kube-system/);
    },
    async "deploys a Dockerfile app"() {
      await writeFile(join(laptop.directory, "shop.env"), utf16("GREETING=Zoë\r\n"));
      const flags = ["--env-file", "C:\\work\\shop.env", "--with", "postgres"];
      await windows("deploy", ".\\shop", "-f", ".\\Dockerfile", ...site("shop"), ...flags);
      assert.equal(await page("shop"), "hello Zoë");
      const listing = await windows(
        "exec",
        "shop",
        "--",
        "sh",
        "-c",
        "cd /app; stat -c '%a %N' start bin/* docs/* *.db || :",
      );
      for (const line of ["777 'start' -> 'bin/serve.sh'", "755 'bin/no-shebang'", "644 'bin/library.sh'", "'*.db'"])
        assert.ok(listing.includes(line), listing);
      assert.doesNotMatch(listing, /private/);
    },
    async "deploys a Compose project with mounted files"() {
      await laptop.mustRun(`${code}/wiki`, ["deploy", ...site("wiki")]);
      assert.equal(await page("wiki"), "hello wiki");
      const args = ["compose", "-f", "wiki\\compose.yaml", "exec", "-T", "web", "cat", "/etc/motd", "/site"];
      assert.equal(await windows(...args), "mounted\nconfigured\n");
    },
    async "deploys a project without a Dockerfile"() {
      await windows("deploy", "C:\\work\\Ann Lee\\code\\blog\\", ...site("blog"), "-e", "GREETING=blog");
      assert.equal(await page("blog"), "hello blog");
    },
    async "deploys from Linux replace no pod"() {
      const columns = "custom-columns=NAME:.metadata.name,UID:.metadata.uid";
      const pods = () => Promise.all(apps.map((app) => linux(["get", "pods", "-n", app, "-o", columns])));
      const before = await pods();
      const client = join(host.directory, "wherry-client");
      await must(process.execPath, ["scripts/build.ts", "--client", "linux-amd64", "--outfile", client]);
      for (const mask of ["002", "022"])
        for (const app of apps) {
          const cwd = join(host.directory, `linux-${mask}`, app);
          const umask = process.umask(mask);
          const result = await host
            .client(client, ["deploy", "--name", app], { cwd, timeoutMs: 600_000 })
            .finally(() => process.umask(umask));
          assert.equal(result.code, 0, result.stderr);
          assert.deepEqual(await pods(), before, `${cwd}: ${result.stdout}${result.stderr}`);
        }
    },
    async "logs -f ends with Ctrl-C"() {
      const { code: exitCode } = await laptop.inTerminal(["logs", "-f", "wiki"], [[/started/, "\x03"]]);
      assert.notEqual(exitCode, 0);
    },
    // Wine's console stops reading at a Ctrl-C in raw mode, so Ctrl-D shows that control keys reach the container.
    async "exec has a terminal with its size and control keys"() {
      const dialogue = [
        [/# /, "stty size; cat; echo ended-$?\r"],
        [/30 100/, "\x04"],
        [/ended-0/, "exit 7\r"],
      ] as const;
      assert.equal((await laptop.inTerminal(["exec", "-it", "wiki", "--", "sh"], dialogue)).code, 7);
    },
    async "env restores a path from Git Bash, and rollback undoes it"() {
      const env = { MSYSTEM: "MINGW64", WINEPATH: "C:\\Program Files\\Git\\usr\\bin" };
      await laptop.mustRun(code, ["env", "shop", "GREETING=C:/Program Files/Git/app/media"], { env });
      assert.equal(await page("shop"), "hello /app/media");
      await windows("rollback", "shop");
      assert.equal(await page("shop"), "hello Zoë");
    },
    async "db dump and db import"() {
      await sql("CREATE TABLE orders AS SELECT 'Zoë' AS name");
      await laptop.mustRun(".", ["db", "dump", "shop", "--to", "Ann Lee\\shop.sql"]);
      assert.deepEqual((await readdir(join(laptop.directory, "Ann Lee"))).sort(), ["code", "config", "shop.sql"]);
      await sql("DELETE FROM orders");
      await writeFile(join(laptop.directory, "redirected.sql"), utf16("SELECT 1;\r\n"));
      assert.match((await laptop.run(".", ["db", "import", "shop", "redirected.sql", "--yes"])).output, /UTF-16/);
      await windows("db", "import", "shop", "..\\shop.sql", "--yes");
      assert.equal(await sql("SELECT name FROM orders"), "Zoë\n");
    },
    async "edit runs the editor"() {
      await linux(["create", "configmap", "notes", "-n", "wiki"]);
      await writeFile(join(laptop.directory, "Ann Lee/edit.cmd"), "@echo data: {edited: here}>>%1\r\n");
      const env = { EDITOR: "C:/work/Ann Lee/edit.cmd" };
      await laptop.mustRun(".", ["edit", "configmap", "notes", "-n", "wiki"], { env });
      assert.match(await linux(["get", "configmap", "notes", "-n", "wiki", "-o", "yaml"]), /edited: here/);
    },
    async "an invited colleague deploys a change, and a script with CRLF is named"() {
      await windows("login", await invite("bob", "--role", "deploy", "--app", "wiki"));
      const directory = join(laptop.directory, code, "wiki/app");
      await writeFile(join(directory, "server.js"), server.replace("hello", "welcome"));
      await writeFile(join(directory, "cron.sh"), "#!/bin/sh\r\n");
      assert.match(await windows("deploy", "wiki"), /note: C:\/work\/Ann Lee\/code\/wiki\/app\/cron.sh .* CRLF/);
      assert.equal(await page("wiki"), "welcome wiki");
    },
  };
}

export const windowsClient = {
  name: "windows",
  images: {},
  async run(host: DockerInNamespace): Promise<boolean> {
    await must(wineScript, ["setup"], { timeoutMs: 1_800_000 });
    const node = "languages:node-24-slim";
    await loadImages(host, { "node:24-slim": node, "node:24": node, "postgres:17-trixie": "postgres:15" });
    const laptop = new Laptop(host);
    using _git = await laptop.install();
    laptop.signOut();
    await checkOut(host, laptop);
    let haveAllPassed = true;
    for (const [title, step] of Object.entries(stepsOf(host, laptop)))
      await step().then(
        () => console.log(`ok windows: ${title}`),
        (error: unknown) => {
          haveAllPassed = false;
          console.error(`FAILED windows: ${title}\n${describeError(error)}`);
        },
      );
    return haveAllPassed;
  },
};

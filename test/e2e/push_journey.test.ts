/**
 * Tests a repository with a web app and PostgreSQL from its URL to a restore, with a real Git server, BuildKit and
 * Chromium. The test reaches the app as a customer does: over HTTPS, at its domain.
 */

import { afterAll, expect } from "bun:test";
import { spawn } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import Docker from "dockerode";
import { consoleUnderTest, shows, timeoutMs, until } from "./support/console_browser.ts";
import { loadPostgresImage } from "./support/database_images.ts";
import { GitServer } from "./support/git_server.ts";
import { executable } from "./support/node_under_test.ts";

let git: GitServer;
afterAll(() => git?.destroy());

const ui = consoleUnderTest({
  name: "wherry-pj",
  builds: true,
  setUp: async ({ server }) => {
    git = await GitServer.start({ networkNamespace: server.name });
    await loadPostgresImage(new Docker({ socketPath: server.socket }));
  },
});
const { test, button, card } = ui;

const markup = "<img src=x onerror=alert(1)>";
const dockerfile = `FROM postgres:test
COPY orders /www/cgi-bin/
RUN chmod +x /www/cgi-bin/orders && echo "${markup}"
COPY index.html /www/
EXPOSE 8080
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]
`;
const repository = {
  "compose.yaml": `services:
  web:
    build: web
    init: true
    restart: unless-stopped
    environment: { PGHOST: db, PGUSER: shop, PGDATABASE: postgres, PGPASSWORD: $DB_PASSWORD, GREETING: $GREETING }
    depends_on: { db: { condition: service_healthy } }
  db:
    image: postgres:test
    user: postgres
    restart: unless-stopped
    stop_signal: SIGINT
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: $DB_PASSWORD, PGDATA: /data/pg }
    volumes: ["orders:/data"]
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1], interval: 3s, retries: 120 }
volumes:
  orders:
`,
  "web/Dockerfile": dockerfile,
  "web/index.html": "first page\n",
  "web/orders": `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
psql -qc "create table if not exists orders (item text primary key)"
[ -z "$QUERY_STRING" ] || psql -qc "insert into orders values ('$QUERY_STRING') on conflict do nothing"
echo "$GREETING: $(psql -Atc "select string_agg(item, ',' order by item) from orders")"
`,
};

const domain = "shop.example.com";
const orders = "/cgi-bin/orders";
const inHost = (name: string) => join(ui.server.directory, name);
const releases = () => card("Releases").getByRole("listitem");
const databasePod = async () => /pod\/db-.*/.exec(await ui.kubectl(["get", "pods", "-n", "shop", "-o", "name"]))?.[0];

function curl(path: string, address = "192.0.2.11"): string[] {
  const tls = ["--cacert", inHost("ca.crt"), "--resolve", `${domain}:443:${address}`];
  return ["curl", "-sSf", "-m", "60", "--noproxy", "*", ...tls, `https://${domain}${path}`];
}

const serves = (path: string, text: string, address?: string) =>
  until(`${path} to serve "${text}"`, async () => (await ui.host.inside(...curl(path, address))).trim() === text);

/** Requests the front page 20 times a second during `steps`. Returns the distinct responses and errors. */
async function responsesDuring(steps: () => Promise<void>): Promise<string[]> {
  const command = [...curl("/?[1-100000]"), "--no-buffer", "--rate", "20/s"];
  const load = spawn("nsenter", [`--net=/var/run/netns/${ui.host.name}`, ...command]);
  let output = "";
  for (const stream of [load.stdout, load.stderr])
    stream.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
  const lines = () => output.split("\n").slice(0, -1);
  try {
    await until("the load to start", async () => lines().length > 0);
    await steps();
    const count = lines().length;
    await until("more responses", async () => lines().length > count + 5);
    return [...new Set(lines())];
  } finally {
    load.kill();
  }
}

/** Waits until the source has deployed the release, and its pods are ready. */
async function isSynced(release: RegExp): Promise<void> {
  await shows(releases().first().filter({ hasText: "Deployed" }), release);
  await shows(ui.page.getByRole("heading", { level: 1 }), "Synced");
}

test("a repository goes from its URL to HTTPS, and its build log stays text", async () => {
  const { page } = ui;
  await git.push("shop", repository, "Open the shop");
  await ui.open("deploy/git");
  await page.getByLabel("Repository URL").fill(git.url("shop"));
  await page.getByText("More options").click();
  await page.getByLabel("Check every").fill("1");
  await button("Continue").click();
  await shows(card("Detected"), /A Compose app.*web: built from the repository/s);
  await page.getByLabel("DB_PASSWORD").fill("s3cret-word");
  await page.getByLabel("GREETING").fill("hello");
  await ui.editRow("Add a domain", { Domain: domain, Service: "web", Certificate: "internal" });
  await ui.checkLayout("push detected");
  await button("Deploy").click();
  await shows(card("Build").getByRole("log"), markup);
  await ui.checkLayout("push building");
  await isSynced(/Open the shop/);
  expect(await card("Apps").getByRole("link", { name: domain }).getAttribute("href")).toBe(`https://${domain}`);
  await until("the internal CA", async () => {
    const json = await ui.kubectl(["get", "configmap/wherry-internal-authority", "-n", "kube-public", "-o", "json"]);
    await writeFile(inHost("ca.crt"), JSON.parse(json).data["ca.crt"]);
    return true;
  });
  await serves("/", "first page");
  await serves(`${orders}?anchor`, "hello: anchor");
});

test("a push changes the page, and does not restart the database", async () => {
  const before = await databasePod();
  await git.push("shop", { "web/index.html": "second page\n" }, "Show <b>prices</b>");
  await isSynced(/Release 2.*Show <b>prices<\/b>/);
  await serves("/", "second page");
  expect(await databasePod()).toBe(before ?? "");
});

test("a variable is changed without a build", async () => {
  const build = async () => JSON.parse(await ui.kubectl(["get", "--raw", "/wherry/v1/sources/shop"])).status.build.id;
  const before = await build();
  await ui.page.getByText("Change the branch").click();
  await ui.page.getByLabel("Variables").fill("GREETING=welcome");
  await button("Save and apply").click();
  await isSynced(/Release 3/);
  await serves(`${orders}?rope`, "welcome: anchor,rope");
  expect(await build()).toBe(before);
  await ui.page.getByText("Change the branch").click();
});

test("a commit that does not build and one that crashes leave the old page up under load", async () => {
  const push = (line: string, subject: string) =>
    git.push("shop", { "web/Dockerfile": dockerfile + line, "web/index.html": "broken page\n" }, subject);
  const responses = await responsesDuring(async () => {
    await push("RUN exit 3", "Break the build");
    await shows(ui.page.getByRole("alert"), /The build failed.*Break the build.*line 7/s);
    await ui.checkLayout("push build failed");
    await push("CMD echo missing module; exit 1", "Crash at startup");
    await shows(ui.page.getByRole("alert"), /Rolled back.*Crash at startup.*missing module/s);
    await shows(card("Deployed commit"), "Show <b>prices</b>");
    await ui.checkLayout("push rolled back");
  });
  expect(responses).toEqual(["second page"]);
});

test("a rollback brings back the old variable, keeps the data and pauses the source", async () => {
  const { page } = ui;
  await page.getByRole("link", { name: "Open shop" }).click();
  await page.getByRole("link", { name: "Releases", exact: true }).click();
  await releases().filter({ hasText: "Build failed" }).locator("summary").click();
  await shows(releases().getByRole("log", { name: "Build log" }), "exit 3");
  await ui.checkLayout("push releases");
  await page.getByRole("link", { name: "Roll back to release 2" }).click();
  await shows(page.getByRole("status"), /left as it is.*will be paused/);
  await ui.checkLayout("push rollback");
  await button("Roll back").click();
  await shows(page.getByRole("status"), "Rolled back.");
  await ui.checkLayout("push rollback done");
  await serves(orders, "hello: anchor,rope");
  await page.getByRole("link", { name: "Open the app" }).click();
  await shows(page.getByRole("status"), "Paused by");
});

test("a restore on a new host runs the built image without the Git server (needs restic)", async () => {
  const [backups, passphrase] = [inHost("backups"), inHost("passphrase")];
  await Promise.all([mkdir(backups), writeFile(passphrase, "correct horse battery staple"), git.stop()]);
  await ui.page.goto("about:blank");
  const backup = ["backup", "now", "--to", backups, "--passphrase-file", passphrase];
  expect(await ui.server.client(executable, backup, { timeoutMs: 2 * timeoutMs })).toMatchObject({ code: 0 });
  await ui.network.setLink(ui.server.name, "down");
  await ui.server.stopNode("SIGTERM");
  const replacement = await ui.addHost(2);
  // This replaces a pull from a registry. The built image can come only from the backup.
  await loadPostgresImage(new Docker({ socketPath: replacement.socket }));
  await replacement.startNode({ flags: ["--restore", backups, "--restore-passphrase-file", passphrase], timeoutMs });
  await serves("/", "second page", "192.0.2.12");
  await serves(orders, "hello: anchor,rope", "192.0.2.12");
});

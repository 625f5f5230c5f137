/**
 * Tests a web app with PostgreSQL from deployment to restore, in Chromium. After signing in, the test uses only the
 * page, and reaches the app as a customer does: over HTTPS, at its domain.
 */
import { expect } from "bun:test";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import Docker from "dockerode";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";
import { loadPostgresImage } from "./support/database_images.ts";

const ui = consoleUnderTest({
  name: "wherry-cj",
  setUp: ({ server }) => loadPostgresImage(new Docker({ socketPath: server.socket })),
});
const { test, button, card, confirm, picture } = ui;

const compose = `name: shop
services:
  web:
    image: postgres:test
    init: true
    restart: unless-stopped
    environment: { PGHOST: db, PGUSER: shop, PGDATABASE: postgres, PGPASSWORD: "\${DB_PASSWORD}", GREETING: hello }
    configs: [{ source: orders, target: /www/cgi-bin/orders, mode: 0755 }]
    command: [sh, -c, 'psql -c "create table if not exists orders (item text)" && exec httpd -f -p 8080 -h /www']
    deploy: { update_config: { order: stop-first } }
    depends_on: { db: { condition: service_healthy } }
  db:
    image: postgres:test
    user: postgres
    restart: unless-stopped
    stop_signal: SIGINT
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: "\${DB_PASSWORD}", PGDATA: /data/pg }
    volumes: ["orders:/data"]
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1], interval: 3s, retries: 120 }
volumes:
  orders:
configs:
  orders:
    content: |
      #!/bin/sh
      printf 'Content-Type: text/plain\\r\\n\\r\\n'
      [ -z "$$QUERY_STRING" ] || psql -qc "insert into orders values ('$$QUERY_STRING')"
      echo "$$GREETING: $$(psql -Atc "select string_agg(item, ',' order by item) from orders")"
`;

const domain = "shop.example.com";
const inHost = (name: string) => join(ui.server.directory, name);
const main = () => ui.page.locator("main");
const follow = (name: string) => ui.page.getByRole("link", { name, exact: true }).first().click();

/** Verifies the certificate. Resolves with the error if the request fails. */
async function visit(query = ""): Promise<string> {
  const tls = ["--cacert", inHost("ca.crt"), "--resolve", `${domain}:443:192.0.2.11`];
  const curl = ["curl", "-sS", "-m", "20", "--noproxy", "*", ...tls, `https://${domain}/cgi-bin/orders?${query}`];
  return (await ui.host.inside(...curl).catch(String)).trim();
}
const serves = (text: string) => until(`the shop to serve "${text}"`, async () => (await visit()) === text);

async function openTab(app: string, tab: string): Promise<void> {
  await follow("Apps");
  await follow("shop");
  await follow(app);
  await main().getByRole("link", { name: tab, exact: true }).click();
}

async function setVariable(name: string, value: string): Promise<void> {
  await openTab("web", "Environment");
  await ui.page.getByLabel(`Value of ${name}`).fill(value);
  await button("Save and restart").click();
  await shows(ui.page.getByRole("status"), "Saved");
}

async function succeeds(job: string): Promise<void> {
  await shows(card(job).getByRole("status"), /Succeeded|Failed|Incomplete|Interrupted|Stopped/);
  expect(await card(job).textContent()).toContain("Succeeded");
}

test("a pasted Compose file is deployed, and gets a domain with TLS", async () => {
  const { page } = ui;
  await picture("1 empty");
  await follow("Deploy");
  await page.getByLabel("Compose file or manifest").fill(compose);
  await page.getByLabel("DB_PASSWORD").fill("s3cret-word");
  await page.getByLabel("Domain", { exact: true }).fill(`web=${domain}`);
  await page.getByLabel("Port").fill("8080");
  await page.getByLabel("Certificate").selectOption("internal");
  await button("More domains, redirects and access").click();
  await page.getByLabel("Other domains").fill("admin.example.com");
  await page.getByLabel("Redirects").fill(`www.example.com=${domain}`);
  await button("Preview").click();
  await shows(card("Changes to shop").locator(".services li"), /^db\s*new$/);
  await picture("2 preview");
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");

  await follow("Open the project");
  await shows(page.locator(".domains tr"), /^shop\.example\.com.*Ready/);
  await shows(page.locator(".domains tr"), /^admin\.example\.com.*Ready/);
  await shows(page.locator(".domains tr"), /^www\.example\.com.*Redirects to shop\.example\.com/);
  await shows(page.getByRole("status"), "shop is running.");
  await shows(card("Logs").getByRole("log"), "ready to accept connections");
  await ui.checkLayout("3 project");

  // This is only previewed, because the trial of a second release would undo the next test's wrong variable.
  await openTab("web", "Domains");
  await follow("Edit domains");
  await page.getByLabel("Redirects").fill("www.example.com=other.example.com");
  await button("Add a password").click();
  await page.getByLabel("User name").fill("ada");
  await page.getByLabel("Password", { exact: true }).fill("open-sesame");
  await page.getByLabel("Protects").fill("admin.example.com");
  await button("Preview").click();
  await shows(page.getByRole("alert"), "other.example.com, which is not a domain of the app");
  await ui.checkLayout("3 domain form");
  await page.getByLabel("Redirects").fill(`old.example.com=${domain}`);
  await button("Preview").click();
  await shows(card("Changed lines"), `+ Redirect: old.example.com=${domain}`);
  await shows(card("Changed lines"), "+ Password: admin.example.com=ada:***");
  await ui.checkLayout("3 domain preview");
  const path = "/api/v1/namespaces/kube-public/configmaps/wherry-internal-authority";
  const ca = await page.evaluate(
    async (from) =>
      (
        await (
          await fetch(from, { headers: { "x-wherry-console": localStorage.getItem("wherry-session-key") ?? "" } })
        ).json()
      ).data["ca.crt"],
    path,
  );
  await writeFile(inHost("ca.crt"), ca);
  await serves("hello:");
  expect(await visit("anchor")).toBe("hello: anchor");
});

test("a variable is changed, and a wrong one is explained and rolled back", async () => {
  const { page } = ui;
  await setVariable("GREETING", "welcome");
  await serves("welcome: anchor");

  await setVariable("PGUSER", "nobody");
  await follow("Overview");
  await shows(main(), "shop/web is down");
  await ui.checkLayout("4 down");
  await openTab("web", "Overview");
  await shows(page.locator(".why"), /exit code 2.*password authentication failed for user "nobody"/s);
  await ui.checkLayout("5 why");

  await openTab("web", "History");
  await button("Roll back to revision 2").click();
  await confirm("Roll back");
  await serves("welcome: anchor");
  await picture("6 history");
});

test("the project is backed up, deleted and restored with its rows and domain (needs restic)", async () => {
  const { page } = ui;
  expect(await visit("rope")).toBe("welcome: anchor,rope");
  await follow("Apps");
  await follow("shop");
  await shows(page.getByRole("status"), "shop has data and no backup.");
  await follow("Set up nightly backups");
  await page.getByLabel("Path").fill(inHost("backups"));
  await page.getByLabel("Create the directory").check();
  await button("Generate a key").click();
  const [download] = await Promise.all([page.waitForEvent("download"), button("Download the key").click()]);
  await download.saveAs(inHost("key.txt"));
  await page.getByLabel("I have stored the key").check();
  await button("Save schedule").click();
  // A new schedule takes its first backup at once.
  await shows(main().locator(".facts"), "Protected");
  await picture("7 backup");

  await follow("Apps");
  await follow("shop");
  await shows(card("Volumes"), /orders.*ago/s);
  expect(await main().textContent()).not.toContain("no backup");
  await picture("7 project");
  await follow("Restore");
  await page.getByLabel("Key file").setInputFiles(inHost("key.txt"));
  await button("Restore shop").waitFor();
  await ui.checkLayout("7 restore");
  await button("Restore shop").click();
  await button("Preview").click();
  await shows(main(), "The data in volume orders is replaced");
  await button("Restore now").waitFor();
  const jargon = card("Restore shop").getByText(/\b(namespace|pods|existing objects|this cluster)\b/i);
  expect(await jargon.filter({ visible: true }).count()).toBe(0);
  await ui.checkLayout("7 restore preview");
  await page.getByText("Other ways to restore").click();
  await page.getByLabel("What exists is not changed").check();
  await button("Preview").click();
  await shows(page.getByRole("status"), "The volume orders keeps its current data");
  expect(await button("Restore now").count()).toBe(0);

  await openTab("web", "Settings");
  await page.getByRole("link", { name: "Open the project" }).click();
  await button("Delete").click();
  await confirm("Delete project", "shop");
  await until("the shop to be gone", async () => !(await visit()).includes("anchor"));
  // Purged, so that the rows can come only from the backup.
  await follow("Data");
  await follow("Trash");
  await button("Purge").click();
  await confirm("Purge", "orders");
  await shows(main(), "The trash is empty");

  await follow("Backups");
  await page.getByRole("row", { name: "Scheduled" }).getByRole("link").click();
  await page.getByLabel("Key file").setInputFiles(inHost("key.txt"));
  await main().getByLabel("App").selectOption("shop");
  await button("Restore shop").click();
  await button("Preview").click();
  await button("Restore now").click();
  await picture("8 restore");
  await confirm("Restore");
  await succeeds("Restore of shop");
  await serves("welcome: anchor,rope");
  await follow("Apps");
  await shows(main().getByRole("link"), domain);
  await ui.checkLayout("9 apps");
});

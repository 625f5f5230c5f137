/**
 * Tests a web app with PostgreSQL from deployment to restore, in Chromium. After signing in, the test uses only the
 * page, and reaches the app as a customer does: over HTTPS, at its domain. No daily task may show a Kubernetes term.
 */
import { expect } from "bun:test";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import Docker from "dockerode";
import { kubernetesTermsIn } from "../../src/lib/kubernetes_terms.test_support.ts";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";
import { loadPostgresImage } from "./support/database_images.ts";

const ui = consoleUnderTest({
  name: "wherry-cj",
  setUp: ({ server }) => loadPostgresImage(new Docker({ socketPath: server.socket })),
});
const { test, button, card, confirm, editRow, picture } = ui;

const compose = `name: shop
services:
  web:
    image: postgres:test
    init: true
    stop_grace_period: 1s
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

const openTab = (name: string) => ui.page.locator(".tabs").getByRole("link", { name, exact: true }).click();

/** Fails if the page shows a Kubernetes term. What the app itself has printed does not count. */
async function checkWords(): Promise<void> {
  const text = await ui.page.evaluate(() => {
    const all = (selector: string) => [...document.querySelectorAll<HTMLElement>(selector)];
    const output = all(".logs .line, .last-lines, .xterm");
    for (const element of output) element.style.visibility = "hidden";
    // biome-ignore lint/performance/useDomNodeTextContent: only what is rendered counts
    const shown = all("main, dialog").map(({ innerText }) => innerText);
    for (const element of output) element.style.visibility = "";
    const placeholders = all("main [placeholder]").filter((element) => element.checkVisibility());
    return [...shown, ...placeholders.map((element) => element.getAttribute("placeholder"))].join("\n");
  });
  expect(kubernetesTermsIn(text)).toEqual([]);
}

async function checkView(name: string): Promise<void> {
  await ui.checkLayout(name);
  await checkWords();
  await ui.checkAccessibility(name);
}

/** Previews the form's edits, and deploys them once the preview shows `change`. */
async function deployEdit(change: RegExp): Promise<void> {
  await button("Preview").click();
  await shows(card("Your changes"), change);
  await checkWords();
  await button("Deploy").click();
  await shows(ui.page.getByRole("status"), "Deployed.");
  await checkWords();
}

async function runInShell(service: string, command: string, output: string): Promise<void> {
  await openTab("Shell");
  await main().getByRole("link", { name: service, exact: true }).click();
  const screen = card(`Shell in ${service}`).locator(".xterm-rows");
  await shows(screen, /[#$] /);
  await screen.click({ force: true });
  await ui.page.keyboard.type(`${command}\n`);
  await shows(screen, output);
}

async function succeeds(job: string): Promise<void> {
  await shows(card(job).getByRole("status"), /Succeeded|Failed|Incomplete|Interrupted|Stopped/);
  expect(await card(job).textContent()).toContain("Succeeded");
}

test("a pasted Compose file is deployed, and gets a domain with TLS", async () => {
  const { page } = ui;
  await picture("1 empty");
  await follow("Deploy");
  await page.getByLabel("Compose file").fill(compose);
  await page.getByLabel("DB_PASSWORD").fill("s3cret-word");
  await editRow("Add a domain", {
    Domain: `https://${domain}/`,
    Service: "web",
    Port: "8080",
    Certificate: "internal",
  });
  await editRow("Add a redirect", { "Redirect from": "www.example.com" });
  await checkWords();
  await button("Preview").click();
  await shows(card("Changes to shop").locator(".services li"), /^db\s*new$/);
  await checkView("2 preview");
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");
  await checkWords();

  await follow("Apps");
  await shows(main().getByRole("link"), domain);
  await checkWords();
  await follow("shop");
  await shows(page.getByRole("status"), /shop is running\..*shop\.example\.com answers/);
  await checkView("3 overview");
  const tabs = {
    Logs: "ready to accept connections",
    Metrics: "Metrics for the last",
    Variables: "For web, in compose.yaml",
    Domains: /shop\.example\.com.*Ready.*Redirects to shop\.example\.com/,
    Releases: "Release 1",
    Data: /shop has data and no backup.*orders/,
    Settings: "Update images",
  };
  await page.locator(".tabs a").first().focus();
  for (const [tab, text] of Object.entries(tabs)) {
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await shows(main(), text);
    await checkView(`3 ${tab}`);
  }
  await button("Update images").click();
  await shows(page.locator(".services li"), /^web\s*updates if there is a newer image$/);
  expect(await main().textContent()).not.toContain("already");
  await checkWords();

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

test("a variable, a domain and the scale are each a release, and a rollback undoes the last two", async () => {
  const { page } = ui;
  await openTab("Variables");
  await button("Paste .env").click();
  await page.getByLabel("Contents of a .env file").fill("GREETING=welcome\nSPARE=1");
  await button("Add variables").click();
  await shows(page.locator(".value-row"), /SPARE.*Has no effect/);
  await checkView("4 variables");
  await deployEdit(/Added\s*Variable: SPARE.*GREETING: "welcome"/s);

  await openTab("Domains");
  await button("Add a domain").click();
  await page.getByRole("dialog").getByLabel("Domain", { exact: true }).fill("www.example.com");
  await confirm("Add");
  await shows(page.getByRole("dialog").getByRole("alert"), "www.example.com is already in the list");
  await checkView("4 domain dialog");
  await confirm("Cancel");
  await editRow("Add a domain", { Domain: "admin.example.com" });
  await editRow("Add a password", { "Applies to": "admin.example.com", "User name": "ada", Password: "open-sesame" });
  await button(`Remove ${domain}`).click();
  await shows(card("Domains"), /www\.example\.com\s*Removed/);
  await checkView("4 domain rows");
  await button(`Undo ${domain}`).click();
  await deployEdit(/Added\s*Password: ada at admin\.example\.com/);
  await serves("welcome: anchor");

  await openTab("Settings");
  await editRow("Edit web", { Copies: "2" });
  await deployEdit(/web runs 2 copies/);
  await openTab("Overview");
  await shows(card("Services"), "2 of 2");

  await openTab("Releases");
  await shows(card("Releases"), /Release 4.*the scale of web.*Release 2.*Changed GREETING/s);
  await checkView("5 releases");
  await follow("Roll back to release 2");
  await page.locator(".services li").first().waitFor();
  await checkView("5 rollback");
  await button("Roll back").click();
  await shows(page.getByRole("status"), "Rolled back.");
  await checkWords();
  await follow("Open the app");
  await shows(page.getByRole("status"), "shop is running.");
  expect(await main().textContent()).not.toMatch(/admin\.example\.com|2 of 2/);
});

test("commands run in a shell, and a service that fails after a restart is explained", async () => {
  const { page } = ui;
  const changePassword = (from: string, to: string) =>
    runInShell("db", `PGPASSWORD=${from} psql -h /tmp -U shop postgres -c "alter user shop password '${to}'"`, "ALTER");
  await runInShell("web", "psql -Atc 'select upper(item) from orders'", "ANCHOR");
  await checkView("6 shell");
  await changePassword("s3cret-word", "changed");
  await openTab("Overview");
  await button("Restart").click();
  await checkWords();
  await confirm("Restart");
  await shows(page.locator(".why"), /web: .*exit code 2.*password authentication failed for user "shop"/s);
  await shows(page.getByRole("status"), /shop is down\..*shop\.example\.com does not answer/);
  await checkView("6 down");
  await follow("Show the full log");
  await shows(page.getByRole("log"), "password authentication failed");
  await checkWords();
  await changePassword("changed", "s3cret-word");
  await serves("welcome: anchor");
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
  await openTab("Data");
  await shows(card("Volumes"), /orders.*ago/s);
  expect(await main().textContent()).not.toContain("no backup");
  await ui.checkLayout("7 data");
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

  await follow("Apps");
  await follow("shop");
  await openTab("Settings");
  await button("Delete").click();
  await shows(page.getByRole("dialog"), "These services are deleted");
  await page.getByLabel("Also delete the volumes: orders").check();
  await checkView("8 delete");
  await confirm("Delete app", "shop");
  await until("the shop to be gone", async () => !(await visit()).includes("anchor"));
  // Purged, so that the rows can come only from the backup.
  await follow("Data");
  await follow("Trash");
  // The files of a container that is being removed can have a row too.
  const trashedApp = page.getByRole("row", { name: /and configuration/ });
  await trashedApp.getByRole("button", { name: "Purge" }).click();
  await confirm("Purge", "shop");
  await trashedApp.waitFor({ state: "detached" });
  expect((await ui.server.wherry("undelete", "--list")).stdout).toBe("");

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

/** WordPress from its template, in Chromium: the console deploys it and sets up its backups. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { browserOn } from "../../e2e/support/browser_host.ts";
import { eventually } from "../../e2e/support/command.ts";
import type { FreshServer } from "./fresh_server.ts";
import type { Journey } from "./journey.ts";

const domain = "blog.example.com";
const text = `written-${crypto.randomUUID()}`;
/** What the owner writes down on the way. `paths` must show `text`. */
const notes = { user: "", password: "", backupKey: "", paths: [] as string[] };

/** With CONSOLE_PICTURES=DIR, saves the page at the sizes of a phone and a desktop. */
async function checkLayout(page: Page, name: string): Promise<void> {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, `${name} is too wide`);
    const directory = process.env.CONSOLE_PICTURES;
    if (directory) await page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage: true });
  }
}

async function inBrowser(server: FreshServer, work: (page: Page) => Promise<void>): Promise<void> {
  const browser = await browserOn(server.network.name, [`--host-resolver-rules=MAP ${domain} ${server.urlHost}`]);
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(300_000);
  try {
    await work(page);
  } catch (error) {
    console.error(`${page.url()}\n${await page.textContent("body").catch(String)}`);
    throw error;
  } finally {
    await browser.close();
  }
}

const inConsole = (server: FreshServer, work: (page: Page) => Promise<void>) =>
  inBrowser(server, async (page) => {
    const link = new URL(/https:\S+/.exec(await server.run("wherry console"))?.[0] ?? "");
    assert.equal(link.hostname, server.urlHost);
    await page.goto(link.href);
    await page.waitForSelector("nav");
    await work(page);
  });

const click = (page: Page, role: "link" | "button", name: string) =>
  page.getByRole(role, { name, exact: true }).first().click();

async function logIn(page: Page): Promise<void> {
  await page.goto(`http://${domain}/wp-admin/`);
  assert(page.url().startsWith(`https://${domain}/wp-login.php`), `the login is at ${page.url()}`);
  // The page moves the focus after it has loaded, which would send the password to the wrong field.
  await page.waitForSelector("#user_login:focus");
  await page.fill("#user_login", notes.user);
  await page.fill("#user_pass", notes.password);
  await page.click("#wp-submit");
  await page.waitForSelector("#wpadminbar", { state: "attached" });
}

async function checkSite(server: FreshServer): Promise<void> {
  await server.checkHttps();
  for (const path of notes.paths) assert((await server.visitor.read(path)).includes(text), `${path} has lost its text`);
}

export const wordpressJourney: Journey = {
  name: "wordpress-journey",
  domain,
  images: { "wordpress:latest": "wordpress:6", "mariadb:10": "mariadb:10" },
  steps: {
    "deploy the template, and set up nightly backups": (server) =>
      inConsole(server, async (page) => {
        await click(page, "link", "Deploy");
        await click(page, "link", "Template");
        await page.getByRole("link", { name: "gitea" }).waitFor();
        await checkLayout(page, "templates");
        await page.getByLabel("Search templates").fill("blog");
        await page.getByRole("link", { name: "gitea" }).waitFor({ state: "detached" });
        await click(page, "link", "wordpress");
        await page.getByLabel("Domain").fill(domain);
        await checkLayout(page, "template-form");
        await page.getByText("More settings").click();
        if (!server.hasPublicCa) await page.getByLabel("Certificate").selectOption("internal");
        await page.getByLabel("SITE_TITLE").fill("Logbook");
        await checkLayout(page, "template-settings");
        await click(page, "button", "Preview");
        await click(page, "button", "Deploy");
        await page.getByText("Deployed.", { exact: true }).waitFor();
        notes.user = await page.getByLabel("User", { exact: true }).inputValue();
        notes.password = await page.getByLabel("Password", { exact: true }).inputValue();
        await checkLayout(page, "template-login");
        await eventually("HTTPS", () => server.checkHttps().then(() => true));
        assert.match(await server.visitor.read("/"), /Logbook/);
        assert.match(await server.visitor.read("/wp-admin/install.php"), /Already Installed/);

        await click(page, "link", "Open the app");
        await click(page, "link", "Set up nightly backups");
        await page.getByLabel("Path").fill("/mnt/backups");
        await click(page, "button", "Generate a key");
        const [download] = await Promise.all([
          page.waitForEvent("download"),
          click(page, "button", "Download the key"),
        ]);
        notes.backupKey = await readFile(await download.path(), "utf8");
        await page.getByLabel("I have stored the key").check();
        await click(page, "button", "Save schedule");
        await page.getByRole("button", { name: "Back up now" }).waitFor();
        await server.awaitNightlyBackup();
      }),

    "log in, and publish a post and a file": (server) =>
      inBrowser(server, async (page) => {
        await logIn(page);
        // These are the requests of the block editor, which lacks some libraries in Debian's package.
        notes.paths = await page.evaluate(async (content) => {
          const nonce = await (await fetch("/wp-admin/admin-ajax.php?action=rest-nonce")).text();
          const create = async (route: string, fields: Record<string, string | File>) => {
            const body = new FormData();
            for (const [name, value] of Object.entries(fields)) body.set(name, value);
            const headers = { "x-wp-nonce": nonce };
            return (await fetch(`/?rest_route=/wp/v2/${route}`, { method: "POST", headers, body })).json();
          };
          const post = await create("posts", { title: "First", content, status: "publish" });
          const file = await create("media", { file: new File([content], "first.txt", { type: "text/plain" }) });
          return [post.link, file.source_url].map((url: string) => url.replace(location.origin, ""));
        }, text);
        await checkSite(server);
      }),

    async "back up now"(server) {
      await inConsole(server, async (page) => {
        await page.goto(page.url().replace(/#.*|$/, "#/data/backups"));
        await click(page, "button", "Back up now");
        await page.locator(".card", { hasText: "Backup to" }).getByText("Succeeded").first().waitFor();
      });
    },

    async "restore on a new host"(server) {
      await server.restoreOnNewHost(notes.backupKey);
      await checkSite(server);
      await inBrowser(server, logIn);
      assert((await server.run("wherry template login wordpress")).includes(`Password: ${notes.password}`));
      const dump = "wherry restore /mnt/backups --identity /srv/key.txt -n wordpress --dump db";
      await server.run(`env -u WHERRY_BACKUP_PASSPHRASE ${dump} | grep -c ${text}`);
    },
  },
};

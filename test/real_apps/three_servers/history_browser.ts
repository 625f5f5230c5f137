/** Finds the outages of history.ts in the console. With CONSOLE_PICTURES=DIR, it saves screenshots there. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Locator } from "playwright-core";
import { browserHost, browserOn } from "../../e2e/support/browser_host.ts";
import type { Lab } from "./lab.ts";
import { wordpressDomain } from "./sites.ts";

const shows = (where: Locator, text: string | RegExp) => where.filter({ hasText: text }).first().waitFor();

export async function findInBrowser(lab: Lab, failedComments: number): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const host = cleanup.adopt(await browserHost(`${lab.network.name}-b`, lab.network), (one) => one.destroy());
  const browser = cleanup.adopt(await browserOn(host.name), (one) => one.close());
  const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 900 } });
  page.setDefaultTimeout(120_000);
  const picture = async (name: string) => {
    const directory = process.env.CONSOLE_PICTURES;
    if (directory) await page.screenshot({ path: join(directory, `${name}.png`), fullPage: true });
  };
  const link = /https:\S+/.exec(await lab.hosts[1].run("wherry console"))?.[0] ?? assert.fail("no link to the console");
  await page.goto(link);
  await page.getByRole("link", { name: "wordpress", exact: true }).first().click();
  await shows(page.locator(".site"), /Uptime \d\d?(\.\d+)?% .* outage/);
  await picture("overview");
  await page.getByRole("link", { name: "Metrics" }).click();
  await shows(page.locator(".marks .failover"), "failed over");
  await shows(page.locator(".marks .deploy"), "release 3");
  await shows(page.locator(".marks .outage"), "down for");

  const period = page.locator(".period");
  // The reboot, the failover and a busy machine cause periods too.
  const selectPeriod = async (request: RegExp) => {
    for (const button of await page.getByRole("button", { name: /requests? failed/ }).all()) {
      await button.click();
      await shows(page.getByRole("heading"), (await button.locator("b").textContent()) ?? "");
      await shows(period.locator("td"), wordpressDomain);
      if ((await period.locator("tr").filter({ hasText: request }).count()) > 0) return;
    }
    assert.fail(`no period has the request ${request}`);
  };
  const findLine = (text: string) => shows(period.locator(".new-lines"), text);
  await selectPeriod(new RegExp(`/wp-comments-post.php${failedComments} with status 500`));
  await findLine("Lock wait timeout exceeded");
  await picture("table-lock");
  await selectPeriod(/\/\d+ with status 500/);
  await shows(period, "answers with status 500");
  await findLine("undefined function sell_tickets");
  await picture("status-500");
  await page.setViewportSize({ width: 390, height: 844 });
  await page.waitForFunction("document.documentElement.scrollWidth <= innerWidth");
  await picture("status-500-phone");

  await page.getByRole("link", { name: "Logs", exact: true }).click();
  await page.getByRole("searchbox", { name: "Search", exact: true }).fill("sell_tickets");
  await shows(page.getByRole("log"), "undefined function sell_tickets");
  await picture("logs-phone");
}

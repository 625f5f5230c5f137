/** The console's pages in Chromium, each loaded into an empty tab of a browser that is signed in. */
import type { Page } from "playwright-core";
import { browserOn } from "../../test/e2e/support/browser_host.ts";
import type { Attempt, Floor, Operation } from "./operation.ts";
import type { TourServer } from "./server.ts";

interface Tab {
  readonly page: Page;
  readonly origin: string;
}

const tabs = new WeakMap<TourServer, Tab>();

async function tabOf(server: TourServer): Promise<Tab> {
  const existing = tabs.get(server);
  if (existing !== undefined) return existing;
  // Chromium caches nothing from a server whose certificate it does not trust, so each load is like a first one.
  const launched = await browserOn(server.host.name, ["--ignore-certificate-errors", "--no-proxy-server"]);
  const browser = server.cleanup.adopt(launched, (resource) => resource.close());
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
  page.setDefaultTimeout(60_000);
  const link = (await server.shell("wherry console")).trim();
  await page.goto(link);
  await page.locator(".facts").first().waitFor();
  const tab = { page, origin: new URL(link).origin };
  tabs.set(server, tab);
  return tab;
}

/** Loads a path, until the page's text matches. Leaves the page afterwards, because an open page keeps watching. */
function load(path: string, expected: (server: TourServer) => RegExp): Attempt {
  return {
    prepare: async (server) => (await tabOf(server)).page.goto("about:blank"),
    async run(server) {
      const { page, origin } = await tabOf(server);
      await page.goto(origin + path, { waitUntil: "commit" });
      const shows = (source: string) => new RegExp(source, "s").test(document.body?.textContent ?? "");
      await page.waitForFunction(shows, expected(server).source, { polling: 10 }).catch(async (cause) => {
        throw new Error(`${path} does not show ${expected(server)}: ${await page.textContent("body")}`, { cause });
      });
      return "";
    },
    check: async (server) => (await tabOf(server)).page.goto("about:blank"),
  };
}

const floor: Floor = { title: "One API request in the browser", ...load("/version", () => /gitVersion/) };

const consolePage = (name: string, title: string, path: string, text: (server: TourServer) => RegExp): Operation => ({
  name: `console-${name}`,
  title: `Console: ${title}`,
  isRepeatable: true,
  ...load(`/console/#/${path}`, text),
  floor,
});

export const pages: readonly Operation[] = [
  consolePage("overview", "overview", "", () => /app1\.home\.arpa|ledger\.home\.arpa/),
  consolePage("apps", "apps", "apps", () => /ledger\.home\.arpa/),
  consolePage("app", "an app", "project/shop/shop", () => /shop is running/),
  consolePage("logs", "an app's logs", "project/shop/shop/logs", ({ sizes }) =>
    RegExp(`/basket/${sizes.logLines} 200`),
  ),
  consolePage("data", "data", "data", () => /ledger/),
];

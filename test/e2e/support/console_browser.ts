/**
 * Chromium for the console's tests. Every step fails on an exception in the page, on a violation of the content
 * security policy, on a native dialog and on a request to another host. With CONSOLE_PICTURES=DIR, `picture` saves
 * screenshots there.
 */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import { isDebian, pathForBuilds } from "../../../scripts/docker_releases.ts";
import { type BrowserHost, browserHost, browserOn } from "./browser_host.ts";
import { eventually } from "./command.ts";
import { DockerInNamespace, TestNetwork } from "./docker_in_namespace.ts";
import { executable, stockKubectl } from "./node_under_test.ts";

export const consoleUrl = "https://192.0.2.11:6443/console/";
export const timeoutMs = 150_000;
export const screens = { phone: { width: 390, height: 800 }, desktop: { width: 1280, height: 900 } } as const;

const hasChromium = Bun.which("chromium") !== null;
const canRun = ({ builds }: ConsoleOptions) => hasChromium && (isDebian || !builds);

export const shows = (where: Locator, text: string | RegExp) => where.filter({ hasText: text }).first().waitFor();

export const until = (description: string, condition: () => Promise<boolean>) =>
  eventually(description, () => Bun.sleep(200).then(condition), timeoutMs);

export interface ConsoleOptions {
  /** The prefix of the network namespaces, at most 12 characters. The first server is named NAME1. */
  readonly name: string;
  /** Copied from the host's Docker to the first server. */
  readonly images?: readonly string[];
  /** Whether the first server gets the programs that it needs to build images. They require Debian. */
  readonly builds?: boolean;
  /** Runs before the first server starts, and returns additional flags for `wherry up`. */
  readonly prepare?: (fixture: ConsoleFixture) => Promise<readonly string[]>;
  /** Runs after the first server has started, and before the browser signs in. */
  readonly setUp?: (fixture: ConsoleFixture) => Promise<unknown>;
  /** The URLs that the page may request in addition to those of the first server. */
  readonly otherUrls?: RegExp;
}

/** Call at the top level of a test file. Starts one server and a page that is signed in as the administrator. */
export function consoleUnderTest(options: ConsoleOptions): ConsoleFixture {
  const fixture = new ConsoleFixture(options);
  if (canRun(options)) {
    beforeAll(() => fixture.start(), 600_000);
    afterAll(() => fixture.stop(), 300_000);
  } else console.warn("skipped: the console in a browser (needs chromium, and Debian for builds)");
  return fixture;
}

/** The fields are set by `start`. The arrow functions can be destructured before that. */
export class ConsoleFixture {
  network!: TestNetwork;
  server!: DockerInNamespace;
  host!: BrowserHost;
  browser!: Browser;
  page!: Page;
  readonly #options: ConsoleOptions;
  readonly #cleanup = new AsyncDisposableStack();
  /** The browser's messages and failed requests, printed if a test fails. */
  readonly #log: string[] = [];
  readonly #errors: string[] = [];
  #latestPage: Page | undefined;

  constructor(options: ConsoleOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { name, images = [], builds, prepare, setUp } = this.#options;
    this.network = this.#cleanup.adopt(await TestNetwork.create(`${name}-wharf`), (resource) => resource.destroy());
    this.server = await this.addHost(1);
    for (const image of images) await this.server.importImage(image);
    const program = builds ? ["env", `PATH=${pathForBuilds()}`, executable] : [executable];
    await this.server.startNode({ program, flags: (await prepare?.(this)) ?? [], timeoutMs });
    await setUp?.(this);
    this.host = this.#cleanup.adopt(await browserHost(`${name}-browser`, this.network), (resource) =>
      resource.destroy(),
    );
    this.browser = this.#cleanup.adopt(await browserOn(this.host.name), (resource) => resource.close());
    this.page = await this.newPage();
    await this.#checked(async () => {
      await this.page.goto(await this.signInLink());
      await this.page.waitForSelector(".facts");
    });
  }

  stop(): Promise<void> {
    return this.#cleanup.disposeAsync();
  }

  /** A host with Docker, but without Wherry, at 192.0.2.1NUMBER. */
  async addHost(number: number): Promise<DockerInNamespace> {
    const options = { address: `192.0.2.1${number}`, network: this.network };
    const host = await DockerInNamespace.create(`${this.#options.name}${number}`, options);
    this.#cleanup.defer(() => host.destroy());
    await host.startDocker();
    return host;
  }

  readonly test = (name: string, steps: () => Promise<void>) =>
    test.skipIf(!canRun(this.#options))(`${name} (needs chromium)`, () => this.#checked(steps), 600_000);

  /** A page without a session. The latest one is closed when its test finishes. */
  readonly newPage = async (browser = this.browser): Promise<Page> => {
    const page = await (await browser.newContext({ ignoreHTTPSErrors: true, viewport: screens.desktop })).newPage();
    const log = (line: string) => this.#log.push(`${(performance.now() / 1000).toFixed(3)} ${line}`);
    page.setDefaultTimeout(timeoutMs);
    page.on("console", (message) => {
      log(`console: ${message.text()}`);
      if (/Content.Security.Policy/i.test(message.text())) this.#errors.push(message.text());
    });
    page.on("pageerror", (error) => this.#errors.push(error.stack ?? error.message));
    page.on("dialog", (dialog) => {
      if (dialog.type() !== "beforeunload") this.#errors.push(`native dialog: ${dialog.message()}`);
      void dialog.accept();
    });
    page.on("request", (request) => {
      const url = request.url();
      const isOwn = /^((blob:)?https:\/\/192\.0\.2\.11:6443\/|data:)/.test(url);
      if (!isOwn && !this.#options.otherUrls?.test(url)) this.#errors.push(url);
    });
    page.on("requestfailed", (request) =>
      log(`${request.method()} ${request.url()} failed: ${request.failure()?.errorText}`),
    );
    page.on("response", (response) => {
      if (response.status() >= 400) log(`${response.request().method()} ${response.url()}: ${response.status()}`);
    });
    this.#latestPage = page;
    return page;
  };

  readonly signInLink = async () => (await this.server.wherry("console")).stdout.trim();

  /** A new page, signed in with a token. */
  readonly signedIn = async (token: string): Promise<Page> => {
    const page = await this.newPage();
    await page.goto(consoleUrl);
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
    await page.waitForSelector("nav");
    return page;
  };

  /** `route` is the part of the URL after "#/". Unsaved edits are discarded. To test that question, follow a link. */
  readonly open = async (route: string, page = this.page): Promise<void> => {
    await page.goto(`${consoleUrl}#/${route}`);
    // The page learns of the new URL in a task of its own.
    await page.evaluate(() => new Promise((resolve) => setTimeout(resolve)));
    const question = page.getByRole("dialog", { name: "Discard your changes?" });
    if ((await question.count()) === 0) return;
    await question.getByRole("button", { name: "Discard" }).click();
    await question.waitFor({ state: "detached" });
  };

  readonly card = (title: string, page = this.page) =>
    page.locator(".card", { has: page.getByRole("heading", { name: title }) });

  readonly button = (name: string, page = this.page) => page.getByRole("button", { name, exact: true });

  /** Confirms the dialog of `confirmAction`, after typing `typed` if the dialog requires it. */
  readonly confirm = async (verb: string, typed?: string, page = this.page) => {
    const dialog = page.getByRole("dialog");
    if (typed !== undefined) await dialog.getByRole("textbox").fill(typed);
    await dialog.getByRole("button", { name: verb, exact: true }).click();
  };

  /** Clicks a button that opens a row's dialog, sets its controls by their labels, and submits it. */
  readonly editRow = async (opener: string, values: Readonly<Record<string, string>>, page = this.page) => {
    await this.button(opener, page).click();
    const dialog = page.getByRole("dialog");
    for (const [label, value] of Object.entries(values)) {
      const control = dialog.getByLabel(label, { exact: true });
      if (await control.evaluate(({ tagName }) => tagName === "SELECT")) await control.selectOption(value);
      else await control.fill(value);
    }
    await dialog.locator("[type=submit]").click();
    await dialog.waitFor({ state: "detached" });
  };

  /** Runs the stock kubectl as the administrator, and throws if it fails. */
  readonly kubectl = async (args: readonly string[], input?: object): Promise<string> => {
    const options = { input: input === undefined ? "" : JSON.stringify(input), timeoutMs: 2 * timeoutMs };
    const { code, stdout, stderr } = await this.server.client(await stockKubectl(), args, options);
    if (code !== 0) throw new Error(`kubectl ${args.join(" ")} exited with ${code}: ${stderr}`);
    return stdout.trim();
  };

  readonly apply = (...items: readonly object[]) =>
    this.kubectl(["apply", "-f", "-"], { apiVersion: "v1", kind: "List", items });

  /** `field("deployment/web", ".spec.replicas")` */
  readonly field = (object: string, path: string) => this.kubectl(["get", object, "-o", `jsonpath={${path}}`]);

  readonly picture = async (name: string, page = this.page): Promise<void> => {
    const directory = process.env.CONSOLE_PICTURES;
    if (!directory) return;
    const path = join(directory, `${name.replace(/\W+/g, "-")}.png`);
    await page.screenshot({ path, fullPage: true, caret: "initial" });
  };

  /** Checks that the current view fits a phone and a desktop, and takes its picture on both, light and dark. */
  readonly checkLayout = async (name: string, page = this.page): Promise<void> => {
    for (const [screen, size] of Object.entries(screens)) {
      await page.setViewportSize(size);
      // Charts are resized in the next frame.
      await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
      expect([name, await page.evaluate(() => document.documentElement.scrollWidth)]).toEqual([name, size.width]);
      for (const colorScheme of ["dark", "light"] as const) {
        await page.emulateMedia({ colorScheme });
        await this.picture(`${screen} ${colorScheme} ${name}`, page);
      }
    }
  };

  /** Fails if axe-core finds a serious or critical violation in the current view, light or dark. */
  readonly checkAccessibility = async (name: string, page = this.page): Promise<void> => {
    if (await page.evaluate(() => !("axe" in window))) await page.evaluate(axe.source);
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      const found = await page.evaluate(async (isDark) => {
        // Only the colours depend on the scheme.
        const options = { resultTypes: ["violations" as const], ...(isDark && { runOnly: ["color-contrast"] }) };
        const { violations } = await (window as unknown as { axe: typeof axe }).axe.run(options);
        return violations
          .filter(({ impact }) => impact === "serious" || impact === "critical")
          .flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}: ${failureSummary}`));
      }, colorScheme === "dark");
      expect([name, colorScheme, found]).toEqual([name, colorScheme, []]);
    }
  };

  async #checked(steps: () => Promise<void>): Promise<void> {
    try {
      await steps();
      expect(this.#errors.splice(0)).toEqual([]);
    } catch (error) {
      const text = await this.#latestPage?.textContent("body").catch(String);
      console.error(`${this.#log.slice(-25).join("\n")}\n${this.#latestPage?.url()}\n${text}`);
      throw error;
    } finally {
      if (this.#latestPage !== this.page) await this.#latestPage?.context().close().catch(String);
      this.#latestPage = this.page;
    }
  }
}

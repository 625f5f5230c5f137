/**
 * The console benchmark: `bun bench/console.ts [--minutes 60] [--runs 5] [--no-phone]`, as root, after
 * ./scripts/build.sh. Measures the download size, the load time on a throttled phone with no apps and with ten, and the
 * frame rate and heap with 500 changing pods and streaming logs. Runs in separate network namespaces.
 */
import { existsSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import type { Browser, BrowserContext } from "playwright-core";
import { installMissing } from "../scripts/docker.ts";
import { bundleConsole } from "../src/server/process/bundled_console.ts";
import { browserHost, browserOn } from "../test/e2e/support/browser_host.ts";
import { eventually } from "../test/e2e/support/command.ts";
import { DockerInNamespace, TestNetwork } from "../test/e2e/support/docker_in_namespace.ts";

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "60" },
    runs: { type: "string", default: "5" },
    "no-phone": { type: "boolean" },
  },
});
const minutes = Number(values.minutes);
if (!Number.isInteger(minutes) || minutes < 0) throw new Error(`--minutes ${values.minutes} must be a whole number`);
const runCount = Number(values.runs);
if (!Number.isInteger(runCount) || runCount < 1) throw new Error(`--runs ${values.runs} must be a positive integer`);

const home = "https://192.0.2.11:6443/console/";
const pods = "/api/v1/namespaces/default/pods";
/** Only a few pods run. The others exist only as objects, whose status this script changes. */
const [allPods, realPods, changesPerSecond] = [500, 5, 5];
const median = (all: readonly number[]) => all.toSorted((a, b) => a - b)[Math.floor(all.length / 2)] ?? Number.NaN;
const load = () => `load ${loadavg()[0]?.toFixed(1)}`;

async function sizes(): Promise<void> {
  const files = Object.values(await bundleConsole());
  const kilobytes = (some: readonly string[]) =>
    Math.round(some.reduce((sum, text) => sum + gzipSync(text).length, 0) / 1000);
  const editor = files.filter((text) => text.includes("cm-scroller") && text.includes("import"));
  console.log(
    `gzipped: ${kilobytes(files) - kilobytes(editor)} kB without the editor, which adds ${kilobytes(editor)} kB`,
  );
}

/**
 * Loads the overview with a four times slower CPU, an empty cache and an existing session. The second network profile
 * is Lighthouse's default.
 */
async function firstContent(browser: Browser, signedIn: BrowserContext, cluster: string): Promise<void> {
  const networks = { "4G (9 Mbit/s, 60 ms)": [9e6, 60], "slow 4G (1.6 Mbit/s, 150 ms)": [1.6e6, 150] } as const;
  for (const [name, [bits, latency]] of Object.entries(networks)) {
    const runs: { paintMs: number; dataMs: number; bytes: number; roundTrips: number }[] = [];
    for (let run = 0; run < runCount; run++) {
      const phone = { viewport: { width: 390, height: 800 }, isMobile: true, ignoreHTTPSErrors: true };
      const context = await browser.newContext({ ...phone, storageState: await signedIn.storageState() });
      const page = await context.newPage();
      const devtools = await context.newCDPSession(page);
      await devtools.send("Network.enable");
      const throughput = { downloadThroughput: bits / 8, uploadThroughput: bits / 16 };
      await devtools.send("Network.emulateNetworkConditions", { offline: false, latency, ...throughput });
      await devtools.send("Emulation.setCPUThrottlingRate", { rate: 4 });
      await page.addInitScript(() => {
        const seen = new MutationObserver(() => document.querySelector(".facts") && performance.mark("facts"));
        seen.observe(document, { childList: true, subtree: true });
      });
      await page.goto(home, { timeout: 120_000 });
      const read = () => {
        const [paintMs, dataMs] = ["first-contentful-paint", "facts"].map(
          (mark) => performance.getEntriesByName(mark)[0]?.startTime,
        );
        if (paintMs === undefined || dataMs === undefined) return false;
        const loaded = (["navigation", "resource"] as const)
          .flatMap((type) => performance.getEntriesByType(type) as PerformanceResourceTiming[])
          .filter(({ responseEnd }) => responseEnd <= dataMs)
          .sort((a, b) => a.responseEnd - b.responseEnd);
        const bytes = loaded.reduce((sum, one) => sum + one.encodedBodySize, 0);
        // The longest chain of requests in which each started after the previous one had finished. The overview does
        // not wait for the user's name, the namespaces or the nodes' storage reports.
        let [roundTrips, endMs] = [0, -1];
        for (const { name, startTime, responseEnd } of loaded)
          if (startTime >= endMs && !/selfsubjectreviews|namespaces\?|\/health$/.test(name))
            [roundTrips, endMs] = [roundTrips + 1, responseEnd];
        return { paintMs, dataMs, bytes, roundTrips };
      };
      const found = await (await page.waitForFunction(read, undefined, { polling: 500, timeout: 120_000 })).jsonValue();
      if (found) runs.push(found);
      await context.close();
    }
    const of = (key: keyof (typeof runs)[number]) => Math.round(median(runs.map((one) => one[key])));
    console.log(
      `${cluster}, ${name}: first paint ${of("paintMs")} ms, cluster data ${of("dataMs")} ms after ${of("roundTrips")} round trips and ${of("bytes")} bytes; ${load()}`,
    );
  }
}

type Api = (method: string, path: string, body?: object) => Promise<Response>;

/** Returns the names of the pods that do not run. */
async function createPods(api: Api, node: string): Promise<string[]> {
  const logScript =
    'while :; do for n in 1 2 3 4 5 6 7 8 9 10; do echo "GET /basket/$RANDOM 200 in $n ms"; done; sleep 0.5; done';
  const containers = [{ name: "crowd", image: "busybox:1.36", command: ["sh", "-c", logScript] }];
  const labels = { app: "crowd" };
  const template = {
    metadata: { labels },
    spec: { schedulerName: "by-hand", terminationGracePeriodSeconds: 0, containers },
  };
  const spec = { replicas: allPods, selector: { matchLabels: labels }, template };
  await api("POST", "/apis/apps/v1/namespaces/default/deployments", { metadata: { name: "crowd" }, spec });
  const listed = async () => {
    await Bun.sleep(2000);
    const { items }: { items: { metadata: { name: string } }[] } = await (await api("GET", pods)).json();
    return items.length === allPods && items.map(({ metadata }) => metadata.name);
  };
  const names = await eventually("all pods", listed, 600_000);
  for (const name of names.splice(0, realPods))
    await api("POST", `${pods}/${name}/binding`, { metadata: { name }, target: { name: node } });
  for (const name of names) await change(api, name, 0);
  return names;
}

function change(api: Api, name: string, round: number): Promise<Response> {
  const status = { phase: "Running", message: `round ${round}`, conditions: [{ type: "Ready", status: "True" }] };
  return api("PATCH", `${pods}/${name}/status`, { status });
}

async function measureLiveViews(context: BrowserContext): Promise<void> {
  const page = await context.newPage();
  page.setDefaultTimeout(300_000);
  const devtools = await context.newCDPSession(page);
  await devtools.send("Performance.enable", { timeDomain: "threadTicks" });
  const metrics = async () =>
    new Map((await devtools.send("Performance.getMetrics")).metrics.map(({ name, value }) => [name, value]));
  const frames = () =>
    page.evaluate(async () => {
      const startMs = performance.now();
      let count = 0;
      for (; performance.now() - startMs < 5000; count++) await new Promise(requestAnimationFrame);
      return (count * 1000) / (performance.now() - startMs);
    });
  const sample = async (name: string, forMs: number) => {
    const [before, startMs] = [await metrics(), performance.now()];
    const rate = await frames();
    await Bun.sleep(Math.max(0, startMs + forMs - performance.now()));
    const busy =
      (((await metrics()).get("TaskDuration") ?? 0) - (before.get("TaskDuration") ?? 0)) /
      ((performance.now() - startMs) / 1000);
    await devtools.send("HeapProfiler.collectGarbage");
    const after = await metrics();
    const heap = `heap ${((after.get("JSHeapUsedSize") ?? 0) / 1e6).toFixed(1)} MB, ${after.get("Nodes")} nodes`;
    console.log(
      `${name}: ${rate.toFixed(0)} frames/s, main thread ${(busy * 100).toFixed(0)} % of a core, ${heap}; ${load()}`,
    );
  };
  await sample("an empty page", 0);
  await page.goto(`${home}#/browse/v1/pods`);
  await page.getByRole("button", { name: /of 500\. Show more/ }).waitFor();
  await sample("the table of pods", 15_000);
  await page.goto(`${home}#/app/default/deployment/crowd/logs`);
  await page.locator(".logs .line").first().waitFor();
  await page.locator(".logs").scrollIntoViewIfNeeded();
  for (let minute = 1; minute <= minutes; minute++) {
    const last = await page.locator(".logs .line").last().textContent();
    await sample(`the app with its logs, minute ${minute}`, 60_000);
    if (last === (await page.locator(".logs .line").last().textContent()))
      throw new Error("the log view stopped updating");
  }
}

installMissing({ chromium: "chromium" }, console.log);
await sizes();
const cleanup = new AsyncDisposableStack();
let cleanupDone: Promise<void> | undefined;
/** A signal also makes the measurement fail, and both paths wait for the same cleanup. */
const end = () => (cleanupDone ??= cleanup.disposeAsync());
await using _ = { [Symbol.asyncDispose]: end };
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => void end().finally(() => process.exit(130)));
const network = cleanup.adopt(await TestNetwork.create("wherry-b-net"), (resource) => resource.destroy());
const server = cleanup.adopt(
  await DockerInNamespace.create("wherry-b1", { address: "192.0.2.11", network }),
  (resource) => resource.destroy(),
);
await server.startDocker();
await server.importImage("busybox:1.36");
await server.startNode();
const host = cleanup.adopt(await browserHost("wherry-b-browser", network), (resource) => resource.destroy());
const browser = cleanup.adopt(await browserOn(host.name), (resource) => resource.close());
const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 900 } });
const signInPage = await context.newPage();
await signInPage.goto((await server.wherry("console")).stdout.trim(), { timeout: 120_000 });
await signInPage.waitForSelector(".facts", { timeout: 120_000 });
await signInPage.close();
if (!values["no-phone"]) {
  await firstContent(browser, context, "no apps");
  await server.wherry("create", "namespace", "shop");
  const app = ["--image=busybox:1.36", "-n", "shop", "--", "sleep", "100000"];
  for (let number = 0; number < 10; number++) await server.wherry("create", "deployment", `app${number}`, ...app);
  const waited = await server.kubectl([
    "wait",
    "deploy",
    "--all",
    "-n",
    "shop",
    "--for=condition=Available",
    "--timeout=100s",
  ]);
  if (waited.code !== 0) throw new Error(`the ten apps did not start: ${waited.stderr}`);
  await firstContent(browser, context, "ten apps");
  await server.wherry("delete", "namespace", "shop", "--wait=false");
}

if (minutes > 0) {
  const unix = join(server.directory, "api.sock");
  cleanup.adopt(server.startKubectl("proxy", `--unix-socket=${unix}`), (proxy) => void proxy.kill());
  await eventually("kubectl proxy", () => existsSync(unix));
  const api: Api = async (method, path, body) => {
    const headers = { "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json" };
    const response = await fetch(`http://localhost${path}`, {
      unix,
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return new Response(text);
  };
  const names = await createPods(api, server.name);
  let round = 0;
  const changing = setInterval(
    () => change(api, names[++round % names.length] ?? "", round).catch(console.error),
    1000 / changesPerSecond,
  );
  cleanup.defer(() => clearInterval(changing));
  await measureLiveViews(context);
}

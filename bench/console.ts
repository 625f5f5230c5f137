/**
 * The console benchmark: `bun bench/console.ts [--minutes 60] [--no-phone]`, as root, after ./scripts/build.sh.
 * Measures the download size, the load time on a throttled phone, and the frame rate and heap with 500 changing pods
 * and streaming logs. Runs in separate network namespaces.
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
  options: { minutes: { type: "string", default: "60" }, "no-phone": { type: "boolean" } },
});
const minutes = Number(values.minutes);
if (!Number.isInteger(minutes) || minutes < 0) throw new Error(`--minutes ${values.minutes} must be a whole number`);

const home = "https://192.0.2.11:6443/console/";
const pods = "/api/v1/namespaces/default/pods";
/** The others are objects alone, which this script changes. */
const [allPods, realPods, changesASecond] = [500, 5, 5];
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

/** A processor four times slower, nothing cached, signed in before. The second network is Lighthouse's for phones. */
async function firstContent(browser: Browser, signedIn: BrowserContext): Promise<void> {
  const networks = { "4G (9 Mbit/s, 60 ms)": [9e6, 60], "slow 4G (1.6 Mbit/s, 150 ms)": [1.6e6, 150] } as const;
  for (const [name, [bits, latency]] of Object.entries(networks)) {
    const runs: { paint: number; facts: number; bytes: number }[] = [];
    for (let run = 0; run < 5; run++) {
      const phone = { viewport: { width: 390, height: 800 }, isMobile: true, ignoreHTTPSErrors: true };
      const context = await browser.newContext({ ...phone, storageState: await signedIn.storageState() });
      const page = await context.newPage();
      const tools = await context.newCDPSession(page);
      await tools.send("Network.enable");
      const throughput = { downloadThroughput: bits / 8, uploadThroughput: bits / 16 };
      await tools.send("Network.emulateNetworkConditions", { offline: false, latency, ...throughput });
      await tools.send("Emulation.setCPUThrottlingRate", { rate: 4 });
      await page.addInitScript(() => {
        const seen = new MutationObserver(() => document.querySelector(".facts") && performance.mark("facts"));
        seen.observe(document, { childList: true, subtree: true });
      });
      await page.goto(home, { timeout: 120_000 });
      const read = () => {
        const [paint, facts] = ["first-contentful-paint", "facts"].map(
          (mark) => performance.getEntriesByName(mark)[0]?.startTime,
        );
        const loaded = performance.getEntriesByType("resource") as PerformanceResourceTiming[];
        const bytes = loaded.reduce((sum, one) => sum + (one.name.includes("/console/") ? one.encodedBodySize : 0), 0);
        return paint !== undefined && facts !== undefined && { paint, facts, bytes };
      };
      const found = await (await page.waitForFunction(read, undefined, { polling: 500, timeout: 120_000 })).jsonValue();
      if (found) runs.push(found);
      await context.close();
    }
    const of = (key: keyof (typeof runs)[number]) => Math.round(median(runs.map((one) => one[key])));
    console.log(
      `${name}: first paint ${of("paint")} ms, cluster data ${of("facts")} ms, ${of("bytes")} bytes; ${load()}`,
    );
  }
}

type Api = (method: string, path: string, body?: object) => Promise<Response>;

/** Returns the names of the pods that are objects alone. */
async function makeCrowd(api: Api, node: string): Promise<string[]> {
  const talk =
    'while :; do for n in 1 2 3 4 5 6 7 8 9 10; do echo "GET /basket/$RANDOM 200 in $n ms"; done; sleep 0.5; done';
  const containers = [{ name: "crowd", image: "busybox:1.36", command: ["sh", "-c", talk] }];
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

async function watchCrowd(context: BrowserContext): Promise<void> {
  const page = await context.newPage();
  page.setDefaultTimeout(300_000);
  const tools = await context.newCDPSession(page);
  await tools.send("Performance.enable", { timeDomain: "threadTicks" });
  const metrics = async () =>
    new Map((await tools.send("Performance.getMetrics")).metrics.map(({ name, value }) => [name, value]));
  const frames = () =>
    page.evaluate(async () => {
      const began = performance.now();
      let count = 0;
      for (; performance.now() - began < 5000; count++) await new Promise(requestAnimationFrame);
      return (count * 1000) / (performance.now() - began);
    });
  const sample = async (name: string, forMs: number) => {
    const [before, began] = [await metrics(), performance.now()];
    const rate = await frames();
    await Bun.sleep(Math.max(0, began + forMs - performance.now()));
    const busy =
      (((await metrics()).get("TaskDuration") ?? 0) - (before.get("TaskDuration") ?? 0)) /
      ((performance.now() - began) / 1000);
    await tools.send("HeapProfiler.collectGarbage");
    const after = await metrics();
    const heap = `heap ${((after.get("JSHeapUsedSize") ?? 0) / 1e6).toFixed(1)} MB, ${after.get("Nodes")} nodes`;
    console.log(
      `${name}: ${rate.toFixed(0)} frames/s, main thread ${(busy * 100).toFixed(0)} % of a core, ${heap}; ${load()}`,
    );
  };
  await sample("an empty page", 0);
  await page.goto(`${home}#/browse/v1/pods`);
  await page.getByRole("button", { name: /of 500 are shown/ }).waitFor();
  await sample("the table of pods", 15_000);
  await page.goto(`${home}#/app/default/deployment/crowd`);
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
let ending: Promise<void> | undefined;
/** After a signal the measuring fails too: both wait for the same end. */
const end = () => (ending ??= cleanup.disposeAsync());
await using _ = { [Symbol.asyncDispose]: end };
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => void end().finally(() => process.exit(130)));
const wharf = cleanup.adopt(await TestNetwork.create("wherry-b-wharf"), (made) => made.destroy());
const server = cleanup.adopt(await DockerInNamespace.create("wherry-b1", { address: "192.0.2.11", wharf }), (made) =>
  made.destroy(),
);
await server.startEngine();
await server.importImage("busybox:1.36");
await server.startNode();
const machine = cleanup.adopt(await browserHost("wherry-b-browser", wharf), (made) => made.destroy());
const browser = cleanup.adopt(await browserOn(machine.name), (made) => made.close());
const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 900 } });
const entrance = await context.newPage();
await entrance.goto((await server.wherry("console")).stdout.trim(), { timeout: 120_000 });
await entrance.waitForSelector(".facts", { timeout: 120_000 });
await entrance.close();
if (!values["no-phone"]) await firstContent(browser, context);

if (minutes > 0) {
  const unix = join(server.directory, "api.sock");
  cleanup.adopt(server.startKubectl("proxy", `--unix-socket=${unix}`), (proxy) => void proxy.kill());
  await eventually("kubectl proxy", () => existsSync(unix));
  const api: Api = async (method, path, body) => {
    const headers = { "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json" };
    const answer = await fetch(`http://localhost${path}`, {
      unix,
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${text}`);
    return new Response(text);
  };
  const names = await makeCrowd(api, server.name);
  let round = 0;
  const changing = setInterval(
    () => change(api, names[++round % names.length] ?? "", round).catch(console.error),
    1000 / changesASecond,
  );
  cleanup.defer(() => clearInterval(changing));
  await watchCrowd(context);
}

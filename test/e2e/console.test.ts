/**
 * Tests the console in a real browser against three servers: on a desktop, on a phone, by keyboard, without
 * permissions, and while servers fail. With CONSOLE_PICTURES=DIR it saves a screenshot of every view there.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout, test as testWith } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { realClock } from "../../src/env/real/clock.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import type { TimeSeries } from "../../src/kinds/metrics/forecast.ts";
import { type BrowserHost, browserHost, browserOn } from "./support/browser_host.ts";
import { eventually } from "./support/command.ts";
import { boat, consoleObjects, markup, markupName } from "./support/console_objects.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { stockKubectl } from "./support/node_under_test.ts";

setDefaultTimeout(600_000);
const timeoutMs = 150_000;

const installed = Bun.which("chromium");
if (installed === null) console.warn("skipped: the console in a browser (apt-get install chromium)");

/** What the browser met, for whoever has to find out why a test failed. */
const met: string[] = [];
const note = (line: string) => met.push(`${(performance.now() / 1000).toFixed(3)} ${line}`);
/** Exceptions, what the content-security policy refused, and requests to others than the servers. */
const faults: string[] = [];
let latest: Page | undefined;

async function newPage(of = browser): Promise<Page> {
  const made = await (await of.newContext({ ignoreHTTPSErrors: true })).newPage();
  made.setDefaultTimeout(timeoutMs);
  made.on("console", (message) => {
    note(`console: ${message.text()}`);
    if (/Content.Security.Policy/i.test(message.text())) faults.push(message.text());
  });
  made.on("pageerror", (error) => faults.push(error.stack ?? error.message));
  made.on("dialog", (dialog) => void dialog.accept());
  made.on("request", (request) => {
    if (!/^(https:\/\/(192\.0\.2\.1[123]:6443|127\.0\.0\.1:9443)\/|data:)/.test(request.url()))
      faults.push(request.url());
  });
  made.on("requestfailed", (request) =>
    note(`${request.method()} ${request.url()} failed: ${request.failure()?.errorText}`),
  );
  made.on("response", (response) => {
    if (response.status() >= 400) note(`${response.request().method()} ${response.url()}: ${response.status()}`);
  });
  latest = made;
  return made;
}

/** Tells what was on the page, and what the browser met before. */
async function told(steps: () => Promise<void>): Promise<void> {
  try {
    await steps();
    expect(faults.splice(0)).toEqual([]);
  } catch (error) {
    console.error(`${met.slice(-25).join("\n")}\n${latest?.url()}\n${await latest?.textContent("body").catch(String)}`);
    throw error;
  } finally {
    if (latest !== page) await latest?.context().close().catch(String);
    latest = page;
  }
}

const test = (name: string, steps: () => Promise<void>) =>
  testWith.skipIf(installed === null)(`${name} (needs chromium)`, () => told(steps));

const home = "https://192.0.2.11:6443/console/";
const servers: DockerInNamespace[] = [];
let first: DockerInNamespace;
let firstFlags: readonly string[];
let wharf: TestNetwork;
let issuer: ChildProcess;
let machine: BrowserHost;
let browser: Browser;
let page: Page;

async function kubectl(args: readonly string[], input?: object): Promise<string> {
  const options = { input: input === undefined ? "" : JSON.stringify(input), timeoutMs: 2 * timeoutMs };
  const { code, stdout, stderr } = await first.client(await stockKubectl(), args, options);
  if (code !== 0) throw new Error(`kubectl ${args.join(" ")} ended with ${code}: ${stderr}`);
  return stdout.trim();
}
const apply = (...items: readonly object[]) => kubectl(["apply", "-f", "-"], { apiVersion: "v1", kind: "List", items });
const field = (what: string, path: string) => kubectl(["get", what, "-o", `jsonpath={${path}}`]);
const until = (what: string, condition: () => Promise<boolean>) =>
  eventually(what, () => Bun.sleep(200).then(condition), timeoutMs);
const rolledOut = (app: string) =>
  until(app, async () => (await first.kubectl(["rollout", "status", app, "--timeout=30s"])).code === 0);
const link = async () => (await first.wherry("console")).stdout.trim();
const open = (view: string, on = page) => on.goto(`${home}#/${view}`);
const card = (title: string) => page.locator(".card", { has: page.getByRole("heading", { name: title }) });
const button = (name: string) => page.getByRole("button", { name, exact: true });
const shows = (where: Locator, text: string | RegExp) => where.filter({ hasText: text }).first().waitFor();

async function picture(name: string, of = page): Promise<void> {
  const folder = process.env.CONSOLE_PICTURES;
  if (folder)
    await of.screenshot({ path: join(folder, `${name.replace(/\W+/g, "-")}.png`), fullPage: true, caret: "initial" });
}

async function signedIn(token: string): Promise<Page> {
  const other = await newPage();
  await other.goto(home);
  await other.getByLabel("Token").fill(token);
  await other.keyboard.press("Enter");
  await other.waitForSelector("nav");
  return other;
}

beforeAll(async () => {
  if (installed === null) return;
  wharf = await TestNetwork.create("wherry-c-wharf");
  for (const number of [1, 2, 3])
    servers.push(await DockerInNamespace.create(`wherry-c${number}`, { address: `192.0.2.1${number}`, wharf }));
  [first] = servers as [DockerInNamespace];
  const program = [process.execPath, join(import.meta.dirname, "programs", "oidc_issuer.ts"), "9443", first.directory];
  issuer = spawn("nsenter", [`--net=/var/run/netns/${first.name}`, ...program], { stdio: "inherit" });
  await Promise.all(servers.map((server) => server.startEngine()));
  for (const image of ["busybox:1.36", "nginx:1.27"]) await first.importImage(image);
  const authority = join(first.directory, "issuer.crt");
  await until("the issuer", async () => existsSync(authority));
  firstFlags = [
    ...["--oidc-issuer-url", "https://127.0.0.1:9443", "--oidc-client-id", "wherry", "--oidc-ca-file", authority],
    ...["--oidc-username-claim", "email", "--oidc-groups-claim", "groups"],
  ];
  await first.startNode({ flags: firstFlags });
  const token = (await first.wherry("token", "create")).stdout.trim();
  for (const server of servers.slice(1))
    await server.startNode({ flags: ["--server", "https://192.0.2.11:6443", "--token", token] });
  await until("three voters", async () => (await first.wherry("member", "list")).stdout.includes("loss of 1 more"));
  await apply(...consoleObjects(first.name));
  for (const app of ["deployment/web", "statefulset/shop"])
    await until(app, async () => (await field(app, ".status.readyReplicas")) === "1");
  machine = await browserHost("wherry-c-browser", wharf);
  browser = await browserOn(machine.name);
  page = await newPage();
  await told(async () => {
    await page.goto(await link());
    await page.waitForSelector(".facts");
  });
}, 600_000);

afterAll(async () => {
  await browser?.close();
  issuer?.kill();
  await machine?.destroy();
  await Promise.all(servers.map((server) => server.destroy()));
  await wharf?.destroy();
}, 300_000);

const kept = (of: Page) => of.evaluate(() => [document.cookie, localStorage.length, sessionStorage.length]);

test("the link signs in, and leaves nothing in the address, the storage or what scripts read", async () => {
  expect(page.url()).toBe(home);
  expect(await kept(page)).toEqual(["", 0, 0]);
  await page.locator(".findings").getByText("the cluster is not backed up").waitFor();
});

test("a browser whose network changes loses answers, and signs in all the same", async () => {
  const traveller = await newPage();
  const lost = new Set<string>();
  await traveller.route("**/*", async (route) => {
    const { pathname, href, origin } = new URL(route.request().url());
    if (pathname === "/console/" || lost.has(pathname)) return route.continue();
    lost.add(pathname);
    // The server has done what it was asked for.
    if (pathname === "/console/session")
      await machine.inside(
        "curl",
        "-fsk",
        "--noproxy",
        "*",
        "-H",
        `origin: ${origin}`,
        "-d",
        route.request().postData() ?? "",
        href,
      );
    await route.abort("connectionaborted");
  });
  await traveller.goto(await link());
  await traveller.waitForSelector(".facts");
  expect([...lost]).toEqual(expect.arrayContaining(["/console/app.js", "/console/session", "/api/v1/nodes"]));
});

test("the overview shows failures tolerated, certificate expiry, each disk, bytes written", async () => {
  const authority = await realPki(realClock, realRandom).createCa("shop.test", 10);
  const stringData = { "tls.crt": authority.certificatePem, "tls.key": authority.privateKeyPem };
  await apply({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "shop-tls" },
    type: "kubernetes.io/tls",
    stringData,
  });
  await page.reload();
  const facts = page.locator(".fact");
  await shows(facts, /Server failures tolerated1$/);
  await shows(facts, /Next certificate expiry(9|10) days/);
  await shows(page.locator(".finding"), "the certificate in the Secret default/shop-tls expires on");
  await shows(facts, /Wherry's writes in \d+ minutes?[\d.]+ .?B/);
  for (const { name } of servers)
    await shows(page.locator(".disks tr"), new RegExp(`${name}.* of .*(not known yet|not growing|day|year)`));
});

test("an app has its volumes and configuration, and who changed what", async () => {
  const secrets = page.waitForResponse(/\/secrets\?resourceVersion=0$/);
  await open("app/default/deployment/web");
  const rows = card("Volumes and configuration").locator("tr");
  await shows(rows, /web-files.*\/srv\/files.*Bound, 1Gi/);
  await shows(rows, /web-settings.*variables/);
  await shows(rows, /web-keys.*\$KEY/);
  expect(await (await secrets).json()).toMatchObject({ kind: "PartialObjectMetadataList" });
  await kubectl(["patch", "configmap", "web-settings", "--field-manager=ada", "-p", '{"data":{"TONE":"loud"}}']);
  await shows(card("Recent changes").locator("tr"), /ConfigMap web-settings.*ada.*data\.TONE/);
});

test("logs hold what a dead container wrote, and the last lines of a pod that is gone", async () => {
  await open("app/default/deployment/flaky");
  const lines = page.locator(".logs .line");
  await shows(lines, "second life");
  await shows(lines, "first life");
  expect((await lines.allTextContents()).map((line) => line.split(" ").at(-2))).toEqual(["first", "second"]);
  await page.getByLabel("Search").fill("FIRST");
  await until("one line", async () => (await lines.count()) === 1);
  await shows(page.locator(".marks .event"), /ContainerCrashed|BackOff/);
  await until("the last lines", async () =>
    (await kubectl(["get", "--raw", "/wherry/v1/history"])).includes("first life"),
  );
  await kubectl(["scale", "deployment/flaky", "--replicas=0"]);
  await until("no pod", async () => (await kubectl(["get", "pods", "-l", "app=flaky", "-o", "name"])) === "");
  await page.reload();
  await shows(lines, /\(deleted\) first life/);
});

test("requests and restarts are counted and plotted, with deploys marked", async () => {
  const course = async (): Promise<TimeSeries> =>
    JSON.parse(await kubectl(["get", "--raw", "/wherry/v1/timeseries?namespace=default"]));
  const sum = async (what: "requests" | "restarts", name: string) =>
    (await course()).nodes
      .flatMap((node) => node[what].filter((one) => one.name === name))
      .flatMap(({ counts }) => counts)
      .reduce((all, count) => all + count, 0);
  await until("requests", async () => {
    await machine.inside("curl", "-fs", "--noproxy", "*", "-H", "host: shop.test", "http://192.0.2.11/?[1-10]");
    return (await sum("requests", "shop")) >= 10;
  });
  // It may end together with its container.
  await first.kubectl(["exec", "shop-0", "--", "/usr/sbin/nginx", "-s", "quit"]);
  await until("a restart", async () => (await sum("restarts", "shop-0")) === 1);
  await open("app/default/statefulset/shop");
  await shows(page.locator(".marks .deploy"), "revision 1 (nginx:1.27)");
  expect(await page.locator(".plot canvas").count()).toBe(4);
  // The caption tells the figure under the pointer.
  const plot = page.locator(".plot", { hasText: "Restarts" });
  await plot.scrollIntoViewIfNeeded();
  const { width = 0 } = (await plot.locator(".u-over").boundingBox()) ?? {};
  const captions: string[] = [];
  for (let step = 120; step >= 0 && !captions.at(-1)?.startsWith("Restarts 1,"); step--) {
    await plot.locator(".u-over").hover({ position: { x: 2 + ((width - 4) * step) / 120, y: 20 } });
    captions.push(`${await plot.locator("figcaption").textContent()}`);
  }
  expect(captions.at(-1)).toStartWith("Restarts 1,");
});

for (const [word, name] of [
  ["deployment", "web"],
  ["statefulset", "shop"],
] as const)
  test(`any two revisions of a ${word} are compared, and one is gone back to`, async () => {
    await open(`app/default/${word}/${name}`);
    for (const [at, value] of ["two", "three"].entries()) {
      await kubectl(["set", "env", `${word}/${name}`, `STEP=${value}`]);
      await page
        .getByLabel("From", { exact: true })
        .locator(`option[value="${at + 2}"]`)
        .waitFor({ state: "attached" });
    }
    await shows(page.locator(".difference .removed"), "value: two");
    await page.getByLabel("From", { exact: true }).selectOption("1");
    await page.getByLabel("To", { exact: true }).selectOption("2");
    await shows(page.locator(".difference .added"), "value: two");
    await shows(card("Revisions"), `kubectl rollout undo ${word}/${name} --to-revision=1 -n default`);
    await button("Roll back to revision 1").click();
    await until("the first", async () => !(await field(`${word}/${name}`, ".spec.template")).includes("STEP"));
    await rolledOut(`${word}/${name}`);
  });

/** What stands on the cursor's line, behind its indentation, is replaced. */
async function retype(line: string): Promise<void> {
  await page.keyboard.press("Shift+Home");
  await page.keyboard.type(line);
}

test("YAML is checked and explained while it is typed, by an editor that is loaded only then", async () => {
  await page.setViewportSize({ width: 1280, height: 1000 });
  await open("object/apps%2Fv1/deployments/default/web");
  await shows(page.locator(".manifest"), "kind: Deployment");
  const loaded = page.waitForResponse(
    async (answer) => answer.url().endsWith(".js") && (await answer.text()).includes("cm-scroller"),
  );
  await button("Edit").click();
  await loaded;
  const problems = page.locator(".problems");
  // Near the top: the editor draws only lines that are about to be seen.
  await page.locator(".cm-line", { hasText: /^spec:/ }).click();
  await page.keyboard.press("End");
  await page.keyboard.press("Enter");
  await retype("  minReadySecond: 1");
  await shows(problems, /Line \d+: Unknown field "minReadySecond". Did you mean "minReadySeconds"\?/);
  expect(await button("Apply").isDisabled()).toBe(true);
  await retype("minReadySeconds: soon");
  await shows(problems, "must be of type integer, not string");
  await shows(
    page.locator(".explanation"),
    /Minimum number of seconds.*kubectl explain deployments\.spec\.minReadySeconds/,
  );
  await retype("minReadySeconds: -1");
  await shows(problems, /spec\.minReadySeconds: Invalid value: -1/);
  await shows(page.locator(".cm-lintRange-error"), "minReadySeconds");
  await picture("editor");
  await retype("minRea");
  await page.getByRole("option", { name: /minReadySeconds/ }).click();
  await page.keyboard.type("1");
  await shows(problems, "The manifest is valid.");
  expect(await field("deployment/web", ".spec.minReadySeconds")).toBe("");
  // What somebody else does to other fields meanwhile stays.
  await kubectl(["label", "deployment/web", "tier=front"]);
  await button("Apply").click();
  await page.getByText("Applied.").waitFor();
  expect(await field("deployment/web", ".spec.minReadySeconds} {.metadata.labels.tier")).toBe("1 front");
  await open("app/default/deployment/web");
  await shows(card("Recent changes").locator("tr"), /wherry-admin \(console\).*minReadySeconds/);
});

test("a custom kind has a live table, filters, and bulk actions whose commands kubectl takes", async () => {
  await open("browse/example.com%2Fv1/boats");
  await page.getByText("No objects found.").waitFor();
  await apply(boat("skiff", "red"), boat("punt", "red"), boat("gig", markup));
  const names = page.locator("tbody a");
  const listed = (...wanted: string[]) =>
    until(wanted.join(), async () => (await names.allTextContents()).join() === wanted.join());
  await listed("gig", "punt", "skiff");
  await page.getByRole("cell", { name: markup }).waitFor();
  await page.getByLabel("Filter").fill("red");
  await listed("punt", "skiff");
  await page.getByLabel("Select all 2").check();
  await button("Label").click();
  await page.getByLabel("key=value").fill("oars=2");
  await shows(page.locator(".bulk code"), "kubectl label boats.example.com");
  await picture("bulk");
  await button("Label 2 objects").click();
  await page.getByText("Completed 2 of 2.").waitFor();
  await page.getByLabel("Filter").fill("");
  await listed("gig", "punt", "skiff");
  await page.getByLabel("Labels").fill("oars=2");
  await page.keyboard.press("Enter");
  await listed("punt", "skiff");
  await page.getByLabel("Select punt").check();
  await button("Delete").click();
  await kubectl(`${await page.locator(".bulk code").textContent()}`.split(" ").slice(1));
  await listed("skiff");
  await page.getByLabel("Select skiff").check();
  await button("Delete 1 object").click();
  await listed();
  expect(await kubectl(["get", "boats", "-o", "name"])).toBe("boat.example.com/gig");
  await open("object/example.com%2Fv1/boats/default/gig");
  await button("Edit").click();
  await page.locator(".cm-line", { hasText: /^ {2}colour:/ }).click();
  await shows(page.locator(".explanation"), "What the hull is painted in.");
});

const views = {
  home: "Written by Wherry",
  apps: "busybox:1.36",
  "app/default/deployment/web": "Metrics for the last ",
  "browse/v1/pods": "Running",
  "object/apps%2Fv1/deployments/default/web": "kind: Deployment",
  "shell/default/box-0/box": "# ",
  servers: "up to date",
};
for (const [name, [width, height]] of Object.entries({ phone: [390, 800], desk: [1280, 900] } as const))
  test(`every view fits a ${name}, light and dark`, async () => {
    await page.setViewportSize({ width, height });
    const look = async (view: string) => {
      for (const [colorScheme, ground] of [
        ["dark", "rgb(20, 23, 28)"],
        ["light", "rgb(246, 247, 249)"],
      ] as const) {
        await page.emulateMedia({ colorScheme });
        const seen = await page.evaluate(() => [
          document.documentElement.scrollWidth,
          getComputedStyle(document.body).backgroundColor,
        ]);
        expect([view, ...seen]).toEqual([view, width, ground]);
        await picture(`${name} ${colorScheme} ${view}`);
      }
    };
    for (const [view, text] of Object.entries(views)) {
      await open(view);
      await shows(page.locator("main"), text);
      await look(view);
      if (!view.startsWith("object")) continue;
      await button("Edit").click();
      await page.getByText("The manifest is valid.").waitFor();
      await look("editor");
    }
  });

test("what users wrote stays text: in logs, annotations, events and names", async () => {
  const pod = await kubectl(["get", "pods", "-l", "app=web", "-o", "jsonpath={.items[0].metadata.name}"]);
  expect((await first.kubectl(["label", "pod", pod, `note=${markup}`])).code).toBe(1);
  expect((await first.kubectl(["run", markupName, "--image=busybox:1.36"])).code).toBe(1);
  const involvedObject = { kind: "Pod", namespace: "default", name: pod };
  await apply({
    apiVersion: "v1",
    kind: "Event",
    metadata: { name: "loud" },
    involvedObject,
    type: "Warning",
    reason: markupName,
    message: markup,
  });
  const places = [
    ["app/default/deployment/web", ".logs .line", markup],
    ["app/default/deployment/web", ".events li", markup],
    [`object/v1/pods/default/${pod}`, ".manifest", "onerror"],
    ["browse/v1/events", "td", markup],
    ["browse/rbac.authorization.k8s.io%2Fv1/clusterroles", "td a", markupName],
    [`object/rbac.authorization.k8s.io%2Fv1/clusterroles//${encodeURIComponent(markupName)}`, "h1", markupName],
  ] as const;
  for (const [view, where, text] of places) {
    await open(view);
    if (view.endsWith("events")) await page.getByLabel("Filter").fill("onerror");
    await shows(page.locator(where), text);
    expect(await page.locator("img").count()).toBe(0);
  }
  expect(await page.title()).toBe("Wherry");
});

test("by keyboard alone: signing in, to an app, scaling it, into a shell and the editor, and out of both", async () => {
  await kubectl(["create", "serviceaccount", "typist"]);
  await kubectl([
    "create",
    "clusterrolebinding",
    "typist",
    "--clusterrole=cluster-admin",
    "--serviceaccount=default:typist",
  ]);
  const typist = await newPage();
  const { keyboard } = typist;
  const reach = async (target: Locator, key = "Tab") => {
    await target.waitFor();
    for (let presses = 0; !(await target.evaluate((one) => one === document.activeElement)); presses++) {
      if (presses > 100) throw new Error(`${key} does not lead to ${target}`);
      await keyboard.press(key);
    }
  };
  const follow = async (name: string, key = "Tab") => {
    await reach(typist.getByRole("link", { name, exact: true }).first(), key);
    await keyboard.press("Enter");
  };
  await typist.goto(home);
  await reach(typist.getByLabel("Token"));
  await keyboard.insertText(await kubectl(["create", "token", "typist"]));
  await keyboard.press("Enter");
  await follow("Apps");
  await follow("web");
  await reach(typist.getByLabel("Replicas"));
  await keyboard.type("2\n");
  await until("two replicas", async () => (await field("deployment/web", ".spec.replicas")) === "2");
  await reach(typist.locator("a[href*='/shell/']").first());
  await keyboard.press("Enter");
  await shows(typist.locator(".xterm-rows"), "/ #");
  await keyboard.type("echo $((6 * 7))\n");
  await typist.locator(".xterm-rows").getByText("42", { exact: true }).waitFor();
  await follow("Apps", "Shift+Tab");
  await follow("web");
  await follow("Manifest");
  await shows(typist.locator(".manifest"), "kind: Deployment");
  await reach(typist.getByRole("button", { name: "Edit" }));
  await keyboard.press("Enter");
  await typist.waitForSelector(".cm-focused");
  await keyboard.press("Escape");
  await reach(typist.getByRole("button", { name: "Cancel" }), "Shift+Tab");
});

test("who has no rights is told so, and a stranger sees nothing", async () => {
  const token = await kubectl(["create", "token", "default"]);
  const stranger = await newPage();
  await stranger.goto(home);
  await stranger.getByLabel("Token").fill("wrong");
  await stranger.keyboard.press("Enter");
  await stranger.getByText("The cluster rejected this token").waitFor();
  await picture("sign in", stranger);
  expect(await stranger.textContent("body")).not.toContain(first.name);
  await stranger.getByLabel("Token").fill(token);
  await stranger.keyboard.press("Enter");
  await stranger.getByText("You do not have permission to view the cluster's health.").waitFor();
  for (const view of ["servers", "browse/v1/secrets", "object/v1/secrets/default/web-settings"]) {
    await open(view, stranger);
    await shows(stranger.getByRole("alert"), "forbidden");
    expect(await stranger.textContent("body")).not.toMatch(/wherry-c\d|web-keys/);
  }
  for (const path of ["forecast", "timeseries?namespace=default", "outlook", "course?namespace=default"])
    expect((await first.kubectl(["get", "--raw", `/wherry/v1/${path}`, "--token", token])).stderr).toContain(
      "Forbidden",
    );
});

test("who may view one namespace sees its apps with their load, and changes nothing", async () => {
  await kubectl(["create", "serviceaccount", "viewer"]);
  await kubectl(["create", "rolebinding", "viewer", "--clusterrole=view", "--serviceaccount=default:viewer"]);
  const viewer = await signedIn(await kubectl(["create", "token", "viewer"]));
  await viewer.getByLabel("Namespace").fill("default");
  await viewer.keyboard.press("Enter");
  await open("app/default/deployment/web", viewer);
  await viewer.locator(".plot canvas").first().waitFor();
  await viewer.getByRole("button", { name: "Restart" }).click();
  await shows(viewer.getByRole("alert"), 'cannot patch resource "deployments"');
});

test("somebody signs in at the issuer of OpenID Connect, and has the rights of her group", async () => {
  await kubectl(["create", "clusterrolebinding", "staff", "--clusterrole=view", "--group=staff"]);
  await rolledOut("deployment/web");
  // The issuer listens on the first server's loopback.
  const beside = await browserOn(first.name);
  try {
    const ada = await newPage(beside);
    await ada.goto(home);
    const begin = () => ada.getByRole("link", { name: "Sign in with 127.0.0.1:9443" }).click();
    await begin();
    await ada.getByRole("link", { name: "Deny" }).click();
    await ada.getByText("The OIDC issuer denied access.").waitFor();
    await begin();
    await ada.getByText("openid email groups").waitFor();
    await ada.getByRole("link", { name: "I am Ada" }).click();
    await ada.getByTitle("ada@example.com").waitFor();
    expect([ada.url(), ...(await kept(ada))]).toEqual([home, "", 0, 0]);
    await open("apps", ada);
    await ada.getByRole("link", { name: "web", exact: true }).waitFor();
    await open("browse/v1/secrets", ada);
    await shows(ada.getByRole("alert"), 'User "ada@example.com" cannot list');
  } finally {
    await beside.close();
  }
});

test("its own server is killed while it is open: it says so, names the others, and goes on when that is back", async () => {
  await open("browse/v1/configmaps");
  await page.getByRole("link", { name: "web-settings" }).waitFor();
  await first.stopNode("SIGKILL");
  const alert = page.getByRole("alert").filter({ hasText: "Other servers" });
  expect(await alert.getByRole("link", { name: "wherry-c2" }).getAttribute("href")).toBe(
    "https://192.0.2.12:6443/console/",
  );
  expect(await page.getByRole("link", { name: "web-settings" }).count()).toBe(1);
  await picture("server away");
  await until("a change meanwhile", async () => {
    const made = await servers[1]?.kubectl(["create", "configmap", "meanwhile"]);
    return made?.code === 0 || made?.stderr.includes("already exists") === true;
  });
  await first.startNode({ flags: firstFlags });
  await page.getByRole("link", { name: "meanwhile" }).waitFor();
  await alert.waitFor({ state: "detached" });
});

test("another server is killed, and then the majority is gone: all can still be read, by who comes only now too", async () => {
  await open("home");
  await servers[2]?.stopNode("SIGKILL");
  await shows(page.locator(".finding"), "wherry-c3 is unreachable");
  await shows(page.locator(".fact"), /Server failures tolerated0$/);
  await shows(page.locator(".verdict"), "The cluster needs attention.");
  await servers[1]?.stopNode("SIGKILL");
  await page.getByText("The cluster has lost quorum").waitFor();
  const late = await newPage();
  await late.goto(await link());
  await shows(late.locator(".finding"), "writes are rejected until another server is back");
  await shows(late.locator(".disks tr"), first.name);
  await shows(late.locator(".fact"), "Nodes ready1/3");
  expect(await late.locator(".findings").textContent()).not.toContain("clock");
  await picture("no majority", late);
  for (const [view, text] of Object.entries({ ...views, servers: "Store: unreachable" })) {
    if (view.startsWith("shell")) continue;
    await open(view, late);
    await shows(late.locator("main"), text);
    if (view.startsWith("app/")) await shows(late.locator(".logs .line"), markup);
  }
  await open("browse/example.com%2Fv1/boats", late);
  await late.getByRole("link", { name: "gig" }).waitFor();
});

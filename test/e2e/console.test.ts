/**
 * Tests the console in a real browser against three servers: on a desktop, on a phone, by keyboard, without
 * permissions, and while servers fail. With CONSOLE_PICTURES=DIR it saves a screenshot of every view there.
 */
import { afterAll, expect } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Locator, Page } from "playwright-core";
import { realClock } from "../../src/env/real/clock.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { type AppSeries, appSeriesUrl } from "../../src/wherry_api/metrics/app_series.ts";
import type { TimeSeries } from "../../src/wherry_api/metrics/forecast.ts";
import { browserOn } from "./support/browser_host.ts";
import { consoleUnderTest, consoleUrl as home, screens, shows, timeoutMs, until } from "./support/console_browser.ts";
import { boat, consoleObjects, markup, markupName } from "./support/console_objects.ts";
import type { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

const domain = "console.example.com";
let servers: DockerInNamespace[] = [];
let firstFlags: readonly string[];
let issuer: ChildProcess | undefined;

const ui = consoleUnderTest({
  name: "wherry-c",
  images: ["busybox:1.36", "nginx:1.27"],
  otherUrls: /^https:\/\/(192\.0\.2\.1[23]:6443|127\.0\.0\.1:9443|console\.example\.com)\//,
  async prepare(fixture) {
    const { name, directory } = fixture.server;
    const program = [process.execPath, join(import.meta.dirname, "programs", "oidc_issuer.ts"), "9443", directory];
    issuer = spawn("nsenter", [`--net=/var/run/netns/${name}`, ...program], { stdio: "inherit" });
    servers = [fixture.server, ...(await Promise.all([fixture.addHost(2), fixture.addHost(3)]))];
    const caFile = join(directory, "issuer.crt");
    await until("the issuer", async () => existsSync(caFile));
    firstFlags = [
      ...["--oidc-issuer-url", "https://127.0.0.1:9443", "--oidc-client-id", "wherry", "--oidc-ca-file", caFile],
      ...["--oidc-username-claim", "email", "--oidc-groups-claim", "groups"],
    ];
    return firstFlags;
  },
  async setUp({ server, apply, field }) {
    const token = (await server.wherry("token", "create")).stdout.trim();
    for (const other of servers.slice(1))
      await other.startNode({ flags: ["--server", "https://192.0.2.11:6443", "--token", token], timeoutMs });
    await until("three voters", async () => (await server.wherry("member", "list")).stdout.includes("loss of 1 more"));
    await apply(...consoleObjects(server.name));
    for (const app of ["deployment/web", "statefulset/shop"])
      await until(app, async () => (await field(app, ".status.readyReplicas")) === "1");
  },
});
afterAll(() => void issuer?.kill());

const { test, newPage, signedIn, signInLink, open, card, button, confirm, kubectl, apply, field, picture } = ui;
const rolledOut = (app: string) =>
  until(app, async () => (await ui.server.kubectl(["rollout", "status", app, "--timeout=30s"])).code === 0);

const browserStorage = (page: Page) =>
  page.evaluate(() => [document.cookie, Object.keys(localStorage), sessionStorage.length]);

test("the link signs in, and only the session key is readable by scripts", async () => {
  expect(ui.page.url()).toBe(home);
  expect(await browserStorage(ui.page)).toEqual(["", ["wherry-session-key"], 0]);
  await ui.page.locator(".findings").getByText("not backed up").waitFor();
});

test("a new tab shares the session, and the cookie alone does not", async () => {
  const tab = await ui.page.context().newPage();
  await tab.goto(home);
  await tab.waitForSelector(".facts");
  const status = () => fetch("/api/v1/nodes", { headers: { "x-wherry-console": "1" } }).then(({ status }) => status);
  expect(await tab.evaluate(status)).toBe(401);
  await tab.close();
});

test("a browser whose network changes loses responses, and still signs in", async () => {
  const page = await newPage();
  const lost = new Set<string>();
  await page.route("**/*", async (route) => {
    const { pathname, href, origin } = new URL(route.request().url());
    if (pathname === "/console/" || lost.has(pathname)) return route.continue();
    lost.add(pathname);
    // The server processes the request, but its response is lost.
    if (pathname === "/console/session")
      await ui.host.inside(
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
  await page.goto(await signInLink());
  await page.waitForSelector(".facts");
  expect([...lost]).toEqual(expect.arrayContaining(["/console/app.js", "/console/session", "/api/v1/nodes"]));
});

test("the overview shows failures tolerated, certificate expiry, each disk, bytes written", async () => {
  const ca = await realPki(realClock, realRandom).createCa("shop.test", 10);
  const stringData = { "tls.crt": ca.certificatePem, "tls.key": ca.privateKeyPem };
  await apply({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "shop-tls" },
    type: "kubernetes.io/tls",
    stringData,
  });
  await ui.page.reload();
  const tiles = ui.page.locator(".fact");
  await shows(tiles, /Server failures tolerated1$/);
  await ui.page.getByText("Disks and certificates").click();
  await shows(tiles, /Next certificate expiry(9|10) days/);
  await shows(ui.page.locator(".finding"), "default/shop-tls expires on");
  for (const { name } of servers)
    await shows(ui.page.locator(".disks tr"), new RegExp(`${name}.* of .*(not known yet|not growing|day|year).* .?B`));
});

test("an app's page shows its volumes, its configuration and the authors of recent changes", async () => {
  const secrets = ui.page.waitForResponse(/\/secrets\?resourceVersion=0$/);
  await open("app/default/deployment/web");
  const rows = card("Volumes and configuration").locator("tr");
  await shows(rows, /web-files.*\/srv\/files.*Bound, 1Gi/);
  await shows(rows, /web-settings.*variables/);
  await shows(rows, /web-keys.*\$KEY/);
  expect(await (await secrets).json()).toMatchObject({ kind: "PartialObjectMetadataList" });
  await kubectl(["patch", "configmap", "web-settings", "--field-manager=ada", "-p", '{"data":{"TONE":"loud"}}']);
  await ui.page.getByRole("link", { name: "History" }).click();
  await shows(card("Recent changes").locator("tr"), /ConfigMap web-settings.*ada.*data\.TONE/);
});

test("logs include a crashed container's output, and that of a deleted pod", async () => {
  await open("app/default/deployment/flaky/logs");
  const lines = ui.page.locator(".logs .line");
  await shows(lines, "second life");
  await shows(lines, "first life");
  expect((await lines.allTextContents()).map((line) => line.split(" ").at(-2))).toEqual(["first", "second"]);
  await ui.page.getByLabel("Search").fill("FIRST");
  await until("one line", async () => (await lines.count()) === 1);
  await open("app/default/deployment/flaky/metrics");
  await shows(ui.page.locator(".marks .event"), /ContainerCrashed|BackOff/);
  await open("app/default/deployment/flaky/logs");
  await kubectl(["scale", "deployment/flaky", "--replicas=0"]);
  await until("no pod", async () => (await kubectl(["get", "pods", "-l", "app=flaky", "-o", "name"])) === "");
  await ui.page.reload();
  await shows(lines, /\(deleted\) first life/);
  // A single crash is explained for a minute, so the page needs a new one.
  await kubectl(["scale", "deployment/flaky", "--replicas=1"]);
  await open("app/default/deployment/flaky");
  await shows(ui.page.locator(".why"), /exit code 3.*Last log linesfirst life/);
  await kubectl(["scale", "deployment/flaky", "--replicas=0"]);
});

test("requests and restarts are counted and plotted, with deploys marked", async () => {
  const timeSeries = async (): Promise<TimeSeries> =>
    JSON.parse(await kubectl(["get", "--raw", "/wherry/v1/timeseries?namespace=default"]));
  const sum = async (metric: "requests" | "restarts", name: string) =>
    (await timeSeries()).nodes
      .flatMap((node) => node[metric].filter((item) => item.name === name))
      .flatMap(({ counts }) => counts)
      .reduce((all, count) => all + count, 0);
  await until("requests", async () => {
    await ui.host.inside("curl", "-fs", "--noproxy", "*", "-H", "host: shop.test", "http://192.0.2.11/?[1-10]");
    return (await sum("requests", "shop")) >= 10;
  });
  // The command may fail, because its container exits.
  await ui.server.kubectl(["exec", "shop-0", "--", "/usr/sbin/nginx", "-s", "quit"]);
  await until("a restart", async () => (await sum("restarts", "shop-0")) === 1);
  await open("app/default/statefulset/shop/metrics");
  await shows(ui.page.locator(".marks .deploy"), "revision 1 (nginx:1.27)");
  await shows(ui.page.locator(".plot"), "Requests per minute");
  // The caption shows the value under the pointer.
  const plot = ui.page.locator(".plot", { hasText: "Restarts" });
  await plot.scrollIntoViewIfNeeded();
  const { width = 0 } = (await plot.locator(".u-over").boundingBox()) ?? {};
  const captions: string[] = [];
  for (let step = 120; step >= 0 && !captions.at(-1)?.startsWith("Restarts 1,"); step--) {
    await plot.locator(".u-over").hover({ position: { x: 2 + ((width - 4) * step) / 120, y: 20 } });
    captions.push(`${await plot.locator("figcaption").textContent()}`);
  }
  expect(captions.at(-1)).toStartWith("Restarts 1,");
});

test("a period that is selected by mouse, keyboard, touch or its button shows its failed requests", async () => {
  const setPort = (targetPort: number) =>
    kubectl(["patch", "service/shop", "-p", JSON.stringify({ spec: { ports: [{ port: 80, targetPort }] } })]);
  const curl = ["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "-H", "host: shop.test"];
  await setPort(81);
  await until("a failure", async () => (await ui.host.inside(...curl, "http://192.0.2.11/checkout")).startsWith("5"));
  await setPort(80);
  const { page } = ui;
  await until("its count", async () => {
    const query = { namespace: "default", names: ["shop"], fromMs: Date.now() - 600_000, toMs: Date.now() };
    const series: AppSeries = JSON.parse(await kubectl(["get", "--raw", appSeriesUrl(query)]));
    return series.serverErrors.some(Boolean);
  });
  await page.reload();
  await open("app/default/statefulset/shop/metrics");
  const chart = page.getByRole("slider", { name: "Failed requests (5xx)" });
  const ends = async () => {
    await chart.scrollIntoViewIfNeeded();
    const { x = 0, y = 0, width = 0 } = (await chart.locator(".u-over").boundingBox()) ?? {};
    return [
      { x: x + width / 2, y: y + 40 },
      { x: x + width - 1, y: y + 40 },
    ] as const;
  };
  const selections = [
    () =>
      page
        .getByRole("button", { name: /requests? failed/ })
        .first()
        .click(),
    async () => {
      const [from, to] = await ends();
      await page.mouse.move(from.x, from.y);
      await page.mouse.down();
      await page.mouse.move(to.x, to.y);
      await page.mouse.up();
    },
    async () => {
      for (const key of ["End", "Shift+PageDown", "Enter"]) await chart.press(key);
    },
    async () => {
      const session = await page.context().newCDPSession(page);
      const [from, to] = await ends();
      await session.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [from] });
      await session.send("Input.dispatchTouchEvent", { type: "touchMove", touchPoints: [to] });
      await session.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
    },
  ];
  for (const select of selections) {
    await select();
    await shows(page.locator(".period tr"), /GET shop\.test\/checkout\d+ with status 50\d/);
    await page.getByRole("checkbox", { name: "Only new lines", checked: true }).waitFor();
    if (select === selections[0]) await ui.checkAccessibility("period");
    await button("Close").click();
  }
  await selections[1]?.();
  await button("Zoom in").click();
  await shows(page.getByRole("heading"), /^Metrics for \w+ \d+ \w+ \d\d:\d\d to /);
  await picture("zoomed");
});

for (const [resource, name] of [
  ["deployment", "web"],
  ["statefulset", "shop"],
] as const)
  test(`any two revisions of a ${resource} can be compared, and a rollback restores one`, async () => {
    await open(`app/default/${resource}/${name}/history`);
    for (const [at, value] of ["two", "three"].entries()) {
      await kubectl(["set", "env", `${resource}/${name}`, `STEP=${value}`]);
      await ui.page
        .getByLabel("From", { exact: true })
        .locator(`option[value="${at + 2}"]`)
        .waitFor({ state: "attached" });
    }
    await shows(ui.page.locator(".difference .removed"), "value: two");
    await ui.page.getByLabel("From", { exact: true }).selectOption("1");
    await ui.page.getByLabel("To", { exact: true }).selectOption("2");
    await shows(ui.page.locator(".difference .added"), "value: two");
    await shows(card("Revisions"), `wherry rollout undo ${resource}/${name} --to-revision=1 -n default`);
    await button("Roll back to revision 1").click();
    await confirm("Roll back");
    await until(
      "the first revision",
      async () => !(await field(`${resource}/${name}`, ".spec.template")).includes("STEP"),
    );
    await rolledOut(`${resource}/${name}`);
  });

/** Replaces the cursor's line, except for its indentation. */
async function retype(line: string): Promise<void> {
  await ui.page.keyboard.press("Shift+Home");
  await ui.page.keyboard.type(line);
}

test("YAML is validated and explained during typing, by a lazily loaded editor", async () => {
  await ui.page.setViewportSize({ width: 1280, height: 1000 });
  await open("object/apps%2Fv1/deployments/default/web");
  await shows(ui.page.locator(".manifest"), "kind: Deployment");
  const loaded = ui.page.waitForResponse(
    async (response) => response.url().endsWith(".js") && (await response.text()).includes("cm-scroller"),
  );
  await button("Edit").click();
  await loaded;
  const problems = ui.page.locator(".problems");
  // Click near the top, because the editor renders only the lines close to the viewport.
  await ui.page.locator(".cm-line", { hasText: /^spec:/ }).click();
  await ui.page.keyboard.press("End");
  await ui.page.keyboard.press("Enter");
  await retype("  minReadySecond: 1");
  await shows(problems, /Line \d+: Unknown field "minReadySecond". Did you mean "minReadySeconds"\?/);
  expect(await button("Apply").isDisabled()).toBe(true);
  await retype("minReadySeconds: soon");
  await shows(problems, "must be of type integer, not string");
  await shows(
    ui.page.locator(".explanation"),
    /Minimum number of seconds.*wherry explain deployments\.spec\.minReadySeconds/,
  );
  await retype("minReadySeconds: -1");
  await shows(problems, /spec\.minReadySeconds: Invalid value: -1/);
  await shows(ui.page.locator(".cm-lintRange-error"), "minReadySeconds");
  await picture("editor");
  await retype("minRea");
  await ui.page.getByRole("option", { name: /minReadySeconds/ }).click();
  await ui.page.keyboard.type("1");
  await shows(problems, "The manifest is valid.");
  expect(await field("deployment/web", ".spec.minReadySeconds")).toBe("");
  // A concurrent change to another field is retained.
  await kubectl(["label", "deployment/web", "tier=front"]);
  await button("Apply").click();
  await ui.page.getByText("Applied.").waitFor();
  expect(await field("deployment/web", ".spec.minReadySeconds} {.metadata.labels.tier")).toBe("1 front");
  await open("app/default/deployment/web/history");
  await shows(card("Recent changes").locator("tr"), /Deployment web ?wherry-admin.*minReadySeconds/);
});

test("a custom kind has a live table, filters, and bulk actions whose commands work in a terminal", async () => {
  await open("browse/example.com%2Fv1/boats");
  await ui.page.getByText("No objects found.").waitFor();
  await apply(boat("skiff", "red"), boat("punt", "red"), boat("gig", markup));
  const names = ui.page.locator("tbody a");
  const listed = (...expected: string[]) =>
    until(expected.join(), async () => (await names.allTextContents()).join() === expected.join());
  await listed("gig", "punt", "skiff");
  await ui.page.getByRole("cell", { name: markup }).waitFor();
  await ui.page.getByLabel("Filter").fill("red");
  await listed("punt", "skiff");
  await ui.page.getByLabel("Select all 2").check();
  await button("Label").click();
  await ui.page.getByLabel("key=value").fill("oars=2");
  await shows(ui.page.locator(".bulk code"), "wherry label boats.example.com");
  await picture("bulk");
  await button("Label 2 objects").click();
  await ui.page.getByText("Completed 2 of 2.").waitFor();
  await ui.page.getByLabel("Filter").fill("");
  await listed("gig", "punt", "skiff");
  await ui.page.getByLabel("Labels").fill("oars=2");
  await ui.page.keyboard.press("Enter");
  await listed("punt", "skiff");
  await ui.page.getByLabel("Select punt").check();
  await button("Delete").click();
  await ui.server.wherry(...`${await ui.page.locator(".bulk code").textContent()}`.split(" ").slice(1));
  await listed("skiff");
  await ui.page.getByLabel("Select skiff").check();
  await button("Delete 1 object").click();
  await listed();
  expect(await kubectl(["get", "boats", "-o", "name"])).toBe("boat.example.com/gig");
  await open("object/example.com%2Fv1/boats/default/gig");
  await button("Edit").click();
  await ui.page.locator(".cm-line", { hasText: /^ {2}colour:/ }).click();
  await shows(ui.page.locator(".explanation"), "What the hull is painted in.");
});

const views = {
  home: "Written by Wherry",
  apps: "busybox:1.36",
  "app/default/deployment/web": "Volumes and configuration",
  "app/default/deployment/web/logs": "onerror",
  "app/default/deployment/web/metrics": "Metrics for the last ",
  "app/default/deployment/web/history": "Recent changes",
  "browse/v1/pods": "Running",
  "object/apps%2Fv1/deployments/default/web": "kind: Deployment",
  "shell/default/box-0/box": "# ",
  servers: "up to date",
};
test("every view fits a phone and a desktop, light and dark", async () => {
  for (const [view, text] of Object.entries(views)) {
    await open(view);
    await shows(ui.page.locator("main"), text);
    await ui.checkLayout(view);
    if (!view.startsWith("object")) continue;
    await button("Edit").click();
    await ui.page.getByText("The manifest is valid.").waitFor();
    await ui.checkLayout("editor");
  }
  const background = () => ui.page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  await ui.page.emulateMedia({ colorScheme: "dark" });
  expect(await background()).toBe("rgb(20, 23, 28)");
  await ui.page.emulateMedia({ colorScheme: "light" });
  expect(await background()).toBe("rgb(246, 247, 249)");
});

test("a closed Ingress marks its app as down, which a phone shows without scrolling", async () => {
  await kubectl(["annotate", "ingress/shop", "nginx.com/jwt-key=keys"]);
  await ui.page.setViewportSize(screens.phone);
  await open("home");
  const finding = ui.page.locator(".finding", { hasText: /shop is down: .* is closed/ });
  const { y = Number.NaN, height = 0 } = (await finding.boundingBox()) ?? {};
  expect(y + height).toBeLessThan(screens.phone.height - 60);
  await shows(ui.page.locator(".verdict"), /Something needs your attention\.\d+ apps? down/);
  await finding.getByRole("link", { name: "See why" }).click();
  await shows(ui.page.locator(".why"), "returns 503");
  await kubectl(["annotate", "ingress/shop", "nginx.com/jwt-key-"]);
  await ui.page.locator(".why").waitFor({ state: "detached" });
  await ui.page.setViewportSize(screens.desktop);
});

test("user content is rendered as text in logs, annotations, events and names", async () => {
  const pod = await kubectl(["get", "pods", "-l", "app=web", "-o", "jsonpath={.items[0].metadata.name}"]);
  expect((await ui.server.kubectl(["label", "pod", pod, `note=${markup}`])).code).toBe(1);
  expect((await ui.server.kubectl(["run", markupName, "--image=busybox:1.36"])).code).toBe(1);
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
  const cases = [
    ["app/default/deployment/web/logs", ".logs .line", markup],
    ["app/default/deployment/web/history", ".events li", markup],
    [`object/v1/pods/default/${pod}`, ".manifest", "onerror"],
    ["browse/v1/events", "td", markup],
    ["browse/rbac.authorization.k8s.io%2Fv1/clusterroles", "td a", markupName],
    [`object/rbac.authorization.k8s.io%2Fv1/clusterroles//${encodeURIComponent(markupName)}`, "h1", markupName],
  ] as const;
  for (const [view, where, text] of cases) {
    await open(view);
    if (view.endsWith("events")) await ui.page.getByLabel("Filter").fill("onerror");
    await shows(ui.page.locator(where), text);
    expect(await ui.page.locator("img").count()).toBe(0);
  }
  expect(await ui.page.title()).toBe("Wherry");
});

test("the keyboard alone can sign in, open and scale an app, and enter and leave a shell and the editor", async () => {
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
  const focus = async (target: Locator, key = "Tab") => {
    await target.waitFor();
    for (let presses = 0; !(await target.evaluate((item) => item === document.activeElement)); presses++) {
      if (presses > 100) throw new Error(`${key} does not lead to ${target}`);
      await keyboard.press(key);
    }
  };
  const follow = async (name: string, key = "Tab") => {
    await focus(typist.getByRole("link", { name, exact: true }).first(), key);
    await keyboard.press("Enter");
  };
  await typist.goto(home);
  await focus(typist.getByLabel("Token"));
  await keyboard.insertText(await kubectl(["create", "token", "typist"]));
  await keyboard.press("Enter");
  await follow("Apps");
  await follow("web");
  await follow("Settings");
  await focus(typist.getByLabel("Replicas"));
  await keyboard.type("2\n");
  await focus(typist.getByRole("button", { name: "Scale anyway" }));
  await keyboard.press("Enter");
  await until("two replicas", async () => (await field("deployment/web", ".spec.replicas")) === "2");
  await focus(typist.locator(".tabs a").first(), "Shift+Tab");
  await keyboard.press("Enter");
  await focus(typist.locator("a[href*='/shell/']").first());
  await keyboard.press("Enter");
  await shows(typist.locator(".xterm-rows"), "/ #");
  await keyboard.type("echo $((6 * 7))\n");
  await typist.locator(".xterm-rows").getByText("42", { exact: true }).waitFor();
  await follow("Apps", "Shift+Tab");
  await follow("web");
  await follow("Settings");
  await follow("Manifest");
  await shows(typist.locator(".manifest"), "kind: Deployment");
  await focus(typist.getByRole("button", { name: "Edit" }));
  await keyboard.press("Enter");
  await typist.waitForSelector(".cm-focused");
  await keyboard.press("Escape");
  await focus(typist.getByRole("button", { name: "Cancel" }), "Shift+Tab");
});

test("a user without permissions gets an explanation, and no data", async () => {
  const token = await kubectl(["create", "token", "default"]);
  const page = await newPage();
  await page.goto(home);
  await page.getByLabel("Token").fill("wrong");
  await page.keyboard.press("Enter");
  await page.getByText("The cluster rejected this token").waitFor();
  await picture("sign in", page);
  expect(await page.textContent("body")).not.toContain(ui.server.name);
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await page.getByText("You do not have permission to view the servers' health.").waitFor();
  for (const view of ["servers", "browse/v1/secrets", "object/v1/secrets/default/web-settings"]) {
    await open(view, page);
    await shows(page.getByRole("alert"), "permission");
    expect(await page.textContent("body")).not.toMatch(/wherry-c\d|web-keys/);
  }
  for (const path of ["forecast", "timeseries?namespace=default", "outlook", "course?namespace=default"])
    expect((await ui.server.kubectl(["get", "--raw", `/wherry/v1/${path}`, "--token", token])).stderr).toContain(
      "Forbidden",
    );
});

test("a viewer of one namespace sees its apps and their metrics, and cannot change them", async () => {
  await kubectl(["create", "serviceaccount", "viewer"]);
  await kubectl(["create", "rolebinding", "viewer", "--clusterrole=view", "--serviceaccount=default:viewer"]);
  const viewer = await signedIn(await kubectl(["create", "token", "viewer"]));
  await viewer.getByLabel("Namespace").fill("default");
  await viewer.keyboard.press("Enter");
  await open("app/default/statefulset/shop/metrics", viewer);
  await viewer.locator(".plot canvas").first().waitFor();
  await open("app/default/deployment/web/settings", viewer);
  await card("Pods", viewer).waitFor();
  expect(await viewer.locator("main").textContent()).not.toMatch(/Settings|Environment|Shell/);
});

test("a user signs in with OpenID Connect, and has the permissions of their group", async () => {
  await kubectl(["create", "clusterrolebinding", "staff", "--clusterrole=view", "--group=staff"]);
  await rolledOut("deployment/web");
  // The issuer listens on the first server's loopback.
  const localBrowser = await browserOn(ui.server.name);
  try {
    const ada = await newPage(localBrowser);
    await ada.goto(home);
    const begin = () => ada.getByRole("link", { name: "Sign in with 127.0.0.1:9443" }).click();
    await begin();
    await ada.getByRole("link", { name: "Deny" }).click();
    await ada.getByText("The OIDC issuer denied access.").waitFor();
    await begin();
    await ada.getByText("openid email groups").waitFor();
    await ada.getByRole("link", { name: "I am Ada" }).click();
    await ada.getByTitle("ada@example.com").waitFor();
    expect([ada.url(), ...(await browserStorage(ada))]).toEqual([home, "", ["wherry-session-key"], 0]);
    await open("apps", ada);
    await ada.getByRole("link", { name: "web", exact: true }).waitFor();
    await open("browse/v1/secrets", ada);
    await shows(ada.getByRole("alert"), "You do not have permission to view secrets");
  } finally {
    await localBrowser.close();
  }
});

/** Creates an invitation on the People page, and returns its link. */
async function invite(name: string, role: string, app: string): Promise<string> {
  await open("people");
  await ui.page.getByLabel("Name", { exact: true }).fill(name);
  await ui.page.getByRole("radio", { name: new RegExp(`^${role}`) }).check();
  await ui.page.getByLabel("App", { exact: true }).selectOption({ label: app });
  await button("Create invitation").press("Enter");
  return `${await ui.page
    .getByRole("status")
    .filter({ hasText: `link to ${name}.` })
    .locator(".command code")
    .textContent()}`;
}

/** Gives the page a device that stores passkeys, and that its user always unlocks. */
async function addAuthenticator(page: Page): Promise<void> {
  const devTools = await page.context().newCDPSession(page);
  const abilities = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
  await devTools.send("WebAuthn.enable");
  await devTools.send("WebAuthn.addVirtualAuthenticator", {
    options: { protocol: "ctap2", transport: "internal", ...abilities },
  });
}

async function checkPage(name: string, page: Page): Promise<void> {
  await ui.checkLayout(name, page);
  await ui.checkAccessibility(name, page);
}

test("at a bare address, an invitation gives a session of 30 days, and only a click uses it up", async () => {
  const file = join(ui.server.directory, "blog.yaml");
  const web = { image: "busybox:1.36", command: ["sleep", "1d"], init: true, environment: { TONE: `\${TONE:-calm}` } };
  const deploy = { placement: { constraints: [`node.hostname==${ui.server.name}`] } };
  await Bun.write(file, JSON.stringify({ name: "blog", services: { web: { ...web, deploy } } }));
  expect(await ui.server.client(executable, ["compose", "-f", file, "up", "-d"], { timeoutMs })).toMatchObject({
    code: 0,
  });
  const link = await invite("vera", "View", "blog");
  await checkPage("people", ui.page);
  const vera = await newPage();
  await vera.goto(link);
  await vera.getByText("View blog").waitFor();
  await vera.reload();
  await button("Accept and sign in", vera).press("Enter");
  await shows(vera.getByRole("status"), /no passkey at a bare address.*wherry console --host/);
  await checkPage("invitation at an address", vera);
  const [{ expires = 0 } = {}] = await vera.context().cookies();
  expect(Math.round((expires - Date.now() / 1000) / 86_400)).toBe(30);
  await vera.keyboard.press("Enter");
  await vera.getByRole("link", { name: "blog", exact: true }).waitFor();
  expect(vera.url()).toBe(home);
  await vera.goto(link);
  await shows(vera.getByRole("alert"), "This link was already used");
  await checkPage("used invitation", vera);
});

test("a person is invited, registers a passkey, signs in with it, deploys, and is revoked", async () => {
  await using cleanup = new AsyncDisposableStack();
  await ui.server.wherry("console", "--host", domain, "--tls", "internal");
  cleanup.defer(async () => void (await ui.server.wherry("console", "--remove-host")));
  // The link is issued by the first server, and the domain leads to the second.
  const flags = [`--host-resolver-rules=MAP ${domain} 192.0.2.12`];
  const browser = cleanup.adopt(await browserOn(ui.host.name, flags), (it) => it.close());
  const link = await invite("ada", "Deploy", "blog");
  const ada = await newPage(browser);
  await addAuthenticator(ada);
  await until("the domain", async () => (await ada.goto(link).catch(() => undefined))?.ok() === true);
  await ada.getByText("View and deploy blog").waitFor();
  await checkPage("invitation", ada);
  await button("Accept and sign in", ada).click();
  await button("Sign out", ada).waitFor();
  // The page shows the form as soon as its streams end, and then reloads.
  await Promise.all([ada.waitForEvent("load"), button("Sign out", ada).click()]);
  await button("Sign in with a passkey", ada).waitFor();
  await checkPage("sign in at a domain", ada);
  await button("Sign in with a passkey", ada).press("Enter");

  await ada.getByRole("link", { name: "blog", exact: true }).click();
  await ada.getByRole("link", { name: "Variables" }).click();
  await button("Paste .env", ada).click();
  await ada.getByLabel("Contents of a .env file").fill("TONE=bold");
  for (const step of ["Add variables", "Preview", "Deploy"]) await button(step, ada).click();
  await shows(ada.getByRole("status"), "Deployed.");
  expect((await ui.server.wherry("releases", "blog")).stdout).toMatch(/^\W*2 .*\bada\b/m);

  await ada.getByRole("link", { name: "Your account: ada" }).click();
  await shows(card("Passkeys", ada).locator("tr"), /Chrome on Linux.*ago.*ago/);
  await button("Create a link", ada).click();
  const deviceLink = `${await card("Add a device", ada).locator(".command code").textContent()}`;
  await checkPage("account", ada);
  const phone = await newPage(browser);
  await phone.goto(deviceLink);
  await button("Accept and sign in", phone).click();
  // Chromium overlooks an untrusted certificate only for a virtual authenticator.
  await shows(phone.getByRole("status"), /does not trust the console's certificate.*wherry certificate authority/);
  await addAuthenticator(phone);
  await phone.getByRole("link", { name: "Open the console" }).click();
  await phone.getByRole("link", { name: "Your account: ada" }).click();
  await button("Add a passkey", phone).click();
  await shows(phone.getByRole("status"), "The passkey is ready.");

  await shows(ui.page.getByRole("row", { name: "ada" }), /View and deploy blog.*2 passkeys, 2 logins/);
  await button("Logins of ada").click();
  await shows(card("Logins of ada"), /Browser, Chrome on Linux.*Browser, Chrome on Linux/s);
  await button("Revoke ada").click();
  await confirm("Revoke");
  await shows(ui.page.getByRole("status"), "ada no longer has access.");
  for (const page of [ada, phone]) await page.getByText("your access was revoked").waitFor({ timeout: 20_000 });
  await button("Sign in with a passkey", ada).click();
  await shows(ada.getByRole("alert"), "This passkey was removed, or its access was revoked.");

  // The owner takes the phone over, which still has the revoked session's cookie.
  await phone.goto(await signInLink());
  await phone.getByRole("link", { name: "wherry-admin" }).click();
  await phone.getByLabel("Your name").fill("olive");
  await checkPage("owner's account", phone);
  await button("Create my account", phone).click();
  await button("Accept and sign in", phone).click();
  await phone.getByRole("link", { name: "People" }).click();
  await shows(phone.getByRole("row", { name: "olive" }), /Manage every app and server.*1 passkey/);
});

test("if its own server is killed, the page reports it, links to the others, and recovers", async () => {
  await open("browse/v1/configmaps");
  await ui.page.getByRole("link", { name: "web-settings" }).waitFor();
  await ui.server.stopNode("SIGKILL");
  const alert = ui.page.getByRole("alert").filter({ hasText: "Other servers" });
  expect(await alert.getByRole("link", { name: "wherry-c2" }).getAttribute("href")).toBe(
    "https://192.0.2.12:6443/console/",
  );
  expect(await ui.page.getByRole("link", { name: "web-settings" }).count()).toBe(1);
  await picture("server away");
  await until("a change meanwhile", async () => {
    const created = await servers[1]?.kubectl(["create", "configmap", "meanwhile"]);
    return created?.code === 0 || created?.stderr.includes("already exists") === true;
  });
  await ui.server.startNode({ flags: firstFlags, timeoutMs });
  await ui.page.getByRole("link", { name: "meanwhile" }).waitFor();
  await alert.waitFor({ state: "detached" });
});

test("after a server fails and then quorum is lost, every view still works, also in a new session", async () => {
  await open("home");
  await servers[2]?.stopNode("SIGKILL");
  await shows(ui.page.locator(".finding"), "wherry-c3 is unreachable");
  await shows(ui.page.locator(".fact"), /Server failures tolerated0$/);
  await shows(ui.page.locator(".verdict"), "Something needs your attention.");
  await servers[1]?.stopNode("SIGKILL");
  await ui.page.getByText("The servers have lost quorum").waitFor();
  const newSession = await newPage();
  await newSession.goto(await signInLink());
  await shows(newSession.locator(".finding"), "writes are rejected until another server is back");
  await newSession.getByText("Disks and certificates").click();
  await shows(newSession.locator(".disks tr"), ui.server.name);
  await shows(newSession.locator(".fact"), "Servers ready1/3");
  expect(await newSession.locator(".findings").textContent()).not.toContain("clock");
  await picture("no majority", newSession);
  for (const [view, text] of Object.entries({ ...views, servers: "Store: unreachable" })) {
    if (view.startsWith("shell")) continue;
    await open(view, newSession);
    await shows(newSession.locator("main"), text);
    if (view.endsWith("/logs")) await shows(newSession.locator(".logs .line"), markup);
  }
  await open("browse/example.com%2Fv1/boats", newSession);
  await newSession.getByRole("link", { name: "gig" }).waitFor();
});

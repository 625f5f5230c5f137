import { expect } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Docker from "dockerode";
import { kubernetesTermsIn } from "../../src/lib/kubernetes_terms.test_support.ts";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";
import { loadPostgresImage } from "./support/database_images.ts";

const ui = consoleUnderTest({
  name: "wherry-dp",
  images: ["busybox:1.36", "nginx:1.27"],
  setUp: ({ server }) => loadPostgresImage(new Docker({ socketPath: server.socket })),
});

const compose = `name: shop
services:
  web:
    image: postgres:test
    command: [sh, /start.sh]
    init: true
    environment: {PGPASSWORD: "\${DB_PASSWORD:?}", GREETING: "\${GREETING:-hello}"}
    volumes: [./scripts/start.sh:/start.sh:ro]
    ports: ["8080:80"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgres:test
    user: postgres
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: "\${DB_PASSWORD}", PGDATA: /tmp/pg}
    volumes: [data:/tmp]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 3s, retries: 120}
volumes:
  data:
`;
const start = `mkdir -p /tmp/www
psql -h db -U shop postgres -Atc "select '$GREETING from ' || current_user" >/tmp/www/index.html
exec httpd -f -h /tmp/www
`;

const upload = (name: string, text: string) => ({ name, mimeType: "text/plain", buffer: Buffer.from(text) });
const serves = (text: string) =>
  until(`the page "${text}"`, async () => {
    // The service has a database's image, so its port is served only on the server itself.
    const { stdout } = await ui.server.client("curl", ["-sm", "5", "http://127.0.0.1:8080/"]);
    return stdout.trim() === text;
  });

/** Checks the words, the layout and the accessibility of a page. "Objects" leads to the Kubernetes words. */
async function checkOwnersPage(route: string, text: string | RegExp): Promise<void> {
  await ui.open(route);
  await shows(ui.page.locator("main"), text);
  expect(kubernetesTermsIn((await ui.page.innerText("body")).replace(/^Objects$|node-red/gm, ""))).toEqual([]);
  await ui.checkLayout(`${route} ${text}`);
  await ui.checkAccessibility(route);
}

ui.test("an empty server invites a first deploy with no alarm, and alerts are set up and tested", async () => {
  const { page } = ui;
  await checkOwnersPage("home", "Deploy your first app");
  expect(await page.locator(".finding").filter({ hasText: /back/ }).count()).toBe(0);
  await page.getByRole("link", { name: "Template" }).click();
  await page.getByRole("link", { name: "wordpress" }).waitFor();
  const pages = {
    "deploy/template": "wordpress",
    "deploy/template/wordpress": "More settings",
    "deploy/image": "Volume path",
    "data/backups": "Nothing is backed up",
    "data/backups/schedule": "Encryption key",
    alerts: "Alerts are off",
  };
  for (const [route, text] of Object.entries(pages)) await checkOwnersPage(route, text);

  await page.getByLabel("ntfy topic").fill("http://127.0.0.1:9/");
  await page.keyboard.press("Enter");
  await shows(page.getByRole("alert"), "It must end with the topic");
  // Nothing listens at this port of the test's own server.
  await page.getByLabel("ntfy topic").fill("http://127.0.0.1:9/private");
  await page.keyboard.press("Enter");
  await shows(page.getByRole("alert"), "Saved, but not sent: ntfy at 127.0.0.1:9");
  await shows(ui.card("Where alerts go").locator("li"), "ntfy at 127.0.0.1:9");
  expect(await page.textContent("main")).not.toContain("private");
  await ui.checkLayout("alerts failing");
  await ui.kubectl(["delete", "secret", "wherry-alerts", "-n", "kube-system"]);
});

ui.test("a pasted Compose file is checked, previewed, deployed and edited again", async () => {
  const { page } = ui;
  await page.getByRole("link", { name: "Deploy", exact: true }).click();
  await page.getByLabel("Compose file").fill(compose.replace("ports:", "prots:"));
  await page.getByLabel("DB_PASSWORD").fill("s3cret-word");
  await ui.button("Preview").click();
  await shows(page.getByRole("alert"), "compose.yaml, line 9: services.web.prots");
  await ui.button("Go to line 9").click();
  await page.waitForFunction(() => (document.activeElement as HTMLTextAreaElement).value?.includes("prots"));
  await page.keyboard.insertText('    ports: ["8080:80"]');

  await page
    .getByLabel("Upload files")
    .setInputFiles([upload("start.sh", start), upload(".env", "\uFEFFGREETING=ahoy\r\n")]);
  await ui.button("Preview").click();
  await shows(page.locator(".notice"), "scripts/start.sh is not among the files");
  await ui.button("Back").click();
  await ui.button("Use start.sh").waitFor();
  await ui.checkLayout("deploy file");
  await ui.button("Use start.sh").click();
  await ui.button("Preview").click();
  await page.getByText("Technical details").click();
  await shows(ui.card("Changes to shop").locator("details li"), "Secret shop-start-sh");
  expect(await page.textContent("main")).not.toMatch(new RegExp(`s3cret-word|${btoa("s3cret-wo")}`));
  expect(await ui.kubectl(["get", "namespaces"])).not.toContain("shop");
  await ui.checkLayout("deploy preview");
  await ui.button("Deploy").click();
  await shows(page.getByRole("log"), "waiting for db");
  // Chromium aborts all requests when its host gets an address, as a node does whenever a pod starts.
  const aborted = page.waitForEvent("requestfailed", (request) => request.url().includes("/deploy/apply"));
  await ui.host.inside("ip", "address", "add", "192.0.2.21/24", "dev", "uplink0");
  expect((await aborted).failure()?.errorText).toBe("net::ERR_NETWORK_CHANGED");
  await shows(page.getByRole("status"), "Deployed.");
  await ui.card("Services").getByRole("link", { name: "web", exact: true }).waitFor();
  await ui.checkLayout("deploy done");
  await serves("ahoy from shop");

  await page.reload();
  await page.getByRole("link", { name: "Edit shop" }).click();
  await page.getByLabel("GREETING").fill("<b>moin</b>");
  await ui.button("Preview").click();
  await shows(ui.card("Your changes"), /Added\s*Variable: GREETING/);
  await shows(page.locator(".services li"), /^db\s*unchanged$/);
  await ui.checkLayout("deploy change");
  await page.getByText("Technical details").click();
  const changed = page.locator("li > details[open]");
  await shows(changed, "Deployment web");
  expect(await changed.locator("dt").allTextContents()).toEqual([expect.stringContaining("env[GREETING]")]);
  await ui.button("Deploy").click();
  await page.getByRole("log").waitFor();
  await page.reload();
  await serves("<b>moin</b> from shop");
});

ui.test("an app's page shows its parts, stops, starts and redeploys it, and a hazard must be confirmed", async () => {
  const { page, button, card } = ui;
  const get = (...args: string[]) => ui.kubectl(["get", "-n", "shop", ...args]);
  const replicas = (text: string) =>
    until(text, async () => (await get("deploy", "-o", "jsonpath={..spec.replicas}")) === text);
  await ui.open("apps");
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await card("Services").waitFor();
  await ui.open("app/shop/deployment/web/environment");
  await page.waitForURL(/#\/project\/shop\/shop\/variables$/);
  expect(await page.getByLabel("Value of GREETING").inputValue()).toBe("<b>moin</b>");
  expect(await page.getByLabel("Value of DB_PASSWORD").count()).toBe(0);
  await ui.open("project/shop/shpo");
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await page.getByRole("link", { name: "Releases", exact: true }).click();
  await card("Releases").locator("summary").last().click();
  await shows(card("Releases").locator("details[open]"), "Deployment web created");

  await page.getByRole("link", { name: "Settings", exact: true }).click();
  await page.getByRole("link", { name: "Edit files" }).click();
  await page.getByLabel("DB_PASSWORD").waitFor();
  await page.getByRole("button", { name: "compose.yaml" }).click();
  await page.getByLabel("Contents of compose.yaml").fill(compose.replaceAll(/\bdata:/g, "other:"));
  await button("Preview").click();
  await shows(page.getByRole("alert"), "/tmp");
  await shows(card("Your changes").locator(".added"), "volumes: [other:/tmp]");
  await shows(page.locator(".services li"), "restarts; may not keep its data");
  await ui.checkLayout("hazard");
  await button("Deploy").click();
  await page.locator(".hazard input:invalid:focus").waitFor();
  // The apply is bound to the preview, which did not show this change.
  await ui.kubectl(["set", "env", "-n", "shop", "deploy/web", "GREETING=changed"]);
  await page.locator(".hazard input").check();
  await button("Deploy").click();
  await shows(page.getByRole("alert"), /did not succeed.*preview/s);
  expect(await get("pvc", "-o", "name")).not.toContain("other");

  await ui.open("project/shop/shop/settings");
  await page.getByRole("link", { name: "Redeploy" }).click();
  await page.getByText("differ from what runs").waitFor();
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");
  await page.getByRole("link", { name: "Open the app" }).click();
  await button("Stop").click();
  await ui.confirm("Stop");
  await replicas("0 0");
  await button("Start").click();
  await replicas("1 1");
  await page.getByRole("link", { name: "Settings", exact: true }).click();
  await button("Delete").click();
  await ui.confirm("Delete app", "shop");
  await ui.card("Deleted apps").getByRole("link", { name: "shop" }).click();
  await button("Bring it back").click();
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");
  await replicas("1 1");
  await page.getByRole("link", { name: "Open the app" }).click();
  await page.getByRole("link", { name: "Settings", exact: true }).click();
  await button("Delete").click();
  await page.getByLabel(/^Also delete/).check();
  await ui.confirm("Delete app", "shop");
  await page.waitForURL(/#\/apps$/);
  expect(await get("deploy,secrets,services", "-o", "name")).toBe("");
});

ui.test("an image becomes an ordinary app, but not for a user without permission", async () => {
  await ui.kubectl(["create", "serviceaccount", "viewer"]);
  await ui.kubectl(["create", "clusterrolebinding", "viewer", "--clusterrole=view", "--serviceaccount=default:viewer"]);
  const viewer = await ui.signedIn(await ui.kubectl(["create", "token", "viewer"]));
  await ui.open("deploy/image", viewer);
  await shows(viewer.getByRole("status"), "Your role does not include this page");
  const { page } = ui;
  await ui.open("deploy/image");
  await page.getByLabel("Image", { exact: true }).fill("nginx:1.27");
  await page.getByLabel("Domain").fill("box.example.test");
  await page.getByLabel("Certificate").selectOption("internal");
  await page.getByLabel("Volume path").fill("data");
  await ui.button("Preview").click();
  await shows(page.getByRole("alert"), "Enter an absolute path");
  await page.getByLabel("Volume path").fill("/data");
  await page.keyboard.press("Enter");
  await ui.checkLayout("deploy image");
  await ui.button("Deploy").click();
  await shows(ui.page.getByRole("status"), "Deployed.");
  const curl = ["-fskm", "5", "--noproxy", "*", "--resolve", "box.example.test:443:192.0.2.11"];
  expect((await ui.server.client("curl", [...curl, "https://box.example.test/"])).code).toBe(0);
  expect((await ui.server.wherry("releases", "nginx")).stdout).toMatch(/^1 /m);

  await ui.open("home");
  await shows(ui.page.locator(".fact"), "Apps running1/1");
  await shows(ui.page.locator(".finding"), "not backed up");
  for (const route of ["home", "apps", "data/volumes", "data/trash"]) await checkOwnersPage(route, /nginx|shop/);
  await ui.open("deploy/image");
  await ui.page.getByLabel("Image", { exact: true }).fill("nginx:1.28");
  await ui.page.keyboard.press("Enter");
  await shows(ui.page.getByRole("alert"), "The app nginx exists");
  await ui.open("home");
  await ui.open("project/nginx/nginx", viewer);
  await shows(viewer.getByRole("status"), /has data and no backup.*administrator/);
  await ui.checkLayout("project viewer", viewer);
});

ui.test("an invited person's first page has only their apps", async () => {
  // A job's secret is a token with a person's rights, so this needs no link.
  const invited = await ui.server.wherry("invite", "ada", "--app", "nginx", "--role", "view", "--ci");
  const ada = await ui.signedIn(invited.stdout.trim());
  await shows(ada.locator(".apps tr"), /nginx.*Running.*box\.example\.test/);
  expect(await ada.locator("nav a, h1").allTextContents()).toEqual(["Apps", "Your apps"]);
  expect(await ada.locator("[role=alert], .notice").count()).toBe(0);
  await ui.checkLayout("own apps", ada);
});

ui.test(
  "the Git form is a tab, a Dockerfile has its own fields, and the object browser creates an object from a template",
  async () => {
    const { page } = ui;
    await ui.open("deploy/image");
    await page.getByRole("link", { name: "Git repository" }).click();
    await page.getByLabel("Repository URL").waitFor();
    await ui.picture("deploy git");
    await ui.open("deploy/file");
    await page.getByLabel("Compose file").fill("FROM busybox:1.36\nEXPOSE 80\n");
    await page.getByLabel("Name", { exact: true }).fill("blog");
    await ui.editRow("Add a database", { Database: "postgres" });
    await ui.editRow("Add a volume", { "Directory in the app": "/srv/files" });
    await page.getByLabel("Release command").fill("./migrate");
    await page.getByText("Access, schedules and other settings").click();
    await ui.editRow("Schedule a command", { Name: "tidy", Command: "./tidy", "How often": "weekly", Time: "04:30" });
    await shows(ui.card("Scheduled commands"), "Every Monday at 04:30 (UTC)");
    await page.getByLabel("New variable").fill("DATABASE_URL");
    await ui.button("Add variable").click();
    await page.getByLabel("DATABASE_URL", { exact: true }).fill("mine");
    await ui.button("Preview").click();
    const refusal = ui.card("Databases").getByRole("alert");
    await shows(refusal, "postgres sets DATABASE_URL");
    expect(await refusal.textContent()).not.toMatch(/ -/);
    await ui.checkLayout("dockerfile");
    await ui.open("browse/v1/configmaps");
    await page.getByRole("link", { name: "Create" }).click();
    await shows(page.locator(".editor"), "kind: ConfigMap");
    await page.locator(".problems.fine").waitFor();
    await ui.checkLayout("create");
    await ui.button("Create").click();
    await shows(page.locator(".manifest"), "key: value");
    expect(await ui.field("configmap/example", ".data.key")).toBe("value");
  },
);

ui.test("an uploaded directory of code names its app, and leaves its .env behind", async () => {
  const { page } = ui;
  const parent = await mkdtemp(join(tmpdir(), "wherry-upload-"));
  try {
    await Bun.write(join(parent, "My Site", "index.html"), "<h1>Hello</h1>");
    await Bun.write(join(parent, "My Site", ".env"), "TOKEN=secret");
    await ui.open("deploy/file");
    const chooser = page.waitForEvent("filechooser");
    await page.getByRole("button", { name: "Upload a directory" }).click();
    await (await chooser).setFiles(join(parent, "My Site"));
    await page.getByLabel("Start command").waitFor();
    await until("a name", async () => (await page.getByLabel("Name", { exact: true }).inputValue()) === "my-site");
    expect(await page.locator(".file-list button").allInnerTexts()).toEqual(["index.html"]);
    expect(await page.getByLabel("Build target").count()).toBe(0);
  } finally {
    await rm(parent, { recursive: true });
    // The form keeps its files while its address stays the same.
    await page.reload();
  }
});

const fromTemplate = `# wherry-template: node-red
# user: admin
# password: $SERVICE_PASSWORD_ADMIN
name: node-red
services:
  web:
    image: busybox:1.36
    command: [sh, -c, "echo ok >/tmp/index.html; exec httpd -f -h /tmp"]
    environment: {PASSWORD: $SERVICE_PASSWORD_ADMIN, OPTIONAL: $OPTIONAL}
    stop_grace_period: 1s
`;

ui.test("a template's app shows its login, keeps its name, and opens for a user of its namespace", async () => {
  const { page, button, card } = ui;
  await ui.open("deploy/file");
  await page.getByLabel("Compose file").fill(fromTemplate);
  await page.getByLabel("OPTIONAL").waitFor();
  await ui.editRow("Add a domain", { Domain: "red.example.test", Port: "80", Certificate: "internal" });
  await button("Preview").click();
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");

  await ui.open("deploy/template/node-red");
  const name = page.getByLabel("Name", { exact: true });
  await until("a free name", async () => (await name.inputValue()) === "node-red-2");
  await name.fill("node-red");
  await page.getByLabel("Domain").fill("second.example.test");
  await button("Preview").click();
  await shows(page.getByRole("alert"), "The app node-red exists");
  await page.getByRole("link", { name: "Open node-red" }).click();
  await ui.confirm("Discard");
  await button("Show the login").click();
  expect(await card("Login").getByLabel("Password").inputValue()).toMatch(/^\w{16,}$/);
  await ui.checkLayout("login");

  await page.getByRole("link", { name: "Domains", exact: true }).click();
  await ui.editRow("Add a domain", { Domain: "other.example.test" });
  await button("Preview").click();
  await shows(card("Your changes"), "other.example.test");
  await button("Back").click();
  await page.getByText("Add a domain with your own certificate").click();
  await page.getByLabel("Certificate chain").waitFor();
  await ui.checkLayout("own certificate");

  await ui.kubectl(["create", "serviceaccount", "guest"]);
  const binding = ["rolebinding", "guest", "--clusterrole=view", "--serviceaccount=default:guest"];
  await ui.kubectl(["create", "-n", "node-red", ...binding]);
  const guest = await ui.signedIn(await ui.kubectl(["create", "token", "guest"]));
  await ui.open("project/node-red/node-red", guest);
  await shows(guest.getByRole("status"), "red.example.test");
  const tabs = { Variables: "PASSWORD", Domains: "red.example.test", Releases: "Release 1", Settings: "1 copy" };
  for (const [name, text] of Object.entries(tabs)) {
    await guest.getByRole("link", { name, exact: true }).click();
    await shows(guest.locator(".card"), text);
    expect(await guest.locator("main :is(button:not(.command *), input, textarea, .failure)").count()).toBe(0);
    expect(await guest.locator("main").textContent()).not.toContain("wherry deploy");
    await ui.checkLayout(`viewer ${name}`, guest);
  }
  expect(await guest.getByRole("link", { name: "Shell" }).count()).toBe(0);
});

ui.test("a .env that the Dockerfile would copy can be left out in the preview", async () => {
  const { page } = ui;
  await ui.open("deploy/file");
  await page.getByLabel("Compose file").fill("FROM busybox:1.36\nCOPY . /www\nEXPOSE 80\n");
  await page.getByLabel("Name", { exact: true }).fill("wiki");
  await page.getByLabel("Upload files").setInputFiles([upload(".env", "TOKEN=secret\n")]);
  await ui.button("Preview").click();
  await shows(page.locator(".hazard"), "may copy .env into the image");
  await page.locator(".hazard button").click();
  await shows(page.locator(".notice"), "the build leaves out .env");
  expect(await page.locator(".hazard").count()).toBe(0);
});

/** An app's tabs show what is in force, and an edit changes only what was edited, in Chromium. */
import { afterAll, expect } from "bun:test";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";
import { GitServer } from "./support/git_server.ts";
import { executable } from "./support/node_under_test.ts";

let git: GitServer;
afterAll(() => git?.destroy());

const ui = consoleUnderTest({
  name: "wherry-ce",
  images: ["busybox:1.36"],
  setUp: async ({ server }) => {
    git = await GitServer.start({ networkNamespace: server.name });
  },
});

const site = `services:
  web:
    image: busybox:1.36
    command: [sh, -c, "echo $$GREETING > /tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
    environment:
      GREETING: \${GREETING}
      SPARE: \${SPARE:-}
    expose: [8080]
    restart: always
    stop_grace_period: 1s
`;
const main = () => ui.page.locator("main");
const row = (text: string) => ui.page.locator(".setting-rows li, .value-row", { hasText: text });
const tab = (name: string) => ui.page.locator(".tabs").getByRole("link", { name }).click();

async function wherry(line: string): Promise<string> {
  const result = await ui.server.wherry(...line.split(" "));
  expect(result).toMatchObject({ code: 0 });
  return result.stdout;
}

ui.test("what a paused source has only saved is marked, and a deleted app comes back without its commit", async () => {
  const { page, button } = ui;
  await git.push("gate", { "compose.yaml": site }, "Open the gate");
  await wherry(`source add ${git.url("gate")} --host gate.example.com --tls internal -e GREETING=ahoy`);
  await ui.open("project/gate/gate/releases");
  await shows(ui.card("Releases"), "Deployed");
  await wherry("source pause gate");
  await tab("Domains");
  await shows(row("gate.example.com"), "Ready");
  expect(await main().textContent()).not.toMatch(/not deployed/i);
  await ui.editRow("Add a password", { "User name": "ada", Password: "open-sesame" });
  await button("Preview").click();
  await button("Deploy").click();
  await page.waitForURL(/releases$/);
  await wherry("source set gate -e GREETING=moin --memory web=64M --no-request-log");
  await tab("Domains");
  await shows(row("Password for all domains"), /Not deployed\s*Saved, but not in force/);
  await shows(main(), "saved, but not deployed, because the Git source is paused");
  await shows(page.locator(".field", { hasText: "Request log" }), "Not deployed");
  await ui.checkLayout("not deployed domains");
  await tab("Settings");
  await shows(row("64M"), /Not deployed\s*Still in force: 1 copy/);
  expect(await button("Redeploy").count()).toBe(0);
  await ui.checkLayout("not deployed settings");
  await tab("Variables");
  await shows(row("GREETING"), "Not deployed");
  await ui.checkLayout("not deployed variables");
  await page.getByLabel("Value of GREETING").fill("hello");
  await button("Preview").click();
  await shows(ui.card("Also deployed"), "Memory limit");
  await ui.checkLayout("also deployed");
  await button("Back").click();
  await button("Undo GREETING").click();

  await wherry("source resume gate");
  await page.getByText("Not deployed").first().waitFor({ state: "detached" });
  await tab("Domains");
  await row("Password for all domains").waitFor();
  expect(await main().textContent()).not.toMatch(/not deployed/i);

  const dialog = page.getByRole("dialog");
  await button("Edit Password for all domains").click();
  await button("Add another user").click();
  await dialog.getByLabel("User name").last().fill("ada");
  await dialog.getByLabel("Password", { exact: true }).last().fill("another-one");
  await ui.confirm("Done");
  await shows(dialog.getByRole("alert"), "ada is already in the list");
  await page.keyboard.press("Escape");
  await page.getByRole("dialog", { name: "Discard your changes?" }).getByRole("button", { name: "Cancel" }).click();
  await page.goBack();
  await page.getByRole("dialog", { name: "Discard your changes?" }).getByRole("button", { name: "Cancel" }).click();
  await dialog.getByLabel("User name").last().fill("bob");
  await ui.confirm("Done");
  await shows(row("Password for all domains"), "ada, bob");
  await button("Remove gate.example.com").click();
  await button("Add a domain").click();
  expect(await dialog.getByLabel("Certificate").inputValue()).toBe("internal");
  await ui.confirm("Cancel");

  await wherry("source pause gate");
  await git.push("gate", { "compose.yaml": "services: [" }, "Break the file");
  await ui.open("project/gate/gate/settings");
  await button("Delete").click();
  await ui.confirm("Delete app", "gate");
  await ui.card("Deleted apps").getByRole("link", { name: "gate" }).click();
  await page.getByRole("link", { name: "Bring back release" }).waitFor();
  await ui.checkLayout("deleted git app");
  await page.getByRole("link", { name: "Bring back release" }).click();
  await button("Roll back").click();
  await shows(page.getByRole("status"), "Rolled back.");
  expect(await ui.kubectl(["get", "-n", "gate", "deploy", "-o", "name"])).toBe("deployment.apps/web");
});

ui.test("an edit keeps another deploy's rows, and is not lost without a question", async () => {
  const { page, button, confirm } = ui;
  const directory = join(ui.server.directory, "till");
  await mkdir(directory);
  await writeFile(join(directory, "compose.yaml"), site);
  await wherry(`deploy ${directory} --host a.example.com --tls internal -e GREETING=ahoy -e SPARE=`);
  await ui.open("project/till/till/overview");
  await tab("Domains");
  await ui.editRow("Add a domain", { Domain: "b.example.com" });
  await wherry(`deploy ${directory} --host +c.example.com`);
  await row("c.example.com").waitFor();
  await tab("Variables");
  await shows(page.getByRole("dialog"), "Discard your changes?");
  await ui.checkLayout("discard");
  await confirm("Cancel");
  await page.waitForURL(/domains$/);
  await button("Preview").click();
  await shows(ui.card("Your changes"), "b.example.com");
  expect(await main().textContent()).not.toMatch(/Removed|differ from/);
  await page.goBack();
  await confirm("Cancel");
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");
  const hosts = await ui.kubectl(["get", "-n", "till", "ingress", "-o", "jsonpath={..host}"]);
  expect(hosts.split(" ").sort()).toEqual(["a.example.com", "b.example.com", "c.example.com"]);

  await ui.open("create/v1/configmaps");
  await page.locator(".cm-content").pressSequentially("# mine");
  await page.getByLabel("Kind").selectOption("v1 secrets");
  await confirm("Cancel");
  await shows(page.locator(".cm-content"), "# mine");
  expect(await page.getByLabel("Kind").inputValue()).toBe("v1 configmaps");
  await page.locator("nav").getByRole("link", { name: "Apps" }).click();
  await confirm("Discard");
  await page.getByRole("link", { name: "till", exact: true }).waitFor();
});

ui.test("the tabs name what was changed outside a deploy, and an app that loads is not down", async () => {
  const { page, button, confirm } = ui;
  await ui.kubectl(["set", "env", "-n", "till", "deploy/web", "GREETING=bye"]);
  await ui.kubectl(["scale", "-n", "till", "deploy/web", "--replicas=2"]);
  await ui.open("project/till/till/settings");
  await shows(page.locator(".notice"), "Changed outside a deploy: replicas of web.");
  await tab("Variables");
  await shows(page.locator(".notice"), "Changed outside a deploy: GREETING of web.");
  await ui.checkLayout("drift");
  await button("Paste .env").click();
  await page.locator(".paste textarea").fill("A=1");
  await button("Paste .env").click();
  await confirm("Cancel");
  expect(await page.locator(".paste textarea").inputValue()).toBe("A=1");
  await tab("Domains");
  await confirm("Discard");
  await button("Add a domain").click();
  await page.getByRole("dialog").getByLabel("Domain", { exact: true }).fill("typed.example.com");
  await page.goBack();
  await confirm("Discard");
  await button("Paste .env").waitFor();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await tab("Domains");
  await page.locator("summary", { hasText: "own certificate" }).click();
  await page.getByPlaceholder("app.example.com").fill("own.example.com");
  await tab("Overview");
  await confirm("Discard");

  const marks = JSON.stringify({ namespace: "till", passwordChange: { app: "till", service: "db" } });
  const mark = (value: string | null) =>
    ui.kubectl([
      "patch",
      "-n",
      "till",
      "cm/wherry-project.till",
      "-p",
      JSON.stringify({ data: { "marks.json": value } }),
    ]);
  await mark(marks);
  await shows(page.locator(".app-page .finding"), "password of till/db has not finished");
  await ui.checkLayout("unfinished password change");
  await mark(null);

  const pods = Promise.withResolvers<void>();
  await page.route("**/v1/pods?*", (route) => pods.promise.then(() => route.continue()));
  const checked = page.waitForResponse(/domain-checks/);
  await page.reload();
  await checked;
  await Bun.sleep(1000);
  expect(await main().textContent()).toBe("Loading...");
  pods.resolve();
  await shows(page.locator(".site"), "till is running");
  await page.unrouteAll();

  await ui.kubectl(["scale", "-n", "till", "deploy/web", "--replicas=1"]);
  await wherry("stop till");
  await tab("Variables");
  await page.getByLabel("Value of GREETING").fill("hello");
  await button("Preview").click();
  await shows(page.locator(".notice"), "starts the stopped services");
  await button("Deploy").click();
  await shows(page.getByRole("status"), "Deployed.");
});

ui.test("a fork shows its own domain and password, and a restored copy says what it is", async () => {
  const { page } = ui;
  await wherry("fork till till-test --no-data --host test.example.com");
  await ui.open("project/till-test/till/domains");
  await shows(row("test.example.com"), "Needs a password");
  await page.getByText("Show the fork's password").click();
  const password = await ui.kubectl([
    "get",
    "-n",
    "till-test",
    "secret/wherry-fork-password",
    "-o",
    "jsonpath={.data.password}",
  ]);
  await shows(main(), atob(password));
  expect(await main().textContent()).not.toMatch(/a\.example\.com|Everyone/);
  await ui.checkLayout("fork domains");

  await ui.kubectl(["annotate", "namespace", "till", "wherry.io/copy-of=original"]);
  await ui.open("project/till/till/settings");
  await shows(page.getByRole("status"), "This is a restored copy of original");
  await shows(page.getByRole("heading"), "Copy of original");
  await ui.checkLayout("copy");
  await ui.button("Delete").click();
  await shows(page.getByRole("dialog"), "Type till/till to confirm");
  await ui.confirm("Cancel");
  // A restore leaves out the releases.
  await ui.kubectl(["patch", "-n", "till", "cm/wherry-project.till", "-p", '{"data":{"releases.json":null}}']);
  await ui.open("project/till/till/variables");
  await page.reload();
  const greeting = page.getByLabel("Value of GREETING").and(page.locator("[readonly]"));
  await until("the copy's value", async () => (await greeting.inputValue()) === "hello");
  await ui.checkLayout("copy variables");
});

ui.test("a server that is refused as too old is not called unreachable", async () => {
  const { page } = ui;
  const old = { id: "2", name: "n2", role: "voter", isLeader: false, connected: false, refusedVersion: "0.5.0" };
  await page.route("**/wherry/v1/members*", (route) =>
    route.fulfill({ json: { members: [old], tolerates: 0, hasQuorum: true } }),
  );
  await ui.open("servers");
  await shows(page.locator(".notice"), "n2 is refused because its Wherry 0.5.0 is too old");
  await ui.checkLayout("refused server");
  await ui.open("home");
  await shows(page.locator(".finding"), "refused because its Wherry 0.5.0 is too old");
  await page.unrouteAll();
});

ui.test(
  "a webhook that fails its test does not replace the saved one, and the overview reports a failed test",
  async () => {
    const { page, button } = ui;
    // The app of an earlier test refuses every POST.
    const address = await ui.kubectl(["get", "-n", "till", "pods", "-o", "jsonpath={.items[0].status.podIP}"]);
    const save = async (path: string) => {
      await page.getByLabel("Webhook").fill(`http://${address}:8080/${path}`);
      await button("Save and send a test").click();
    };
    await ui.open("alerts");
    await save("first");
    await shows(main(), "Saved, but not sent");
    await save("second");
    await shows(page.getByRole("alert"), "Nothing was changed, because the test message was not delivered");
    const saved = await ui.kubectl(["get", "-n", "kube-system", "secret/wherry-alerts", "-o", "jsonpath={.data.*}"]);
    expect(atob(saved)).toContain("/first");
    await ui.checkLayout("alerts");
    await page.getByLabel("Webhook").fill("");
    await button("Send a test").click();
    await shows(main(), "Saved, but not sent: webhook at");
    await ui.open("home");
    await shows(page.locator(".facts"), /Alerts\s*Failing/);
  },
);

ui.test("an edit of .env replaces a variable that was changed in the form, after a question", async () => {
  const { page, button } = ui;
  const deploy = async () => {
    await button("Deploy").click();
    await shows(page.getByRole("status"), "Deployed.");
  };
  await ui.open("deploy/file");
  await page.getByLabel("Compose file").fill(`name: note\n${site}`);
  const dotEnv = { name: ".env", mimeType: "text/plain", buffer: Buffer.from("GREETING=first\n") };
  await page.getByLabel("Upload files").setInputFiles([dotEnv]);
  await page.getByLabel("GREETING").fill("typed");
  await shows(main(), "Overrides the value in .env");
  await button("Preview").click();
  await deploy();
  await ui.open("project/note/note/settings/files");
  await page.locator(".file-list").getByRole("button", { name: ".env" }).click();
  await page.getByLabel("Contents of .env").fill("GREETING=second\n");
  await button("Preview").click();
  await shows(page.locator(".hazard"), "would be replaced by its value in .env");
  await page.locator(".hazard input").check();
  await deploy();
  const greeting = () => ui.kubectl(["exec", "-n", "note", "deploy/web", "--", "cat", "/tmp/index.html"]);
  await until("the new value", async () => (await greeting()) === "second");
});

ui.test("errors and notes name no flag or regular expression, and a first image can be corrected", async () => {
  const { page, button } = ui;
  await ui.open("deploy/image");
  await page.getByLabel("Image", { exact: true }).fill("localhost/typo:1");
  await button("Preview").click();
  await shows(main(), "Add one under Domains");
  expect(await main().textContent()).not.toMatch(/ --[a-z]/);
  await ui.checkLayout("notes");
  const notices = await page.evaluateHandle(() => {
    const seen = new Set<string>();
    const record = () => seen.add(Array.from(document.querySelectorAll(".notice"), (one) => one.textContent).join());
    new MutationObserver(record).observe(document.body, { subtree: true, childList: true, characterData: true });
    return seen;
  });
  await button("Deploy").click();
  await page.getByRole("button", { name: "Back" }).click();
  const failures = (await notices.evaluate((seen) => [...seen])).filter((text) => text.includes("did not succeed"));
  expect(failures).not.toBeEmpty();
  expect(failures.join()).not.toContain("Deploying…");
  await page.getByLabel("Image", { exact: true }).fill("busybox:1.36");
  await page.getByLabel("Name", { exact: true }).fill("typo");
  await button("Preview").click();
  await button("Deploy").waitFor();

  await ui.open("create/v1/pods");
  const enter = async (manifest: string) => {
    await page.locator(".cm-content").press("Control+a");
    await page.keyboard.press("Backspace");
    await page.keyboard.insertText(`apiVersion: v1\nkind: Pod\n${manifest}`);
  };
  await enter("metadata: { name: My_Pod }\nspec: { containers: [{ name: a, image: a }] }");
  await shows(page.locator(".problems"), "use lower-case letters, digits and hyphens");
  await enter("spec: { containers: [{ name: a, resources: {\n  limits: { memory: 512MB } } }] }");
  await shows(page.locator(".problems"), "Line 4: Use a number with an optional unit");
  await enter("---\nkind: Pod");
  await shows(page.locator(".problems"), "Enter one object here");
});

ui.test("Objects leads from a workload to a pod's log, and offers a viewer no action", async () => {
  const { page, button } = ui;
  const deployment = "object/apps%2Fv1/deployments/note/web";
  await ui.open("browse/v1/namespaces");
  await page.getByLabel("Select till-test").check();
  await button("Delete").click();
  await button("Delete 1 object").click();
  await shows(page.getByRole("dialog"), "Type till-test to confirm");
  await ui.confirm("Cancel");
  await ui.open(deployment);
  await button("Scale").waitFor();
  await ui.checkLayout("workload object");
  await ui.card("Pods").getByRole("link", { name: "web", exact: true }).click();
  await shows(page.locator(".xterm-rows"), "/ #");
  await page.keyboard.type("echo ahoy > /proc/1/fd/1; exit\n");
  await button("Reconnect").waitFor();
  await ui.checkLayout("closed shell");
  await button("Reconnect").click();
  await button("Reconnect").waitFor({ state: "detached" });
  await shows(page.locator(".xterm-rows"), "/ #");

  const viewer = await ui.signedIn((await wherry("invite vera --app note --app gate --role view --ci")).trim());
  await ui.open("project/note/note", viewer);
  await viewer.locator(".site").waitFor();
  await ui.open("sources", viewer);
  await shows(viewer.locator(".sources"), "gate");
  const controls = viewer.locator("main").getByText(/^(Edit|Delete|Scale|Create|Shell|Preview)$/);
  await ui.open(deployment, viewer);
  await ui.card("Pods", viewer).getByRole("link", { name: "web-" }).click();
  await shows(ui.card("Logs", viewer), "ahoy");
  expect(await controls.count()).toBe(0);
  await ui.checkLayout("pod object", viewer);
  await ui.open("browse/v1/secrets", viewer);
  await shows(viewer.getByRole("alert"), "You do not have permission to view secrets in note");
  expect(await controls.count()).toBe(0);
  for (const route of ["deploy/image", "people"]) {
    await ui.open(route, viewer);
    await shows(viewer.getByRole("status"), "Your role does not include this page");
  }
  await ui.open("project/till/till", viewer);
  await shows(viewer.getByRole("alert"), "permission");
  await ui.open("apps", viewer);
  await viewer.getByRole("alert").waitFor({ state: "detached" });
});

ui.test("an app's page reports an automatic rollback and an interrupted migration, also to a viewer", async () => {
  const { page, button } = ui;
  const directory = join(ui.server.directory, "shed");
  const migrated = `${site}    volumes: [data:/data]
    depends_on: { release: { condition: service_completed_successfully } }
  release:
    image: busybox:1.36
    command: [sh, -c, "exit $$CODE"]
    environment: { CODE: "\${CODE}" }
    labels: { wherry.io/release-command: "true" }
    volumes: [data:/data]
volumes: { data: {} }
`;
  await mkdir(directory);
  await writeFile(join(directory, "compose.yaml"), migrated);
  await wherry(`deploy ${directory} -e GREETING=ahoy -e CODE=0`);
  await ui.server.wherry("deploy", directory, "-e", "CODE=1");
  await ui.open("project/shed/shed");
  await shows(page.locator(".finding"), /release \d+ of shed has failed/);
  await shows(ui.card("Latest release"), "(automatic rollback to");
  expect(await ui.card("Latest release").textContent()).not.toContain("Changed");
  await ui.checkLayout("rolled back");

  await writeFile(join(directory, "compose.yaml"), migrated.replace("exit $$CODE", "sleep 10"));
  const pidFile = join(ui.server.directory, "deploy.pid");
  const script = `echo $$ > ${pidFile}; exec ${executable} deploy ${directory} -e GREETING=moin -e CODE=0`;
  const deploy = ui.server.client("sh", ["-c", script]);
  await shows(main(), "stopped for a deploy's one-shot step");
  await until("the migration", async () => /release\S* .*Running/.test(await wherry("get pods -n shed")));
  expect(await button("Start").count()).toBe(0);
  process.kill(Number(await readFile(pidFile, "utf8")), "SIGTERM");
  await deploy;
  const viewer = await ui.signedIn((await wherry("invite vic --app shed --role view --ci")).trim());
  await ui.open("project/shed/shed", viewer);
  for (const one of [page, viewer]) {
    await shows(one.locator(".finding"), /was interrupted after its release command.*To finish the deploy/);
    await shows(ui.card("Latest release", one), "Failed");
  }
  await shows(viewer.locator(".site"), "shed is running");
  await ui.checkLayout("interrupted", viewer);
  await viewer.locator(".finding").getByRole("link").click();
  await viewer.waitForURL(/logs$/);
});

ui.test("a token that is bound to the role view gets Deploy only with a right to deploy somewhere", async () => {
  const bind = (kind: string, role: string, ...flags: string[]) =>
    ui.kubectl(["create", kind, "auditor", `--clusterrole=${role}`, "--serviceaccount=default:auditor", ...flags]);
  await ui.kubectl(["create", "serviceaccount", "auditor"]);
  await bind("clusterrolebinding", "view");
  const page = await ui.signedIn(await ui.kubectl(["create", "token", "auditor"]));
  await ui.open("deploy/image", page);
  await shows(page.getByRole("status"), "Your role does not include this page");
  expect(await page.locator(".deploy-button").count()).toBe(0);
  await ui.checkLayout("view token", page);
  await bind("rolebinding", "edit", "-n", "note");
  await page.reload();
  await page.getByLabel("Image", { exact: true }).fill("busybox:1.36");
  await ui.button("Preview", page).click();
  await shows(page.getByRole("alert"), "you do not have the right to");
  expect(await page.locator(".deploy-button").count()).toBe(1);
});

ui.test("a relayed domain and port are marked, and the DNS advice names the relay", async () => {
  const compose = site.replace("expose: [8080]", 'ports: ["1883:8080"]');
  await git.push("pier", { "compose.yaml": compose }, "Open the pier");
  await wherry(
    `source add ${git.url("pier")} --host pier.example.com --host +lan.example.com --tls internal -e GREETING=ahoy`,
  );
  // No relay runs. The loopback address keeps the server's attempts to dial it on this node.
  const ip = "127.0.0.9";
  const relay = {
    address: ip,
    ips: [ip],
    publicKey: `${"A".repeat(59)}=`,
    protocols: [1],
    version: "0.7.0",
    claim: "a",
  };
  const owner = { namespace: "pier", app: "pier" };
  const published = {
    domains: [{ domain: "pier.example.com", owner }],
    ports: [{ port: 1883, owner }],
    isApiPublished: false,
  };
  const data = `--from-literal=relay.json=${JSON.stringify(relay)} --from-literal=published.json=${JSON.stringify(published)}`;
  await wherry(`create configmap wherry-relay -n kube-system ${data}`);
  await ui.open("project/pier/pier/domains");
  await shows(row("pier.example.com"), "Public through the relay");
  expect(await row("lan.example.com").textContent()).not.toContain("relay");
  await shows(main(), `Point each public domain to the relay at your DNS provider: to ${ip} with an A record.`);
  await shows(main(), "Point each other domain to");
  await ui.checkLayout("relayed domains");
  await tab("Overview");
  await shows(main(), `Public through the relay at ${ip}:1883`);
  await ui.checkLayout("relayed overview");
  const publishConsole = () => ui.server.wherry("console", "--host", "admin.example.com", "--tls", "internal");
  expect((await publishConsole()).stderr).not.toContain("relay");
  await wherry("relay publish console --allow relay:admin.example.com");
  expect((await publishConsole()).stderr).toContain(`must resolve to the relay, ${ip}.`);
  await wherry("delete configmap wherry-relay -n kube-system");
});

/** Git sources in the console, with a real Git server and real pods. */
import { afterAll, expect } from "bun:test";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";
import { GitServer } from "./support/git_server.ts";

let git: GitServer;
afterAll(() => git?.destroy());

const ui = consoleUnderTest({
  name: "wherry-git",
  images: ["busybox:1.36"],
  setUp: async ({ server }) => {
    git = await GitServer.start({ networkNamespace: server.name });
  },
});

const composeFile = (version: string) => `services:
  web:
    image: busybox:1.36
    command: [sh, -c, "echo ${version} $$GREETING; exec sleep 3600"]
    environment:
      GREETING: \${GREETING}
    restart: always
    stop_grace_period: 1s
`;
const releaseCommand = `  migrate:
    image: busybox:1.36
    command: [echo, "added <i>prices</i>"]
    restart: "no"
    labels: { wherry.io/release-command: "true" }
`;

ui.test("a repository is added in the form, a push deploys, and drift and errors are shown", async () => {
  const { page, button, card, kubectl } = ui;
  const logs = (text: string) =>
    until(text, async () => (await kubectl(["logs", "-n", "shop", "deploy/web"])).includes(text));
  await git.push("shop", { "compose.yaml": composeFile("first") }, "Open the shop");
  await ui.open("sources");
  await page.getByRole("link", { name: "Add a repository" }).click();
  await page.getByLabel("Repository URL").fill(git.url("missing"));
  await page.getByText("More options").click();
  await page.getByLabel("Check every").fill("1");
  await button("Continue").click();
  await shows(page.getByRole("alert"), "does not serve a readable Git repository");
  await ui.checkLayout("add source");
  await page.getByLabel("Repository URL").fill(git.url("shop"));
  await button("Continue").click();
  await page.getByLabel("GREETING").fill("ahoy");
  await button("Deploy").click();
  await shows(card("Deployed commit"), "Open the shop");
  await logs("first ahoy");

  await git.push("shop", { "compose.yaml": composeFile("second") }, "Show <b>prices</b>");
  await shows(card("Deployed commit"), "Show <b>prices</b>");
  await logs("second ahoy");

  await kubectl(["delete", "-n", "shop", "service/web"]);
  await shows(card("Drift"), "service/web missing");
  await git.push("shop", { "compose.yaml": "services: [" }, "Break the file");
  await shows(page.getByRole("alert"), "Break the file");
  await ui.checkLayout("source");
  await page.getByRole("link", { name: "Git sources" }).first().click();
  await shows(page.getByRole("row"), "Failed");
  await ui.checkLayout("sources");

  await git.push("shop", { "compose.yaml": `${composeFile("third")}    volumes: [./data:/data]\n` }, "Fix the file");
  await page.getByRole("link", { name: "shop", exact: true }).click();
  await shows(card("Drift"), "The app matches");
  await page.getByText("Change the branch").click();
  await page.getByLabel("Variables").fill("GREETING=hello");
  // Saving the variable must not undo a change that was made while the form was open.
  expect(await ui.server.wherry("source", "set", "shop", "--ref", "main")).toMatchObject({ code: 0 });
  const saving = page.waitForRequest((request) => request.method() === "PATCH");
  await button("Save and apply").click();
  expect((await saving).postDataJSON()).toEqual({ variables: { GREETING: "hello" }, takeOver: false });
  await logs("third hello");
  await shows(card("Deployed commit"), "Branch or tagmain");

  await git.push("shop", { "compose.yaml": composeFile("fourth") }, "Lose a volume");
  await button("Review and approve").click();
  await page.getByRole("dialog").getByRole("checkbox").first().waitFor();
  await ui.checkLayout("approval");
  for (const checkbox of await page.getByRole("dialog").getByRole("checkbox").all()) await checkbox.check();
  await ui.confirm("Deploy");
  await shows(card("Releases"), /Lose a volume.*Open the shop/s);
  await ui.open("sources/shop/variables");
  await page.waitForURL(/#\/project\/shop\/shop\/variables$/);
  await page.getByLabel("Value of GREETING").fill("moin");
  await ui.checkLayout("source variables");
  await button("Preview").click();
  await shows(card("Your changes"), /Changed\s*Variable: GREETING/);
  await shows(page.locator(".services li"), /^web\s*(restarts|starts)/);
  await ui.checkLayout("source preview");
  await button("Deploy").click();
  await shows(card("Releases").locator("li").first(), "Changed GREETING");
  await logs("fourth moin");
  await page.getByRole("link", { name: "Settings", exact: true }).click();
  await shows(card("Source"), "Lose a volume");
  await ui.checkLayout("source settings");
  await page.getByRole("link", { name: "Edit source" }).click();
  await page.getByLabel("Repository URL").waitFor();
  await ui.checkLayout("source edit");
  await button("Set up a webhook").click();
  const secret = card("Push webhook").locator("code").last();
  const firstSecret = await secret.textContent();
  await button("Replace the secret").click();
  await ui.confirm("Replace the secret");
  await until("a new secret", async () => (await secret.textContent()) !== firstSecret);
  await page.getByText("Report the outcome").click();
  await ui.checkLayout("webhook");
  await button("Turn off").click();
  await ui.confirm("Turn off");
  await button("Set up a webhook").waitFor();

  // The source builds nothing, and its log starts while the page is open.
  expect(await card("Deploy log").count()).toBe(0);
  await git.push("shop", { "compose.yaml": composeFile("fourth") + releaseCommand }, "Migrate");
  await shows(card("Deploy log").getByRole("log"), "migrate | added <i>prices</i>");
  await ui.checkLayout("source log");

  await ui.open("project/shop/shop/settings");
  await button("Delete").click();
  await shows(page.getByRole("dialog"), "The Git source shop is paused");
  await ui.confirm("Delete app", "shop");
  await card("Deleted apps").getByRole("link", { name: "shop" }).click();
  await button("Bring it back").click();
  await until("the app", async () => (await kubectl(["get", "-n", "shop", "deploy", "-o", "name"])) !== "");
  await button("Remove").click();
  await ui.confirm("Remove");
  await shows(page.getByRole("heading"), "No Git sources yet");
  expect(await kubectl(["get", "-n", "shop", "deploy", "-o", "name"])).toBe("deployment.apps/web");
});

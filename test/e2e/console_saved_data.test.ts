/** Tests that the console downloads and restores saved data, in Chromium on one node. */
import { expect } from "bun:test";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { must } from "./support/command.ts";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";

const ui = consoleUnderTest({ name: "wherry-csd", images: ["busybox:1.36"] });

async function wherry(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await ui.server.wherry(...args);
  expect(code, stderr).toBe(0);
  return stdout;
}

async function deploy(volumes: readonly string[]): Promise<void> {
  const web = { image: "busybox:1.36", command: ["httpd", "-f"], init: true, restart: "always", volumes };
  const directory = join(ui.server.directory, "shop");
  await mkdir(directory, { recursive: true });
  await writeFile(
    join(directory, "compose.yaml"),
    JSON.stringify({ name: "shop", services: { web }, volumes: { data: {} } }),
  );
  await wherry("deploy", directory);
}

ui.test("saved data is downloaded, and restored once a volume has its path", async () => {
  await deploy([]);
  await until("the note to count as data", async () => {
    await wherry("exec", "shop", "--", "sh", "-c", "mkdir -p /data; echo milk >/data/note");
    return (await wherry("status", "shop")).includes("/data");
  });
  await wherry("restart", "shop", "--fresh");
  await until("the save", async () => (await wherry("status", "shop")).includes("until"));
  await ui.open("project/shop/shop");
  await ui.button("Show saved data").click();
  const [download] = await Promise.all([ui.page.waitForEvent("download"), ui.button("Download").click()]);
  const archive = join(ui.server.directory, "saved.tar");
  await download.saveAs(archive);
  expect(await must("tar", ["-xOf", archive, "data/note"])).toContain("milk");

  await ui.button("Restore").click();
  await shows(ui.page.getByRole("alert"), "No volume has the paths");
  await deploy(["data:/data"]);
  await ui.button("Restore").click();
  await ui.page.getByRole("dialog").getByRole("button", { name: "Restore" }).click();
  await shows(ui.page.locator("main"), "The files are restored.");
  expect(await wherry("exec", "shop", "--", "cat", "/data/note")).toBe("milk\n");
});

/**
 * Tests the console's volumes, backups, trash, join tokens and upgrades, in Chromium on one node.
 * `CONSOLE_DATA_TEST=full` adds the slower cases: a killed server, a bucket, a joining agent, and an upgrade with its
 * rollback.
 */
import { describe, expect } from "bun:test";
import { cp, mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { generateIdentity } from "age-encryption";
import Docker from "dockerode";
import { capture, must } from "./support/command.ts";
import { consoleUnderTest, shows, until } from "./support/console_browser.ts";
import { loadPostgresImage } from "./support/database_images.ts";
import { executable, root } from "./support/node_under_test.ts";

const isFull = process.env.CONSOLE_DATA_TEST === "full";
const compose = `name: shop
services:
  db:
    image: postgres:test
    user: "999:999"
    stop_signal: SIGINT
    stop_grace_period: 2s
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: secret, PGDATA: /data/pg }
    volumes: ["orders:/data"]
volumes:
  orders:
`;

const inHost = (...parts: string[]) => join(ui.server.directory, ...parts);
const keyFile = () => inHost("key.txt");
/** While this file exists, it shadows the real restic on the PATH. */
const oldRestic = () => inHost("bin", "restic");

const ui = consoleUnderTest({
  name: "wherry-cd",
  async prepare({ server }) {
    await loadPostgresImage(new Docker());
    await server.importImage("postgres:test");
    await mkdir(inHost("bin"));
    process.env.PATH = `${inHost("bin")}:${process.env.PATH}`;
    return [];
  },
  async setUp({ server, kubectl }) {
    await writeFile(inHost("compose.yaml"), compose);
    await kubectl(["create", "namespace", "shop"]);
    expect(await server.wherry("apply", "-n", "shop", "-f", inHost("compose.yaml"))).toMatchObject({ code: 0 });
  },
});
const { button, card, confirm, kubectl, open } = ui;

const main = (page = ui.page) => page.locator("main");
const alert = (page = ui.page) => page.getByRole("alert");
const link = (name: string) => ui.page.getByRole("link", { name, exact: true });
const succeeds = async (title: string) => {
  await shows(card(title).getByRole("status"), /Succeeded|Failed|Incomplete|Interrupted|Stopped/);
  expect(await card(title).textContent()).toContain("Succeeded");
};

async function sql(statement: string, namespace = "shop"): Promise<string> {
  const psql = ["psql", "-h", "/tmp", "-U", "shop", "-d", "postgres", "-Atc", statement];
  let output = "";
  await until(`PostgreSQL in ${namespace}`, async () => {
    const result = await ui.server.wherry(
      "exec",
      "-n",
      namespace,
      "deployment/db",
      "--",
      "env",
      "PGPASSWORD=secret",
      ...psql,
    );
    output = result.stdout.trim();
    return result.code === 0;
  });
  return output;
}
const orders = (namespace?: string) => sql("select string_agg(item, ',' order by item) from orders", namespace);

async function deleteShop(): Promise<void> {
  await kubectl(["delete", "namespace", "shop"]);
}

async function openBackup(type = "Manual"): Promise<void> {
  await open("data/backups");
  await ui.page.getByRole("row", { name: type }).getByRole("link").click();
}

async function unlockBackup(type?: string): Promise<void> {
  await openBackup(type);
  await ui.page.getByLabel("Key file").setInputFiles(keyFile());
  await main().getByLabel("App").selectOption("shop");
}

ui.test("a schedule is saved only with a stored key, a destination and restic (needs restic)", async () => {
  const { page } = ui;
  await sql("create table if not exists orders as select unnest(array['anchor', 'rope']) as item");
  await open("data");
  await shows(main(), "1 volume has no backup");
  await shows(page.getByRole("row", { name: "orders" }).getByRole("link"), "shop");
  await link("Open backups").click();
  await link("Set up backups").click();
  await page.getByLabel("Path").fill(inHost("backups"));
  await button("Generate a key").click();
  const [download] = await Promise.all([page.waitForEvent("download"), button("Download the key").click()]);
  await download.saveAs(keyFile());
  expect(await button("Save schedule").isDisabled()).toBe(true);
  await page.getByLabel("I have stored the key").check();
  await button("Save schedule").click();
  await shows(alert(), "does not exist");
  await page.getByLabel("Create the directory").check();
  await page.getByLabel("Path").fill(inHost("compose.yaml", "backups"));
  await button("Save schedule").click();
  await shows(alert(), "not a directory");
  expect(await alert().textContent()).not.toContain("ENOTDIR");
  await page.getByLabel("Path").fill(inHost("backups"));
  await writeFile(oldRestic(), "#!/bin/sh\necho restic 0.9.0\n", { mode: 0o755 });
  await button("Save schedule").click();
  await shows(alert(), "restic 0.9.0 is too old");
  await ui.checkLayout("schedule");
  expect(await kubectl(["get", "secret", "-n", "kube-system", "wherry-backup", "--ignore-not-found"])).toBe("");
  expect(await readdir(inHost())).not.toContain("backups");
  await rm(oldRestic());
  await button("Save schedule").click();
  await button("Back up now").click();
  await shows(card("Backup to"), "Running");
  await page.reload();
  await succeeds("Backup to");
  await ui.checkLayout("backups");
  await open("app/shop/deployment/db/volumes");
  await shows(page.getByRole("row", { name: "orders" }), /\d+[sm] ago/);
  await ui.picture("volumes tab");
});

ui.test(
  "the overview and an app's Data tab report a destination that has lost its backups (needs restic)",
  async () => {
    const isStatusOk = async () => !(await ui.server.wherry("status")).stdout.includes("destination has a problem");
    await until("the first scheduled backup has ended", async () => {
      const { last, running } = JSON.parse(await kubectl(["get", "--raw", "/wherry/v1/data/backups"]));
      return last !== undefined && running === undefined;
    });
    await rename(inHost("backups"), inHost("moved"));
    await open("home");
    await shows(ui.page.locator(".finding"), "destination has a problem");
    await open("project/shop/shop/data");
    await shows(ui.page.getByRole("row", { name: "orders" }), "but not found");
    await ui.checkLayout("lost backups");
    await rename(inHost("moved"), inHost("backups"));
    await until("the status is right again", isStatusOk);
  },
);

ui.test("a deleted Compose project is restored with its rows, and only with the right key (needs restic)", async () => {
  const { page } = ui;
  await deleteShop();
  await openBackup();
  await page.getByLabel("Or paste").fill(await generateIdentity());
  await button("Unlock").click();
  await shows(alert(), "This key does not decrypt the backup");
  await ui.checkLayout("key");
  await page.getByLabel("Key file").setInputFiles(keyFile());
  await main().getByLabel("App").selectOption("shop");
  await button("Files").click();
  await button("pg").click();
  await shows(card("Files in"), "PG_VERSION");
  await ui.checkLayout("browse");
  await button("Restore shop").click();
  await button("Preview").click();
  await shows(main(), /orders is created with the backup's data/);
  await ui.checkLayout("preview");
  await button("Restore now").click();
  await confirm("Restore");
  await succeeds("Restore of shop");
  expect(await orders()).toBe("anchor,rope");
  const [secret = ""] = /AGE-SECRET-KEY-\w+/.exec(await readFile(keyFile(), "utf8")) ?? expect.unreachable();
  expect((await capture("grep", ["-rlF", secret, inHost("data")])).stdout).toBe("");
  expect(ui.server.nodeLog()).not.toContain(secret);
});

ui.test("a user of one namespace sees only its volumes and trash, and no backups (needs restic)", async () => {
  await kubectl(["create", "serviceaccount", "clerk"]);
  await kubectl(["create", "rolebinding", "clerk", "--clusterrole=admin", "--serviceaccount=default:clerk"]);
  const page = await ui.signedIn(await kubectl(["create", "token", "clerk"]));
  await open("data/volumes", page);
  await shows(main(page), "No volumes");
  await open("data/trash", page);
  await shows(main(page), "The trash is empty");
  await open("data/backups", page);
  await shows(alert(page), "Only cluster administrators can use backups");
  await kubectl([
    "create",
    "rolebinding",
    "clerk",
    "-n",
    "shop",
    "--clusterrole=admin",
    "--serviceaccount=default:clerk",
  ]);
  await open("data/volumes", page);
  await shows(page.getByRole("row"), "orders");
  // The trash holds the volume of the earlier namespace of this name, which only administrators see.
  await open("data/trash", page);
  await shows(main(page), "The trash is empty");
  const [{ id }] = JSON.parse(await kubectl(["get", "--raw", "/wherry/v1/data/trash"])).items;
  const purge = ["create", "--raw", "/wherry/v1/data/trash/purge", "-f", "-"];
  await expect(kubectl([...purge, "--as=system:serviceaccount:default:clerk"], { id })).rejects.toThrow(
    "Only cluster administrators can change the trash",
  );
});

ui.test("the trash is purged after a typed confirmation, and a namespace is undeleted (needs restic)", async () => {
  await open("data/trash");
  await button("Undelete").click();
  expect(await ui.page.getByRole("dialog").textContent()).not.toContain("--");
  await ui.page.getByLabel("Allow other users").check();
  await ui.checkLayout("undelete options");
  await confirm("Undelete");
  await shows(main().locator(".failure"), 'select "Replace existing volumes"');
  await ui.checkLayout("refused undelete");
  await button("Purge").click();
  await confirm("Purge", "shop");
  await shows(main(), "The trash is empty");
  await sql("insert into orders values ('sail')");
  await deleteShop();
  await ui.page.reload();
  await button("Undelete").waitFor();
  await ui.checkLayout("trash");
  await button("Undelete").click();
  await ui.picture("undelete");
  await confirm("Undelete");
  // The card of the refused attempt has the same title.
  await shows(card("Undelete of shop").getByRole("status"), "Succeeded");
  expect(await orders()).toBe("anchor,rope,sail");
  await open("data/volumes");
  await shows(ui.page.getByRole("row"), "orders");
  await ui.checkLayout("volumes");
});

ui.test("a dump of the chosen database is downloaded, and imported after a typed confirmation", async () => {
  const { page } = ui;
  await sql("create table visits as select 'saved' as note");
  await open("project/shop/shop/data");
  await button("Download a dump").click();
  await shows(alert(), "db has no database shop");
  await page.getByLabel("Database to dump or replace").selectOption("postgres");
  const [download] = await Promise.all([page.waitForEvent("download"), button("Download a dump").click()]);
  await download.saveAs(inHost("shop.sql"));
  await sql("update visits set note = 'changed'");
  await page.getByLabel("Import a dump").setInputFiles(inHost("shop.sql"));
  await confirm("Import", "shop");
  await shows(card("Database db").getByRole("status"), /kept as the database postgres_before_.*serves again/s);
  expect(await sql("select note from visits")).toBe("saved");
  await ui.checkLayout("database");
});

ui.test("the Shell tab opens the database's client", async () => {
  const { page } = ui;
  await sql("create database shop");
  await open("project/shop/shop/shell");
  await link("Open the database's client").click();
  await shows(page.locator(".xterm-rows"), "shop=#");
  await page.keyboard.type("select 6 * 7 || ' knots';\n");
  await shows(page.locator(".xterm-rows"), "42 knots");
  await ui.checkLayout("database client");
});

ui.test("a new app is offered no earlier backup, and a schedule resumes with its key (needs restic)", async () => {
  const { page } = ui;
  await open("project/shop/shop/data");
  await card("Backups").getByRole("link", { name: "Restore" }).first().waitFor();
  await kubectl(["create", "namespace", "late"]);
  await writeFile(inHost("late.yaml"), compose.replace("name: shop", "name: late"));
  expect(await ui.server.wherry("apply", "-n", "late", "-f", inHost("late.yaml"))).toMatchObject({ code: 0 });
  await open("project/late/late/data");
  await shows(card("Backups"), "No backups yet");

  await open("data/backups/schedule");
  await button("Turn off").click();
  await confirm("Turn off");
  await link("Set up backups").click();
  expect(await button("Save schedule").isDisabled()).toBe(true);
  await page.getByLabel("Path").fill(inHost("backups"));
  const [recipient = ""] = /age1\w+/.exec(await readFile(keyFile(), "utf8")) ?? expect.unreachable();
  await shows(card("Encryption key"), recipient);
  await ui.checkLayout("resumed schedule");
  await button("Save schedule").click();
  await button("Back up now").waitFor();
  const { schedule } = JSON.parse(await kubectl(["get", "--raw", "/wherry/v1/data/backups"]));
  expect(schedule.recipients).toEqual([recipient]);
});

ui.test("a join token is created and revoked, and a damaged archive is not uploaded", async () => {
  const { page } = ui;
  await open("servers");
  await shows(main(), "Ready");
  await ui.checkLayout("servers");
  await link("Add a node").click();
  await button("Create join command").click();
  await shows(card("Run this"), /wherry join --agent --server https:\/\/192\.0\.2\.11:6443 --token w1\./);
  await shows(card("Join tokens"), "Created in the console");
  await ui.checkLayout("add node");
  await button("Revoke").click();
  await confirm("Revoke");
  await shows(card("Join tokens"), "There are no join tokens");
  await open("servers/upgrade");
  await page.getByLabel("Release archive", { exact: true }).setInputFiles(inHost("compose.yaml"));
  await page.getByLabel("Or paste").fill("0".repeat(64));
  await button("Verify and upgrade").click();
  await shows(alert(), "compose.yaml is damaged");
  await page.getByLabel("Or paste").fill(await must("sha256sum", [inHost("compose.yaml")]));
  await button("Verify and upgrade").click();
  await confirm("Upgrade");
  await shows(alert(), /archive/);
  expect((await ui.server.wherry("upgrade", "--status")).stdout).toContain("No upgrade has run");
});

describe.skipIf(!isFull)("the slower cases (needs CONSOLE_DATA_TEST=full)", () => {
  ui.test(
    "a volume is restored in place after an interruption, and a path or a namespace is restored as a copy (needs restic)",
    async () => {
      const restoreInPlace = async () => {
        await unlockBackup();
        await card("Volumes").getByRole("button", { name: "Restore" }).click();
        await ui.page.getByLabel("In place").check();
        await button("Preview").click();
        await shows(main(), /goes to the trash of node wherry-cd1 for/);
        await button("Restore now").click();
        await ui.picture("confirm restore");
        await confirm("Restore", "orders");
      };
      await sql("insert into orders values ('mistake')");
      await restoreInPlace();
      await shows(card("Restore of volume"), "Running");
      await ui.picture("running");
      await ui.server.stopNode("SIGKILL");
      await ui.server.startNode();
      await shows(card("Restore of volume"), "Interrupted");
      await restoreInPlace();
      await shows(card("Restore of volume"), "Running");
      await succeeds("Restore of volume");
      expect(await orders()).toBe("anchor,rope");
      await unlockBackup();
      await button("Files").click();
      await button("pg").click();
      await button("Restore PG_VERSION").click();
      expect(await ui.page.getByLabel("In place").isChecked()).toBe(true);
      await ui.page.getByLabel("Beside it").check();
      await button("Preview").click();
      await button("Restore now").click();
      await confirm("Restore");
      await succeeds("Restore of pg/PG_VERSION");
      expect(await kubectl(["get", "pvc", "-n", "shop", "-o", "name"])).toContain("orders-restored");
      await unlockBackup();
      await button("Restore shop").click();
      await ui.page.getByLabel("Beside it").check();
      await button("Preview").click();
      await button("Restore now").click();
      await confirm("Restore");
      await succeeds("Restore of shop as shop-restored");
      expect(await orders("shop-restored")).toBe("anchor,rope");
    },
  );

  ui.test("the schedule is changed to a bucket only if the bucket responds (needs restic)", async () => {
    const { page } = ui;
    const { S3Server } = await import("./support/s3_server.ts");
    const store = await S3Server.start({ namespace: ui.server.name, address: "192.0.2.11" });
    try {
      await store.createBucket("harbour");
      await open("data/backups/schedule");
      await page.getByLabel("Type").selectOption("bucket");
      await page.getByLabel("Bucket and prefix").fill("s3://harbour/wherry");
      await page.getByLabel("Access key ID").fill(store.access.accessKeyId);
      const save = async (endpoint: string, secret: string) => {
        await page.getByLabel("Endpoint").fill(endpoint);
        await page.getByLabel("Secret access key").fill(secret);
        await button("Save schedule").click();
        await confirm("Save schedule");
      };
      await save("http://192.0.2.11:9", "wrong");
      await shows(alert(), /192\.0\.2\.11:9|did not respond/);
      await ui.picture("bucket unreachable");
      await save(store.access.endpoint, "wrong");
      await shows(alert(), /signature/);
      await ui.picture("bucket denied");
      await save(store.access.endpoint, store.access.secretAccessKey);
      await shows(main().locator(".facts"), "Protected");
      await unlockBackup("Scheduled");
      await shows(card("Volumes"), "Data saved");
      await open("data/backups/schedule");
      await button("Turn off").click();
      await confirm("Turn off");
      await shows(main(), "Nothing is backed up");
    } finally {
      await store.stop();
    }
  });

  ui.test("a stored passphrase needs no prompt, and one with a high work factor requires the CLI", async () => {
    await writeFile(inHost("phrase"), "a long phrase for a test");
    await mkdir(inHost("other"));
    const flags = ["--to", inHost("other"), "--no-volumes", "--passphrase-file", inHost("phrase")];
    expect(await ui.server.wherry("backup", "now", ...flags)).toMatchObject({ code: 0 });
    expect(await ui.server.wherry("backup", "schedule", "@daily", ...flags)).toMatchObject({ code: 0 });
    for (const [type, text] of [
      ["Manual", "Use a terminal: wherry restore"],
      ["Scheduled", "Choose an app"],
    ] as const) {
      await open("data/trash");
      await openBackup(type);
      await shows(main(), text);
    }
  });

  ui.test("an upgrade is followed across the server's restarts, and is rolled back", async () => {
    const { page, server } = ui;
    await cp(executable, inHost("wherry"));
    await server.stopNode("SIGTERM");
    await server.startNode({ program: [inHost("wherry")] });
    const build = ["scripts/build.ts", "--outfile", inHost("wherry-later", "wherry"), "--version", "9.9.9+g0123abcd"];
    await must(process.execPath, build, { cwd: root, timeoutMs: 600_000 });
    const pack = "tar -I 'gzip -1' -cf later.tar.gz wherry-later && sha256sum later.tar.gz >SHA256SUMS";
    await must("sh", ["-c", pack], { cwd: inHost(), timeoutMs: 600_000 });
    await open("servers/upgrade");
    await page.getByLabel("Release archive", { exact: true }).setInputFiles(inHost("later.tar.gz"));
    await page.getByLabel("SHA256SUMS").setInputFiles(inHost("SHA256SUMS"));
    await button("Verify and upgrade").click();
    await confirm("Upgrade");
    await card("Upgrade to 9.9.9").waitFor({ timeout: 400_000 });
    await shows(main(), "This server is restarting");
    await ui.picture("upgrading");
    await succeeds("Upgrade to 9.9.9");
    await button("Reload the console").click();
    await shows(main(), "The nodes run Wherry 9.9.9");
    await ui.checkLayout("upgrade");
    await button("Roll back").click();
    await confirm("Roll back");
    await succeeds("Rollback from 9.9.9");
    expect(await must(inHost("wherry"), ["version", "--client"])).not.toContain("9.9.9");
  });

  ui.test("the displayed command joins an agent, and the page reports the join", async () => {
    await ui.page.reload();
    await open("servers/add");
    await button("Create join command").click();
    const flags = (await card("Run this").locator("code").first().textContent())?.split(" ").slice(2) ?? [];
    await (await ui.addHost(2)).startNode({ flags, timeoutMs: 150_000 });
    await shows(card("Run this"), "wherry-cd2 has joined, and is ready");
  });
});

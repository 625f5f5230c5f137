/** Tests `wherry db password`, and what follows it. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Accounts } from "./sql_server.test_support.ts";

const change = "db password shop --generate";

function files({ word = "$WORD", url = "mysql://app:$WORD@db/app", command = "sim sleep 99999999" } = {}) {
  const accounts = { MARIADB_USER: "app", MARIADB_PASSWORD: word, MARIADB_ROOT_PASSWORD: word };
  const web = { PROJECT: "shop", SERVICE: "web", URL: url, DB_NAME: "$NAME", DB_AUTH: word };
  return composeFile(
    service("web", { environment: web, command, depends_on: ["db"] }),
    service("db", { image: "mariadb:11", environment: accounts, volumes: ["./data:/var/lib/mysql"] }),
  );
}

/** The password is also the name of the user and of the database. */
async function start(shop: Shop, texts = files()): Promise<Accounts> {
  const accounts = new Accounts(shop.cluster, "app");
  await shop.cluster.writeProjectFiles(projectDir, { ...texts, ".env": "WORD=app\nNAME=app" });
  await shop.mustRun("deploy");
  return accounts;
}

/** Checks that the app can log in, and returns its password. */
async function passwordInUse(shop: Shop, accounts: Accounts): Promise<string> {
  await shop.cluster.sleep(5000);
  const [web] = await shop.cluster.containers("shop");
  const { DB_AUTH: password = "", URL: url, DB_NAME: name } = web?.environment ?? {};
  expect([url, name]).toEqual([`mysql://app:${password}@db/app`, "app"]);
  expect(accounts.accepts(password)).toBe(true);
  return password;
}

const reportCommands = ["status", "status shop", "why shop"];

/** Returns the commands that name an unfinished change. */
async function reportsOf(shop: Shop): Promise<string[]> {
  const found: string[] = [];
  for (const line of reportCommands)
    if ((await shop.run(line)).stdout.includes("wherry db password shop/db")) found.push(line);
  return found;
}

const passwordsIn = async ({ cluster }: Shop) =>
  (await cluster.containers("shop")).flatMap(({ environment }) => environment.DB_AUTH ?? []);

scenario("a new password outlasts rollbacks, deploys of the directory and older data", async (shop) => {
  const accounts = await start(shop);
  await shop.mustRun(change);
  const first = await passwordInUse(shop, accounts);
  const output = await shop.mustRun(change);
  const second = await passwordInUse(shop, accounts);
  expect(new Set(["app", first, second]).size).toBe(3);
  expect([output, ...accounts.visible].join()).not.toContain(second);
  for (const line of ["rollback shop 2", "rollback shop 1", "env shop MORE=1", "deploy"]) {
    await shop.mustRun(line);
    expect(await passwordInUse(shop, accounts), line).toBe(second);
  }
  accounts.restore("app");
  await shop.mustRun("restart shop/db");
  expect(await passwordInUse(shop, accounts)).toBe(second);
});

for (const [word, dotEnv] of [
  ["$DB_PASSWORD", "DB_PASSWORD=app"],
  [`\${DB_PASSWORD:-app}`, ""],
] as const)
  scenario(
    `a rollback, a fork and a restore replace the old value of ${word}, and show the new one in no workload`,
    async (shop, cluster) => {
      const accounts = new Accounts(cluster, "app");
      cluster.node.docker.programs.set("/bin/sh", () => ["sim", "exit", "0"]);
      const web = (test: readonly string[]) =>
        service("web", {
          environment: { PROJECT: "shop", SERVICE: "web", DB_AUTH: word },
          command: `sim sleep 99999999 -uapp --login ${word}`,
          healthcheck: { test },
        });
      const check = ["sim", "exit", "0", "-uapp", `-p${word}`];
      const db = service("db", {
        image: "mariadb:11",
        environment: { MARIADB_USER: "app", MARIADB_PASSWORD: word },
        volumes: ["./data:/var/lib/mysql"],
      });
      await cluster.writeProjectFiles(projectDir, { ...composeFile(web(["CMD", ...check]), db), ".env": dotEnv });
      for (const line of ["deploy", "backup schedule @weekly --to /mnt/backups", "backup now --to /mnt/backups"])
        await shop.mustRun(line);
      // The schedule's first backup must be older than the change too.
      await cluster.sleep(60_000);
      expect((await shop.run(change)).stderr).toMatch(/new password in the health check of web.*CMD-SHELL/s);
      await cluster.writeProjectFiles(projectDir, {
        ...composeFile(web(["CMD-SHELL", check.join(" ")]), db),
        ".env": dotEnv,
      });
      await shop.mustRun("deploy");
      await shop.mustRun(change);
      const [password = ""] = await passwordsIn(shop);
      expect([password === "app", accounts.accepts(password)]).toEqual([false, true]);
      for (const [line, namespace] of [
        ["fork shop old --at 0s", "old"],
        ["restore /mnt/backups -n shop --new-name copy", "copy"],
        ["rollback shop 1", "shop"],
      ] as const) {
        await shop.mustRun(line);
        expect(await shop.mustRun(`get all,configmaps,events -n ${namespace} -o json`), line).not.toContain(password);
        const { spec } = JSON.parse(await shop.mustRun(`get deployment web -n ${namespace} -o json`));
        const [{ args, readinessProbe, env }] = spec.template.spec.containers;
        expect(args.slice(-3), line).toEqual(["-uapp", "--login", "$(WHERRY_SECRET_1)"]);
        expect(readinessProbe.exec.command, line).toEqual(["/bin/sh", "-c", 'eval "$WHERRY_SECRET_2"']);
        const secret = `get secret ${env.at(-1).valueFrom.secretKeyRef.name} -n ${namespace} -o json`;
        expect(JSON.parse(await shop.mustRun(secret)).data, line).toEqual({
          DB_AUTH: btoa(password),
          WHERRY_SECRET_1: btoa(password),
          WHERRY_SECRET_2: btoa(`'sim' 'exit' '0' '-uapp' '-p${password}'`),
        });
      }
    },
  );

scenario("a second run finishes a change that was interrupted at any moment", async (shop, cluster) => {
  const accounts = await start(shop);
  let previous = "app";
  let resumed = 0;
  for (const afterMs of [250, 500, 900, 2500]) {
    await cluster.wherry(projectDir, change.split(" "), afterMs);
    await cluster.sleep(afterMs === 900 ? 120_000 : 10_000);
    const reports = await reportsOf(shop);
    const isResumed = (await shop.mustRun(change)).includes("Finishing the interrupted change");
    if (isResumed) resumed++;
    expect(reports).toEqual(isResumed ? reportCommands : []);
    const password = await passwordInUse(shop, accounts);
    expect(password).not.toBe(previous);
    previous = password;
  }
  expect(resumed).toBeGreaterThan(1);
  expect(await reportsOf(shop)).toEqual([]);
});

scenario("the automatic rollback of the change keeps the new password", async (shop, cluster) => {
  const accounts = await start(shop);
  await cluster.sleep(100_000);
  const { docker } = cluster.node;
  let isCrashing = true;
  cluster.onStart(({ id, environment }) => {
    if (environment.SERVICE === "web" && isCrashing) void cluster.sleep(500).then(() => docker.kill(id, 1));
  });
  // With the new password, both releases have the same objects, so the rollback cannot end the crashes.
  expect((await shop.run(`${change} --wait`)).stderr).toContain("rolling back to release 1");
  isCrashing = false;
  await cluster.sleep(60_000);
  expect(await passwordInUse(shop, accounts)).not.toBe("app");
});

scenario("a Git source keeps the new password for its next commit", async (shop, cluster) => {
  const accounts = new Accounts(cluster, "app");
  await shop.mustRun(`source add ${await cluster.push("shop", files())} -e WORD=app -e NAME=app`);
  await shop.mustRun(change);
  const password = await passwordInUse(shop, accounts);
  await cluster.push("shop", files({ command: "sim sleep 88888888" }));
  await shop.mustRun("source sync shop");
  expect(await passwordInUse(shop, accounts)).toBe(password);
  expect(password).not.toBe("app");
});

scenario("a password that is written in the files is refused", async (shop, cluster) => {
  const accounts = await start(shop, files({ word: "app" }));
  expect((await shop.run(change)).stderr).toContain("the password of db is written in the app's files");
  await cluster.writeProjectFiles(projectDir, {
    ...files({ url: "mysql://app:app@db/app" }),
    ".env": "WORD=app\nNAME=app",
  });
  await shop.mustRun("deploy");
  expect((await shop.run(change)).stderr).toContain("the current password is also written in URL of web");
  expect(await passwordInUse(shop, accounts)).toBe("app");
});

scenario("a password in a command, or one that no other service gets, is refused", async (shop, cluster) => {
  const accounts = await start(shop, files({ command: "sim sleep 99999999 mysql://app:app@db/app" }));
  expect((await shop.run(change)).stderr).toContain("the current password is also written in the command of web");
  const db = service("db", {
    image: "mariadb:11",
    environment: { MARIADB_USER: "app", MARIADB_PASSWORD: "$WORD" },
    volumes: ["./data:/var/lib/mysql"],
  });
  await cluster.writeProjectFiles(projectDir, { ...composeFile(service("web"), db), ".env": "WORD=app" });
  await shop.mustRun("deploy --allow all");
  expect((await shop.run(change)).stderr).toContain("no other service gets");
  expect(accounts.accepts("app")).toBe(true);
});

scenario("a password that a deploy would show in a command is refused", async (shop) => {
  const accounts = await start(shop, files({ command: "sim sleep 99999999 $WORD" }));
  expect((await shop.run(change)).stderr).toContain("could read the new password in the Deployment web");
  expect(accounts.accepts("app")).toBe(true);
});

scenario("a rollback restarts a service that an unfinished change has not reached (slow)", async (shop, cluster) => {
  const accounts = await start(shop);
  for (const afterMs of [900, 1500, 2500]) {
    await cluster.sleep(100_000);
    await cluster.wherry(projectDir, change.split(" "), afterMs);
    await cluster.sleep(200_000);
    await shop.mustRun("rollback shop 1");
    await passwordInUse(shop, accounts);
    await shop.mustRun(change);
  }
});

scenario("a deploy after a rollback restarts nothing, and says to update .env (slow)", async (shop, cluster) => {
  await start(shop);
  await shop.mustRun(change);
  await shop.mustRun("rollback shop 1");
  const running = () => [...cluster.node.docker.containers.keys()];
  await cluster.sleep(60_000);
  const before = running();
  const output = await shop.mustRun("deploy");
  expect(running()).toEqual(before);
  expect(output).toContain("update it there");
  expect(output).not.toContain("-e WORD-");
});

scenario(
  "copies and restores of a backup from before the first change get the current password",
  async (shop, cluster) => {
    const accounts = await start(shop);
    await shop.mustRun("backup schedule @weekly --to /mnt/backups");
    await shop.mustRun("backup now --to /mnt/backups");
    await shop.mustRun(change);
    await shop.mustRun(change);
    const password = await passwordInUse(shop, accounts);
    const refused: string[] = [];
    const isFork = { now: true };
    cluster.onStart(({ environment: { DB_AUTH } }) => {
      if (isFork.now && DB_AUTH !== undefined && !accounts.accepts(DB_AUTH)) refused.push(DB_AUTH);
    });
    accounts.restore("app");
    await shop.mustRun("fork shop old --at 0s");
    isFork.now = false;
    expect(refused).toEqual([]);
    await shop.mustRun("env shop MORE=1 -n old");
    for (const flags of ["--new-name copy", "--in-place"]) {
      accounts.restore("app");
      expect(await shop.mustRun(`restore /mnt/backups -n shop ${flags}`)).not.toContain("wherry rollback");
      expect(accounts.accepts(password), flags).toBe(true);
    }
    await cluster.sleep(60_000);
    expect(await passwordsIn(shop)).toEqual([password, password, password]);
  },
);

scenario("a fork during an unfinished change can log in, and a deploy names the change", async (shop, cluster) => {
  const accounts = await start(shop);
  await shop.mustRun("backup schedule @weekly --to /mnt/backups");
  for (let afterMs = 100; accounts.accepts("app") && afterMs < 3000; afterMs += 20)
    await cluster.wherry(projectDir, change.split(" "), afterMs);
  await cluster.sleep(120_000);
  expect(await passwordsIn(shop)).toEqual(["app"]);
  expect(await shop.mustRun("deploy")).toContain("wherry db password shop/db");
  await shop.mustRun("fork shop copy");
  expect((await passwordsIn(shop)).filter((one) => accounts.accepts(one))).toHaveLength(1);
  expect(await shop.mustRun("status shop -n copy")).not.toContain("db password");
});

scenario("a password in a file that the server mounts in place is refused", async ({ cluster }) => {
  const accounts = new Accounts(cluster, "app");
  const onServer = { host: "node", project: "shop" } as const;
  const db = service("db", { image: "mariadb:11", environment: { MARIADB_USER: "app", MARIADB_PASSWORD: "$WORD" } });
  for (const mode of ["ro", "rw"]) {
    const web = service("web", { environment: { DB_AUTH: "$WORD" }, volumes: [`./db.yml:/etc/db.yml:${mode}`] });
    await cluster.writeProjectFiles(onServer, {
      ...composeFile(web, db),
      ".env": "WORD=app",
      "db.yml": "password: app",
    });
    expect((await cluster.wherry(onServer, ["deploy", "--allow", "all"], 600_000)).code).toBe(0);
    for (const from of mode === "ro" ? [onServer, projectDir] : [onServer]) {
      const { stderr } = await cluster.wherry(from, change.split(" "), 600_000);
      expect(stderr).toMatch(/also written in \S+\/db.yml of web/);
    }
  }
  expect(accounts.accepts("app")).toBe(true);
});

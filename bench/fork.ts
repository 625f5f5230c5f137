/** Compares `wherry fork` of PostgreSQL with restic and pg_dump. The method is in bench/benchmarks.md. */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { passwordSecretRef } from "../src/data/volumes/repository/password.ts";
import { eventually, must } from "../test/e2e/support/command.ts";
import { DockerInNamespace } from "../test/e2e/support/docker_in_namespace.ts";
import { wherry } from "../test/e2e/support/volume_cluster.ts";
import { loadImages } from "../test/real_apps/load_images.ts";
import { readCommandLine } from "./options.ts";
import { print } from "./stats.ts";

const usage = `Usage: bun run bench fork [OPTIONS]

Needs root, Debian, Docker, restic, and free space of three times the size in $TMPDIR.

Options:
  --megabytes N  Size of the PostgreSQL table (default: 1000)
  --json         Print JSON`;

const { values, count } = readCommandLine(usage, {
  megabytes: { type: "string", default: "1000" },
  json: { type: "boolean", default: false },
});
/** A row takes about 500 bytes. */
const rows = count("megabytes") * 2000;
const timeoutMs = 3 * 3_600_000;

const compose = `services:
  db:
    image: postgres:15
    restart: always
    command: postgres -c max_wal_size=128MB
    environment: { POSTGRES_PASSWORD: made-for-the-test }
    volumes: [./data:/var/lib/postgresql/data]
`;

const host = await DockerInNamespace.create(`wh-bench-fork-${process.pid}`);
process.once("SIGINT", () => void host.destroy().finally(() => process.exit(130)));
const project = join(host.directory, "shop");
const scratch = join(host.directory, "restic");
const run = (...args: string[]) =>
  wherry(host, args, { cwd: project, timeoutMs, env: { WHERRY_BACKUP_PASSPHRASE: "a passphrase for the benchmark" } });
const inDatabase = (namespace: string, script: string) =>
  run("exec", "-n", namespace, "deploy/db", "--", "bash", "-eo", "pipefail", "-c", script);
const sql = (namespace: string, statement: string) =>
  inDatabase(namespace, `PGPASSWORD=$POSTGRES_PASSWORD psql -h 127.0.0.1 -U postgres -Atc "${statement}"`);
const backups = join(host.directory, "backups");

/** Plain restic restores the same snapshot that the fork gets. */
async function resticSeconds(): Promise<number> {
  const { namespace, name } = passwordSecretRef;
  const env = {
    RESTIC_REPOSITORY: join(backups, readdirSync(backups).find((file) => file.startsWith("wherry-volumes-")) ?? ""),
    RESTIC_PASSWORD: atob(await run("get", "secret", name, "-n", namespace, "-o", "jsonpath={.data.password}")),
    RESTIC_CACHE_DIR: scratch,
  };
  const args = ["--quiet", "restore", "latest", "--tag", `path=${project}/data`, "--target", `${scratch}/restored`];
  const seconds = await secondsOf(() => must("restic", args, { env, timeoutMs }));
  rmSync(scratch, { recursive: true });
  return seconds;
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  await must("sync", ["--file-system", host.directory], { timeoutMs });
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}

/** From the command until the copy has answered a query for the last row. */
async function forkSeconds(name: string, ...flags: string[]): Promise<number> {
  const answers = async () => (await sql(name, `select id from orders where id = ${rows}`)).trim() === String(rows);
  const seconds = await secondsOf(async () => {
    await run("fork", "shop", name, "--timeout", "0", ...flags);
    await eventually("the fork to answer", answers, 600_000);
  });
  await run("fork", "delete", name);
  return seconds;
}

try {
  await host.startDocker();
  await loadImages(host, { "postgres:15": "postgres:15" });
  await host.startNode();
  mkdirSync(project);
  writeFileSync(join(project, "compose.yaml"), compose);
  await run("deploy");
  await eventually("PostgreSQL to start", () => sql("shop", "select 1"), 120_000);
  const text = `encode(${[1, 2, 3, 4].map((part) => `sha512(int8send(id * 4::int8 + ${part}))`).join(" || ")}, 'hex')`;
  await sql("shop", `create table orders as select id, left(${text}, 448) as body from generate_series(1, ${rows}) id`);
  for (const statement of ["alter table orders add primary key (id)", "vacuum freeze", "checkpoint"])
    await sql("shop", statement);

  await sql("shop", "create database dumped");
  const dump = await secondsOf(() =>
    inDatabase("shop", "pg_dump -U postgres -Fc -Z0 | pg_restore -U postgres -d dumped"),
  );

  await sql("shop", "drop database dumped");
  await sql("shop", "checkpoint");
  mkdirSync(backups);
  // A new schedule takes its first backup at once.
  await run("backup", "schedule", "@weekly", "--to", backups, "--volumes", "--bind-mounts");
  const hasBackup = async () =>
    readdirSync(backups).some((file) => file.endsWith(".manifest")) &&
    !(await run("backup", "list")).includes("(running)");
  await eventually("the scheduled backup", hasBackup, timeoutMs);
  const restore = await resticSeconds();
  const [existing, fresh] = [await forkSeconds("existing", "--at", "0s"), await forkSeconds("fresh")];

  const against = `aim: ${(1.3 * restore + 10).toFixed(1)} s`;
  print(
    `fork of ${values.megabytes} MB of PostgreSQL`,
    [
      { name: "restic restore", value: restore, unit: "s" },
      { name: "pg_dump | pg_restore", value: dump, unit: "s" },
      { name: "wherry fork --at 0s, until the copy answers", value: existing, unit: "s", against },
      { name: "wherry fork with a new backup, until the copy answers", value: fresh, unit: "s", against },
    ],
    values.json,
  );
} catch (error) {
  console.error(host.nodeLog().slice(-4000));
  throw error;
} finally {
  await host.destroy();
}
process.exit(0);

/**
 * Runs the Job's scripts with the host's PostgreSQL, on Unix sockets. OLD_POSTGRES and NEW_POSTGRES can name the
 * directories with the programs of two other versions.
 */
import { afterEach, expect, test } from "bun:test";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newScript, oldScript, sharedPath } from "../upgrade_job.ts";

const [installed] = existsSync("/usr/lib/postgresql") ? readdirSync("/usr/lib/postgresql") : [];
const hostPrograms = `/usr/lib/postgresql/${installed}/bin`;
const programs = { old: process.env.OLD_POSTGRES ?? hostPrograms, new: process.env.NEW_POSTGRES ?? hostPrograms };
const entrypoint = join(import.meta.dirname, "../../../../../test/real_apps/images/postgres-entrypoint");
const withPostgres = test.skipIf(!existsSync(`${programs.old}/initdb`));

const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function prepare(sql: string, initdbArgs: { old?: string; new?: string } = {}) {
  const root = mkdtempSync(join(tmpdir(), "upgrade-"));
  cleanUps.push(() => rmSync(root, { recursive: true }));
  for (const path of [root, ...["shared", "old-socket", "new-socket"].map((name) => join(root, name))]) {
    mkdirSync(path, { recursive: true });
    chmodSync(path, 0o777);
  }
  copyFileSync(entrypoint, join(root, "docker-entrypoint.sh"));
  const envOf = (version: "old" | "new") => ({
    PATH: `${root}:${programs[version]}:/usr/sbin:/usr/bin:/bin`,
    PGDATA: join(root, version),
    LANG: "C.UTF-8",
    POSTGRES_USER: "App",
    POSTGRES_PASSWORD: "secret",
    POSTGRES_INITDB_ARGS: `--no-sync ${initdbArgs[version] ?? ""}`,
    PGHOST: join(root, `${version}-socket`),
  });
  const start = (version: "old" | "new", script: string, ...args: string[]) => {
    const env = envOf(version);
    const text = script.replaceAll(sharedPath, join(root, "shared")).replace("unset PGHOST ", "unset ");
    const server = ["postgres", "-c", `unix_socket_directories=${env.PGHOST}`, "-c", "listen_addresses="];
    const log = join(root, `${version}.log`);
    const command = ["bash", "--norc", "-c", `exec 2>${log}\n${text}`, "upgrade", ...args, ...server];
    const child = Bun.spawn(command, { env, cwd: root, stdout: "ignore", detached: true });
    const stop = async () => {
      // A container's processes end with its first one.
      await Bun.$`kill -INT -- -${child.pid}`.nothrow().quiet();
      await child.exited;
      while (existsSync(join(env.PGDATA, "postmaster.pid"))) await Bun.sleep(50);
    };
    cleanUps.push(stop);
    const isUp = () =>
      existsSync(join(env.PGDATA, "postmaster.pid")) && readFileSync(join(env.PGDATA, "postmaster.pid"), "utf8");
    const ready = async (isDue = () => true) => {
      while (child.exitCode === null && !(isDue() && new RegExp(`^${child.pid}\\n.*\\nready`, "s").test(isUp() || "")))
        await Bun.sleep(100);
      return child.exitCode === null ? "ready" : readFileSync(log, "utf8");
    };
    return { stop, ready };
  };
  const query = async (version: "old" | "new", text: string, user = "App") => {
    const command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", user, "-d", "App"];
    const child = Bun.spawn(command, { env: envOf(version), stdin: Buffer.from(text), stderr: "pipe" });
    return `${await new Response(child.stdout).text()}${await new Response(child.stderr).text()}`.trim();
  };
  const first = start("old", 'exec docker-entrypoint.sh "$@"');
  expect(await first.ready()).toBe("ready");
  expect(await query("old", sql.replaceAll("PGDATA", envOf("old").PGDATA))).toBe("");
  await first.stop();
  start("old", oldScript);
  let next: ReturnType<typeof start> | undefined;
  const upgrade = async (directory = join(root, "new")) => {
    await next?.stop();
    rmSync(join(root, "shared/loaded"), { force: true });
    next = start("new", newScript, directory, "the volume data");
    return next.ready(() => existsSync(join(root, "shared/loaded")));
  };
  const serve = async () => {
    await next?.stop();
    next = start("new", 'exec docker-entrypoint.sh "$@"');
    return next.ready();
  };
  return { root, query, upgrade, serve };
}

const marking = "ALTER TABLE ONLY t ALTER COLUMN a SET (pg_attver=1);";

withPostgres("the copy has the databases, roles, extensions and settings (needs PostgreSQL)", async () => {
  const { root, query, upgrade } = await prepare(String.raw`
    CREATE ROLE reader LOGIN; CREATE ROLE owner; CREATE DATABASE second OWNER owner; CREATE EXTENSION pg_trgm;
    CREATE TABLE orders (id serial PRIMARY KEY, note text); GRANT SELECT ON orders TO reader;
    INSERT INTO orders (note) SELECT 'CREATE ROLE "App";' FROM generate_series(1, 1000);
    CREATE TABLE lines AS SELECT note FROM orders;
    CREATE TABLE marked AS SELECT '${marking}' AS a; CREATE TABLE tuned (b int, c int);
    UPDATE pg_attribute SET attoptions = '{pg_attver=1}' WHERE attrelid = 'marked'::regclass AND attnum = 1;
    UPDATE pg_attribute SET attoptions = '{n_distinct=5,pg_attver=1}' WHERE attrelid = 'tuned'::regclass AND attnum = 1;
    UPDATE pg_attribute SET attoptions = '{pg_attver=1,n_distinct=6}' WHERE attrelid = 'tuned'::regclass AND attnum = 2;
    ALTER SYSTEM SET log_line_prefix = 'it''s \ %m '; ALTER DATABASE postgres SET work_mem = '7MB';
    CREATE DATABASE archive; ALTER DATABASE archive SET default_transaction_read_only = on;
    \! echo 'max_connections = 37' >>PGDATA/postgresql.conf; echo '# the owner' >>PGDATA/pg_hba.conf
    \c second
    CREATE TABLE other AS SELECT 42;`);
  expect(await upgrade()).toBe("ready");
  expect(await query("new", "SELECT count(*), max(note), similarity('a', 'a') FROM orders", "reader")).toBe(
    '1000|CREATE ROLE "App";|1',
  );
  const options = "SELECT attoptions FROM pg_attribute WHERE attoptions IS NOT NULL ORDER BY attnum";
  expect(await query("new", `TABLE marked; ${options}`)).toBe(`${marking}\n{n_distinct=5}\n{n_distinct=6}`);
  const facts = String.raw`SELECT count(*), nextval('orders_id_seq') FROM lines; SHOW max_connections; SHOW log_line_prefix;
    SHOW fsync; SELECT reltuples FROM pg_class WHERE relname = 'orders';
    \c second
    SELECT *, (SELECT datdba::regrole FROM pg_database WHERE datname = 'second') FROM other;
    \c postgres
    SHOW work_mem;`;
  expect((await query("new", facts)).split("\n")).toEqual([
    "1000|1001",
    "37",
    "it's \\ %m ",
    "on",
    "1000",
    "42|owner",
    "7MB",
  ]);
  expect(readFileSync(join(root, "new/pg_hba.conf"), "utf8")).toEndWith("# the owner\n");
  expect(readFileSync(join(root, "new/postgresql.conf"), "utf8")).toContain("max_connections = '37'");
});

withPostgres.each([
  ["a database that a dump would skip", "CREATE DATABASE shut ALLOW_CONNECTIONS false", "would lack the database shut"],
  [
    "TimescaleDB",
    "CREATE EXTENSION citext; UPDATE pg_extension SET extname = 'timescaledb' WHERE extname = 'citext'",
    "App has TimescaleDB",
  ],
  [
    "a statement that fails in the new version",
    "CREATE TABLE t AS SELECT 1 AS n; ALTER TABLE t ADD CHECK (current_setting('port') <> '5999')",
    "violates check constraint",
  ],
])("%s fails the copy (needs PostgreSQL) (slow)", async (_, sql, cause) => {
  const { root, upgrade } = await prepare(sql);
  expect(await upgrade()).toContain(cause);
  expect(existsSync(join(root, "shared/loaded"))).toBe(false);
});

withPostgres(
  "an abandoned copy is replaced, but not one that the service has opened (needs PostgreSQL) (slow)",
  async () => {
    const { query, upgrade, serve } = await prepare("CREATE TABLE orders AS SELECT 1");
    expect(await upgrade()).toBe("ready");
    await query("new", "INSERT INTO orders VALUES (2)");
    expect([await upgrade(), await serve()]).toEqual(["ready", "ready"]);
    await query("new", "INSERT INTO orders VALUES (3)");
    expect(await upgrade()).toContain("has data already. Move that out of the volume data,");
    expect([await serve(), await query("new", "TABLE orders")]).toEqual(["ready", "1\n3"]);
  },
);

withPostgres.each([
  ["keeps segments of 1 MB without being told", { old: "--wal-segsize=1" }, "1MB\n64MB"],
  ["can go from 16 MB to 1 MB", { new: "--wal-segsize=1" }, "1MB\n1GB"],
  ["keeps segments of 16 MB otherwise", {}, "16MB\n1GB"],
])("the copy %s (needs PostgreSQL) (slow)", async (_, initdbArgs, expected) => {
  const { query, upgrade } = await prepare("", initdbArgs);
  expect(await upgrade()).toBe("ready");
  expect(await query("new", "SHOW wal_segment_size; SHOW max_wal_size")).toBe(expected);
});

withPostgres("an image that keeps its data outside the new volume is refused (needs PostgreSQL) (slow)", async () => {
  expect(await (await prepare("")).upgrade("/elsewhere")).toContain("and not in /elsewhere");
});

import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { valueAt } from "../../api/registry/cluster.test_support.ts";
import { realRandom } from "../../env/real/random.ts";
import { databaseCommand, shellScripts } from "../../wherry_api/deploy/database_clients.ts";
import { readCatalog } from "./catalog.ts";
import { execWith, textOf } from "./container.ts";
import { startProcess, startShop } from "./databases.test_support.ts";
import { loadedName } from "./engine.ts";
import { tryLogins } from "./login.ts";
import { isHashOf } from "./password_hashes.ts";
import { readLogins, setPassword } from "./passwords.ts";
import { Postgres } from "./postgres.ts";

const debian = "/usr/lib/postgresql";
const bin =
  process.env.WHERRY_TEST_POSTGRES_BIN ?? `${debian}/${existsSync(debian) && readdirSync(debian).sort().at(-1)}/bin`;
/** PostgreSQL does not run as root. */
const asOwner = process.getuid?.() === 0 ? ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] : [];

describe.skipIf(!existsSync(`${bin}/initdb`))("dumps and imports (needs PostgreSQL)", () => {
  let root = "";
  let env: NodeJS.ProcessEnv = {};
  let shop: Awaited<ReturnType<typeof startShop>>;
  const never = new AbortController().signal;
  const exec = execWith(async (command) => startProcess(command, env), never);
  const run = ([program = "", ...args]: string[], input?: string | Buffer) =>
    execFileSync(program, args, { env, cwd: "/", input, stdio: "pipe", maxBuffer: 2 ** 27 });
  const inContainer = (database: string, script: string, ...args: string[]) =>
    databaseCommand("postgres", database, script, ...args);
  const sql = (text: string, database = "app") =>
    `${run(inContainer(database, shellScripts.postgres, "-XqAt", "-v", "ON_ERROR_STOP=1"), text)}`.trim();
  const dumpOfSource = (...flags: string[]) => run(inContainer("source", 'exec pg_dump "$@"', ...flags));
  const databases = () => sql("SELECT string_agg(datname, ' ' ORDER BY 1) FROM pg_database WHERE NOT datistemplate");
  const rows = (database = "app") => sql("SELECT count(*) || ' ' || max(note) FROM orders", database);
  const pgCtl = (...args: string[]) =>
    run([...asOwner, "pg_ctl", "-t600", "-D", `${root}/data`, "-l", `${root}/log`, ...args]);
  const start = () =>
    pgCtl("start", "-o", `-p 5499 -c listen_addresses= -c unix_socket_directories=${root} -c fsync=off`);
  const expectUnchanged = () => {
    expect(rows()).toBe("1 old");
    expect(databases().split(" ").sort()).toEqual(["app", "postgres", "source"]);
  };

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), "wherry-import-"));
    chmodSync(root, 0o777);
    writeFileSync(`${root}/user`, "boss\n");
    env = {
      PATH: `${bin}:${process.env.PATH}`,
      PGDATA: `${root}/data`,
      POSTGRES_USER_FILE: `${root}/user`,
      POSTGRES_DB: "app",
    };
    run([...asOwner, "initdb", "-U", "boss", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"]);
    start();
    sql("CREATE ROLE app LOGIN; CREATE ROLE reader LOGIN; CREATE ROLE elsewhere; CREATE DATABASE source;", "postgres");
    sql(
      `CREATE TABLE orders (id serial PRIMARY KEY, note text);
      INSERT INTO orders (note) SELECT 'new' FROM generate_series(1, 500);
      ALTER DATABASE source SET timezone = 'Europe/Berlin';
      CREATE VIEW recent AS SELECT * FROM orders WHERE id > 400;
      CREATE FUNCTION total() RETURNS bigint AS $$ SELECT count(*) FROM public.orders; $$ LANGUAGE sql;
      SELECT lo_from_bytea(0, 'picture');
      GRANT SELECT ON orders TO reader, elsewhere; ALTER VIEW recent OWNER TO elsewhere;`,
      "source",
    );
    shop = await startShop("registry.example.com/library/postgres:17", (command) => startProcess(command, env));
  });
  afterAll(async () => {
    await shop?.stop();
    if (existsSync(`${root}/data/postmaster.pid`)) pgCtl("stop", "-m", "immediate");
    rmSync(root, { recursive: true });
  });
  beforeEach(() => {
    sql(
      String.raw`SELECT format('DROP DATABASE %I (FORCE)', datname) FROM pg_database WHERE datname ~ '^app|_before_' \gexec
      CREATE DATABASE app OWNER app; REVOKE CONNECT ON DATABASE app FROM PUBLIC; GRANT CONNECT ON DATABASE app TO reader;
      ALTER DATABASE app SET search_path = "$user", public, "two words";
      \connect app
      CREATE TABLE orders (note text); INSERT INTO orders VALUES ('old'); GRANT SELECT ON orders TO reader;`,
      "template1",
    );
  });

  /** As from a host whose role "elsewhere" has another name. */
  const foreign = (dump: Buffer) => Buffer.from(dump.toString("latin1").replaceAll("elsewhere", "u8f3k9d2m"), "latin1");

  test("a new password reaches the named role and those with an earlier one, in the form that each has", async () => {
    sql(`ALTER ROLE app PASSWORD 'old é'; ALTER ROLE reader PASSWORD 'its own';
      SET password_encryption = md5; CREATE ROLE legacy LOGIN PASSWORD 'older';`);
    const change = { users: ["boss"], password: "new", earlier: ["old é", "older"] };
    const changed = await setPassword(exec, "postgres", realRandom, await readLogins(exec, "postgres"), change);
    const hashOf = (role: string) => sql(`SELECT rolpassword FROM pg_authid WHERE rolname = '${role}'`);
    expect(changed.sort()).toEqual(["app", "boss", "legacy"]);
    expect(hashOf("legacy")).toBe(sql("SELECT 'md5' || md5('newlegacy')"));
    expect(await isHashOf(hashOf("app"), "new", "app")).toBe(true);
    expect(await isHashOf(hashOf("reader"), "its own", "reader")).toBe(true);
    sql("DROP ROLE legacy");
  });

  test("a login is tried at the given address, with any characters in its password", async () => {
    const password = `it's "new" $HOME \\`;
    const rules = readFileSync(`${root}/data/pg_hba.conf`, "utf8");
    const login = (address: string, word: string) =>
      tryLogins(exec, "postgres", address, [{ user: "reader", password: word }]);
    sql(`ALTER ROLE reader PASSWORD $word$${password}$word$`);
    // This server has no TCP port, so its socket stands in for the pod's address.
    writeFileSync(`${root}/data/pg_hba.conf`, `local all reader scram-sha-256\n${rules}`);
    pgCtl("reload");
    try {
      while ((await login(root, "wrong")) === "accepted");
      expect(await login(root, "wrong")).toBe("refused");
      expect(await login(root, password)).toBe("accepted");
      expect(await login(`${root}/absent`, password)).toBe("unknown");
    } finally {
      writeFileSync(`${root}/data/pg_hba.conf`, rules);
      pgCtl("reload");
    }
  });

  test("the catalog has the columns of every database, without partitions and the objects of extensions", async () => {
    sql(`CREATE SCHEMA shop; CREATE EXTENSION pg_buffercache;
      CREATE TABLE shop."a'b" (id int GENERATED ALWAYS AS IDENTITY, sku varchar(9) NOT NULL, tax int NOT NULL DEFAULT 0);
      CREATE TABLE shop.events (day int) PARTITION BY LIST (day);
      CREATE TABLE shop.events_1 PARTITION OF shop.events FOR VALUES IN (1);`);
    const { account, columns } = await readCatalog(exec, "postgres");
    const lines = columns.map((one) => `${one.database} ${one.table}.${one.name} ${one.type} ${one.isRequired}`);
    expect(account).toBe("boss");
    expect(lines).toContain("source recent.note text false");
    expect(lines.filter((line) => /^app (shop|pg_)/.test(line))).toEqual([
      "app shop.a'b.id integer false",
      "app shop.a'b.sku character varying(9) true",
      "app shop.a'b.tax integer false",
      "app shop.events.day integer false",
    ]);
  });

  test("an import asks first, replaces the data while the app is stopped, and keeps the old", async () => {
    const dump = foreign(dumpOfSource());
    const unconfirmed = await shop.wherry(["db", "import", "shop", "-"], [dump]);
    expect(unconfirmed).toMatchObject({ code: 1, err: expect.stringContaining("To confirm, add --yes") });
    const result = await shop.import(dump);
    expect(result).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^loading the dump .*\nstopping web\nreplaced the database app/),
    });
    expect(result.err).toContain("roles that do not exist here: u8f3k9d2m");
    expect(valueAt(await shop.cluster.get("deployments", "web", { namespace: "shop" }), "spec.replicas")).toBe(1);
    // The owner is no superuser.
    expect(sql("SET ROLE app; INSERT INTO orders (note) VALUES ('x'); SELECT total(), count(*) FROM recent")).toBe(
      "501|101",
    );
    expect(sql("SET ROLE reader; SELECT count(*) FROM orders")).toBe("501");
    expect(sql("SHOW search_path")).toBe('"$user", public, "two words"');
    expect(
      sql("SELECT has_database_privilege(one, 'app', 'CONNECT') FROM unnest('{reader,elsewhere}'::name[]) one"),
    ).toBe("t\nf");
    expect(sql("SELECT count(*) FROM pg_roles WHERE rolname ~ 'wherry'")).toBe("0");

    const kept = /kept as the database (\w+)/.exec(result.err)?.[1] ?? "";
    // Windows PowerShell would damage a dump in a pipe.
    expect(result.err).toContain(`--database ${kept} --to ${kept}.sql\n`);
    const old = await shop.wherry(["db", "dump", "shop/db", "--database", kept]);
    expect(await shop.import(old.out)).toMatchObject({ code: 0 });
    expect(rows()).toBe("1 old");
  });

  test.each<[string, () => Buffer]>([
    ["custom, with another owner", () => foreign(dumpOfSource("-Fc"))],
    ["tar in zstd", () => zstdCompressSync(dumpOfSource("-Ft"))],
    [
      "--clean --create of the running database's name, in gzip (slow)",
      () => gzipSync(`${dumpOfSource("-cC")}`.replaceAll("source", "app")),
    ],
    ["--inserts in xz (slow)", () => run(["xz", "-0"], dumpOfSource("--inserts"))],
    ["pg_dumpall --clean (slow)", () => run(inContainer("source", "exec pg_dumpall -c --exclude-database=app"))],
  ])("imports a dump: %s", async (name, dump) => {
    const result = await shop.import(dump());
    expect(result).toMatchObject({ code: 0 });
    // Without --create, a plain dump has no settings.
    if (!name.includes("--inserts")) expect(result.err).toContain("settings for its database are left out: timezone");
    expect(rows()).toBe("500 new");
    expect(rows(/app_before\w+/.exec(databases())?.[0])).toBe("1 old");
  });

  test.each(["--inserts", "--no-comments"])(
    "a dump with %s that was saved with CRLF has the same values (slow)",
    async (flag) => {
      sql(String.raw`INSERT INTO orders VALUES (E'two\nlines'), (E'from a\r\nform');
      CREATE FUNCTION greeting() RETURNS text AS $$ SELECT 'Dear
Ada' $$ LANGUAGE sql;`);
      const values = "SELECT json_agg(note ORDER BY note), to_json(greeting()) FROM orders";
      const before = sql(values);
      const dump = `${run(inContainer("app", 'exec pg_dump "$@"', flag))}`.replaceAll("\n", "\r\n");
      expect(await shop.import(dump)).toMatchObject({ code: 0 });
      expect(sql(values)).toBe(before);
    },
  );

  test("a dump of several pieces goes out and comes back through a link to its file (slow)", async () => {
    sql("INSERT INTO orders SELECT md5(n::text) FROM generate_series(1, 150000) n");
    writeFileSync(`${root}/shop.sql`, (await shop.wherry(["db", "dump", "shop"])).out);
    symlinkSync("shop.sql", `${root}/latest`);
    const checksum = "SELECT count(*), md5(string_agg(note, '' ORDER BY note)) FROM orders";
    const before = sql(`${checksum}; TRUNCATE orders`);
    expect(await shop.wherry(["db", "import", "shop", `${root}/latest`, "-y"])).toMatchObject({ code: 0 });
    expect(sql(checksum)).toBe(before);
  });

  test("Heroku's extensions are found, and a role that has lost its access is named (slow)", async () => {
    const extension = "CREATE EXTENSION IF NOT EXISTS citext WITH SCHEMA heroku_ext;";
    const result = await shop.import(`${extension} CREATE TABLE orders (note heroku_ext.citext);`);
    expect(result).toMatchObject({ code: 0, err: expect.stringContaining("the role reader can read none") });
    expect(sql("SET ROLE app; SELECT 'A'::citext = 'a'")).toBe("t");
    expect(sql("SELECT extowner::regrole FROM pg_extension WHERE extname = 'citext'")).toBe("boss");
  });

  test.each([
    ["owns the tables", "ALTER TABLE orders OWNER TO app"],
    ["has created no table yet", "DROP TABLE orders"],
  ])("an app that does not own its database, and %s, gets the new ones (slow)", async (_, state) => {
    sql(
      `ALTER DATABASE app OWNER TO boss; GRANT ALL ON DATABASE app TO app; GRANT CREATE ON SCHEMA public TO app; ${state}`,
    );
    expect(await shop.import(foreign(dumpOfSource()), "--database", "app")).toMatchObject({ code: 0 });
    const migrate = "ALTER TABLE orders ADD paid bool; CREATE TABLE refunds (); INSERT INTO orders DEFAULT VALUES";
    expect(sql(`SET ROLE app; ${migrate}; SELECT count(*) FROM recent`)).toBe("101");
  });

  test("a dump and its import leave the app's role with the rights that it had (slow)", async () => {
    sql(`ALTER DATABASE app OWNER TO boss; CREATE TABLE a (); CREATE TABLE b ();
      ALTER TABLE a OWNER TO app; ALTER TABLE b OWNER TO app;
      GRANT SELECT ON orders TO app; ALTER TABLE orders ENABLE ROW LEVEL SECURITY`);
    expect(await shop.import((await shop.wherry(["db", "dump", "shop"])).out)).toMatchObject({ code: 0 });
    expect(sql("SET ROLE app; SELECT count(*), has_schema_privilege('public', 'CREATE') FROM orders")).toBe("0|f");
  });

  test("a role with a table of its own does not get the others (slow)", async () => {
    sql("ALTER DATABASE app OWNER TO boss; GRANT ALL ON DATABASE app TO reader");
    sql("CREATE TABLE customers (); CREATE TABLE report (); ALTER TABLE report OWNER TO reader");
    expect(await shop.import(dumpOfSource())).toMatchObject({ code: 0 });
    expect(sql("SELECT tableowner FROM pg_tables WHERE tablename = 'orders'")).toBe("boss");
  });

  test("a dump of one schema gets the extensions of the current database (slow)", async () => {
    sql(
      "CREATE SCHEMA extra; CREATE EXTENSION pg_trgm SCHEMA extra; CREATE EXTENSION citext; ALTER TABLE orders ADD mail citext",
    );
    expect(await shop.import(run(inContainer("app", "exec pg_dump -n public")))).toMatchObject({ code: 0 });
    expect(sql("SELECT extra.similarity('a', 'a'), pg_typeof(mail) FROM orders")).toBe("1|citext");
  });

  test.each<[string, () => Buffer]>([
    ["plain", () => dumpOfSource()],
    ["custom", () => dumpOfSource("-Fc")],
    ["tar", () => dumpOfSource("-Ft")],
    ["gzip", () => gzipSync(dumpOfSource())],
    ["zstd", () => zstdCompressSync(dumpOfSource())],
  ])("a %s dump that is cut changes nothing (slow)", async (_, whole) => {
    const dump = whole();
    const cuts = Number(process.env.WHERRY_TEST_CUTS ?? 3);
    for (let cut = 1; cut <= cuts; cut++) {
      const result = await shop.import(dump.subarray(0, Math.floor((dump.length * cut) / (cuts + 1))));
      expect(result).toMatchObject({ code: 1, err: expect.stringContaining("error: nothing was changed") });
    }
    expectUnchanged();
  });

  test.each([
    ["CREATE TABLE t ();\nSELECT missing;", 'line 2 of the dump: column "missing" does not exist'],
    ["CREATE TABLE t (); BEGIN; CREATE TABLE u ();", "inside a transaction"],
    ["SELECT 1;", "the dump has no tables"],
    ["CREATE TABLE t (); CREATE POLICY p ON t TO anon USING (true);", 'in wherry db shell: CREATE ROLE "anon"'],
    ["CREATE TABLE t (id uuid REFERENCES auth.users);", 'pg_dump -n public -n "auth"'],
    ["CREATE TABLE t (embedding public.vector(3));", "--with pgvector"],
    ["dump.sql\0", "zip or tar archive"],
  ])("%j changes nothing (slow)", async (dump, message) => {
    expect(await shop.import(dump)).toMatchObject({ code: 1, err: expect.stringContaining(message) });
    expectUnchanged();
  });

  test("an import is refused without room, without the right to exec, and while another loads (slow)", async () => {
    shop.node.roomBytes = 1e6;
    expect((await shop.import("CREATE TABLE t ();")).err).toContain("of room left");
    Object.assign(shop.node, { roomBytes: 10e9, mayExec: false, commands: [] });
    expect((await shop.wherry(["db", "dump", "shop"])).err).toContain("Forbidden");
    expect(shop.node.commands).toEqual([]);
    shop.node.mayExec = true;
    let second = "";
    async function* slowly() {
      yield Buffer.from("CREATE TABLE t ();");
      second = (await shop.import("CREATE TABLE u ();")).err;
      throw new Error("the pipe has failed");
    }
    expect((await shop.wherry(["db", "import", "shop", "-", "-y"], slowly())).err).toContain("the pipe has failed");
    expect(second).toContain("another import is loading");
    while ((await shop.import("")).err.includes("another import")) await Bun.sleep(50);
    expectUnchanged();
  });

  test("a dump fails if its program does (slow)", async () => {
    const result = await shop.wherry(["db", "dump", "shop", "--database", "typo"]);
    expect(result).toMatchObject({ code: 1, out: "", err: expect.stringContaining("db has no database typo") });
  });

  test("an empty default database beside the app's own is used only if it is named (slow)", async () => {
    sql("DROP TABLE orders");
    const refusal = { code: 1, out: "", err: expect.stringContaining("app has no tables, so choose one with") };
    expect(await shop.wherry(["db", "dump", "shop"])).toMatchObject(refusal);
    expect(await shop.import(dumpOfSource())).toMatchObject(refusal);
    expect(await shop.import(dumpOfSource(), "--database", "app")).toMatchObject({ code: 0 });
  });

  test("the database postgres is swapped beside a client that keeps reconnecting (slow)", async () => {
    const loop = 'while [ ! -e "$1" ]; do psql -Xc "SELECT pg_sleep(2)" >/dev/null 2>&1; done';
    const pool = textOf(exec(inContainer("postgres", loop, `${root}/stop`)));
    const result = await shop.import(dumpOfSource(), "--database", "postgres");
    writeFileSync(`${root}/stop`, "");
    await pool.catch(() => undefined);
    expect(result.code).toBe(0);
    expect(rows("postgres")).toBe("500 new");
    // It had no tables, so nothing is kept.
    expect(databases()).not.toContain("before");
    sql("DROP TABLE orders CASCADE; DROP FUNCTION total", "postgres");
  });

  test.each(["BEGIN", 'RENAME TO "app_before_1"', 'RENAME TO "app"', "COMMIT"])(
    "a crash after the swap's %s leaves one complete database (slow)",
    async (last) => {
      const loaded = loadedName("0123456789ab");
      const engine = new Postgres(exec, undefined);
      await engine.load(loaded, await engine.inspect(), exec(inContainer("source", "exec pg_dump")));
      let hasCrashed = false;
      const crashing = new Postgres(async function* (command, input) {
        const text = `${Buffer.concat(await Array.fromAsync(input ?? []))}`;
        if (hasCrashed || !text.startsWith("BEGIN")) throw new Error("the server is down");
        hasCrashed = true;
        const crash = `\\! ${asOwner.join(" ")} pg_ctl stop -t600 -m immediate >/dev/null\n`;
        yield* exec(command, [Buffer.from(`${text.slice(0, text.indexOf(last) + last.length)};\n${crash}`)]);
        throw new Error("the server is down");
      }, undefined);
      await expect(crashing.swap(loaded, "app", "app_before_1")).rejects.toMatchObject({ name: "SwapUnknownError" });
      start();
      expect(rows()).toBe(last === "COMMIT" ? "500 new" : "1 old");
      expect(rows(last === "COMMIT" ? "app_before_1" : loaded)).toBe(last === "COMMIT" ? "1 old" : "500 new");
    },
  );

  test("TimescaleDB in any database of the server refuses an import", async () => {
    sql("CREATE EXTENSION citext; UPDATE pg_extension SET extname = 'timescaledb' WHERE extname = 'citext'", "source");
    const result = await shop.import("CREATE TABLE t ();");
    const facts = await new Postgres(exec, undefined).inspect();
    sql("DROP EXTENSION timescaledb", "source");
    expect(facts.extensions).toEqual([{ name: "timescaledb", database: "source" }]);
    expect(result).toMatchObject({ code: 1, err: expect.stringContaining("the database source has TimescaleDB") });
    expectUnchanged();
  });

  test("the owner's archiver is found in the files (slow)", async () => {
    sql("ALTER SYSTEM SET archive_command = 'wal-g wal-push %p'");
    const facts = await new Postgres(exec, "missing").inspect();
    expect(facts).toMatchObject({ ownArchiver: "wal-g wal-push %p", walLevel: "replica", hasTables: false });
  });
});

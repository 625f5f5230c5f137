/** MARIADB_IMAGE names the image. The release check's is built if it is missing. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { realRandom } from "../../env/real/random.ts";
import { pieceBytes } from "../../wherry_api/deploy/database_api.ts";
import { databaseCommand, shellScripts } from "../../wherry_api/deploy/database_clients.ts";
import { readCatalog } from "./catalog.ts";
import { execWith } from "./container.ts";
import { startProcess, startShop } from "./databases.test_support.ts";
import { loadedName } from "./engine.ts";
import { tryLogins } from "./login.ts";
import { MariaDb } from "./mariadb.ts";
import { readLogins, setPassword } from "./passwords.ts";

const image = process.env.MARIADB_IMAGE ?? "";
const container = `wherry-test-mariadb-${process.pid}`;
const variables = ["ROOT_PASSWORD=root", "DATABASE=app", "USER=app", "PASSWORD=app"];

const schema = (note: string) => `
CREATE SEQUENCE numbers;
CREATE TABLE customers (id int PRIMARY KEY);
CREATE TABLE orders (id int DEFAULT nextval(numbers), customer int REFERENCES customers (id), note text, picture blob);
CREATE FUNCTION label() RETURNS text DETERMINISTIC RETURN '${note}';
CREATE DEFINER=app@'%' VIEW customer_ids AS SELECT * FROM customers;
CREATE VIEW z_labels AS SELECT label() AS label;
CREATE VIEW a_labels AS SELECT * FROM z_labels;
CREATE EVENT purge_orders ON SCHEDULE EVERY 1 YEAR DO DELETE FROM orders;
DELIMITER $$
CREATE TRIGGER app.sign BEFORE INSERT ON app.orders FOR EACH ROW BEGIN -- it's é
  SET NEW.note = '${note}\\\\';
END$$
DELIMITER ;
INSERT INTO customers VALUES (1); INSERT INTO orders (customer, picture) VALUES (1, x'000d0aff');`;

describe.skipIf(image === "")("dumps and imports (needs MARIADB_IMAGE) (slow)", () => {
  let shop: Awaited<ReturnType<typeof startShop>>;
  let dump: Buffer = Buffer.alloc(0);
  // An env_file that is shared with the app would set that host.
  const inContainer = (command: readonly string[]) => [
    "docker",
    "exec",
    "-i",
    "--env=MYSQL_HOST=db",
    container,
    ...command,
  ];
  const exec = execWith(async (command) => startProcess(inContainer(command)), new AbortController().signal);
  const sql = (input: string, database = "app") => {
    const [docker = "", ...args] = inContainer(databaseCommand("mariadb", database, shellScripts.mariadb, "-NBc"));
    return `${execFileSync(docker, args, { input, stdio: "pipe" })}`.trim();
  };
  const others = () => sql("SHOW DATABASES", "mysql").match(/app_before\w+|wherry\w+/g) ?? [];
  const reset = (note: string) =>
    sql(
      `${["app", ...others()].map((one) => `DROP DATABASE ${one};`).join("")} CREATE DATABASE app; USE app; ${schema(note)}`,
      "mysql",
    );
  /** Uses every kind of object, and leaves the rows as they are. */
  const expectWhole = (note: string, database = "app") => {
    const output = sql(
      `BEGIN; INSERT INTO orders (customer) VALUES (1); SELECT count(id), min(note), max(note), hex(max(picture)) FROM orders;
      ROLLBACK; SELECT * FROM a_labels;
      SELECT status FROM information_schema.events WHERE event_schema = database();
      SELECT unique_constraint_schema FROM information_schema.referential_constraints WHERE constraint_schema = database();`,
      database,
    );
    const event = database === "app" ? "ENABLED" : "DISABLED";
    expect(output.split("\n")).toEqual([`2\t${note}\\\\\t${note}\\\\\t000D0AFF`, note, event, database]);
  };

  /** The server that initializes the data does not listen. */
  async function untilListening() {
    const isListening = () => {
      try {
        return sql("SELECT @@skip_networking") === "0";
      } catch {
        return false;
      }
    };
    for (const endMs = Date.now() + 300_000; !isListening(); await Bun.sleep(1000))
      if (Date.now() > endMs) throw new Error("MariaDB has not started");
  }
  async function cutPower() {
    execFileSync("docker", ["kill", container]);
    execFileSync("docker", ["wait", container]);
    execFileSync("docker", ["start", container]);
    await untilListening();
  }

  beforeAll(async () => {
    if (image.startsWith("localhost:5000/"))
      execFileSync(`${import.meta.dirname}/../../../test/real_apps/images/build.sh`, ["mariadb"], { stdio: "inherit" });
    const flags = variables.map((one) => `--env=MARIADB_${one}`);
    execFileSync("docker", ["run", "--detach", "--network=none", `--name=${container}`, ...flags, image, "--log-bin"]);
    await untilListening();
    shop = await startShop("mariadb:10", (command) => startProcess(inContainer(command)));
    reset("new");
    dump = (await shop.wherry(["db", "dump", "shop"])).bytes;
  }, 1_800_000);
  afterAll(async () => {
    await shop?.stop();
    execFileSync("docker", ["rm", "--force", "--volumes", container]);
  });
  beforeEach(() => void reset("old"));

  test("an earlier password of root opens the data for a change", async () => {
    const logins = await readLogins(exec, "mariadb");
    const set = (user: string, password: string, earlier: string[]) =>
      setPassword(exec, "mariadb", realRandom, logins, { users: [user], password, earlier });
    const login = (user: string, password: string) => tryLogins(exec, "mariadb", "127.0.0.1", [{ user, password }]);
    expect(await set("root", "it's \\ é", [])).toEqual(["root"]);
    expect(await set("app", "new", [])).toEqual(["app"]);
    expect([await login("root", "it's \\ é"), await login("app", "new")]).toEqual(["accepted", "accepted"]);
    await set("root", "root", ["it's \\ é"]);
    await set("app", "app", []);
    expect([await login("root", "root"), await login("app", "app")]).toEqual(["accepted", "accepted"]);
  });

  test("only the right password logs in, also for a root that has only the socket", async () => {
    const login = (user: string, password: string) => tryLogins(exec, "mariadb", "127.0.0.1", [{ user, password }]);
    expect([await login("app", "app"), await login("app", "new")]).toEqual(["accepted", "refused"]);
    expect([await login("root", "root"), await login("root", "new")]).toEqual(["accepted", "refused"]);
  });

  test("the catalog says which columns an INSERT must give", async () => {
    sql(`CREATE TABLE t (ID int AUTO_INCREMENT PRIMARY KEY, sku varchar(9) NOT NULL, tax int NOT NULL DEFAULT 0,
      kind enum('é', 'it''s') NOT NULL); CREATE VIEW v AS SELECT sku FROM t;`);
    const { account, columns } = await readCatalog(exec, "mariadb");
    const lines = columns.map((one) => `${one.database} ${one.table}.${one.name} ${one.type} ${one.isRequired}`);
    expect(account).toBe("root");
    expect(lines.filter((line) => /^app [tv]\./.test(line))).toEqual([
      "app t.id int(11) false",
      "app t.sku varchar(9) true",
      "app t.tax int(11) false",
      "app t.kind enum('é','it''s') false",
      "app v.sku varchar(9) false",
    ]);
  });

  test("an import moves tables, sequences, views, routines, triggers and events, and keeps the old ones", async () => {
    const result = await shop.import(dump);
    expect(result).toMatchObject({ code: 0 });
    expectWhole("new");
    const [kept = "", ...leftovers] = others();
    expectWhole("old", kept);
    expect(leftovers).toEqual([]);
    expect(sql("SELECT DISTINCT definer FROM information_schema.views WHERE table_schema = 'app'")).toBe("app@%");
    expect(sql("SELECT count(*) FROM mysql.user WHERE user LIKE 'wherry%'")).toBe("0");

    const old = await shop.wherry(["db", "dump", "shop", "--database", kept]);
    const withCrlf = Buffer.from(old.bytes.toString("latin1").replaceAll("\n", "\r\n"), "latin1");
    expect(await shop.import(withCrlf)).toMatchObject({ code: 0 });
    expect(sql("SELECT * FROM a_labels, customer_ids")).toBe("old\t1");
  });

  test("a cut dump, and one that names the running database's tables, change nothing", async () => {
    expect((await shop.import(dump.subarray(0, dump.indexOf("UNLOCK TABLES")))).err).toContain("cut short");
    expect((await shop.import("DROP TABLE app.orders;")).err).toContain("nothing was changed: ERROR 1142");
    expectWhole("old");
    expect(others()).toEqual([]);
  });

  test("a blob that is too large for a statement in hexadecimal comes back", async () => {
    sql("CREATE TABLE files AS SELECT CAST(repeat(x'ff0141', 3000000) AS BINARY) AS content");
    const { bytes } = await shop.wherry(["db", "dump", "shop"]);
    const checksum = sql("SELECT md5(content) FROM files; DELETE FROM files");
    expect(await shop.import(bytes)).toMatchObject({ code: 0 });
    expect(sql("SELECT md5(content) FROM files")).toBe(checksum);
  });

  test("a power cut during the load changes nothing, and the next import drops what is left", async () => {
    async function* interrupted() {
      const at = dump.indexOf("UNLOCK TABLES");
      yield Buffer.concat([dump.subarray(0, at), Buffer.alloc(pieceBytes, "\n")]);
      const tables = "SELECT count(*) FROM information_schema.tables WHERE table_schema LIKE 'wherry%'";
      while (sql(tables) === "0") await Bun.sleep(200);
      await cutPower();
      yield dump.subarray(at);
    }
    const result = await shop.wherry(["db", "import", "shop", "-", "--yes"], interrupted());
    expect(result).toMatchObject({ code: 1, err: expect.stringContaining("nothing was changed") });
    await untilListening();
    expectWhole("old");
    expect(await shop.import(dump)).toMatchObject({ code: 0 });
    expect(others()).toEqual([expect.stringMatching(/^app_before/)]);
  });

  test.each([
    ["DO GET_LOCK", "old"],
    ["INSERT INTO", "old"],
    ["DROP TRIGGER IF EXISTS `app`", "old"],
    ["DROP EVENT IF EXISTS `app`", "old"],
    ["RENAME TABLE", "new"],
  ])("a power cut in the swap after %s is settled with the %s data", async (last, note) => {
    const loaded = loadedName("0123456789ab");
    const engine = new MariaDb(exec, undefined, realRandom);
    await engine.load(
      loaded,
      await engine.inspect(),
      (async function* () {
        yield dump;
      })(),
    );
    let isCut = false;
    const cut = new MariaDb(
      async function* (command, input) {
        if (isCut) throw new Error("the server is down");
        const text = `${Buffer.concat(await Array.fromAsync(input ?? []))}`;
        isCut = text.includes("DO GET_LOCK");
        yield* exec(command, [Buffer.from(isCut ? text.slice(0, text.indexOf(";", text.indexOf(last)) + 1) : text)]);
        if (isCut) throw new Error("the server is down");
      },
      undefined,
      realRandom,
    );
    await expect(cut.swap(loaded, "app", "app_before_1")).rejects.toMatchObject({ name: "SwapUnknownError" });
    await cutPower();
    expect((await engine.settle(loaded)).missing).toEqual([]);
    expectWhole(note);
    expect(others()).toEqual(note === "new" ? ["app_before_1"] : []);
    expect(await engine.isLoaded(loaded)).toBe(false);
  });
});

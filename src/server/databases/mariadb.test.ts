/** MARIADB_CONTAINER names a mariadb container with MARIADB_ROOT_PASSWORD, and the database and user app. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { realRandom } from "../../env/real/random.ts";
import { databaseCommand, shellScripts } from "../../wherry_api/deploy/database_clients.ts";
import { execWith } from "./container.ts";
import { startProcess, startShop } from "./databases.test_support.ts";
import { loadedName } from "./engine.ts";
import { MariaDb } from "./mariadb.ts";

const container = process.env.MARIADB_CONTAINER ?? "";

const schema = (note: string) => `
CREATE SEQUENCE numbers;
CREATE TABLE customers (id int PRIMARY KEY);
CREATE TABLE orders (id int DEFAULT nextval(numbers), customer int REFERENCES customers (id), note text, picture blob);
CREATE FUNCTION label() RETURNS text DETERMINISTIC RETURN '${note}';
CREATE VIEW z_labels AS SELECT label() AS label;
CREATE VIEW a_labels AS SELECT * FROM z_labels;
CREATE EVENT purge_orders ON SCHEDULE EVERY 1 YEAR DO DELETE FROM orders;
DELIMITER $$
CREATE TRIGGER app.sign BEFORE INSERT ON app.orders FOR EACH ROW BEGIN -- it's é
  SET NEW.note = '${note}\\\\';
END$$
DELIMITER ;
INSERT INTO customers VALUES (1); INSERT INTO orders (customer, picture) VALUES (1, x'000d0aff');`;

describe.skipIf(container === "")("dumps and imports (needs MARIADB_CONTAINER) (slow)", () => {
  let shop: Awaited<ReturnType<typeof startShop>>;
  let dump: Buffer = Buffer.alloc(0);
  const inContainer = (command: readonly string[]) => ["docker", "exec", "-i", container, ...command];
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

  beforeAll(async () => {
    shop = await startShop("mariadb:10", (command) => startProcess(inContainer(command)));
    reset("new");
    dump = Buffer.from((await shop.wherry(["db", "dump", "shop"])).out);
  });
  afterAll(() => shop?.stop());
  beforeEach(() => void reset("old"));

  test("an import moves tables, sequences, views, routines, triggers and events, and keeps the old ones", async () => {
    const result = await shop.import(dump);
    expect(result).toMatchObject({ code: 0 });
    expectWhole("new");
    const [kept = "", ...leftovers] = others();
    expectWhole("old", kept);
    expect(leftovers).toEqual([]);
    expect(sql("SELECT DISTINCT definer FROM information_schema.views WHERE table_schema = 'app'")).toBe("app@%");
    expect(sql("SELECT count(*) FROM mysql.user WHERE user LIKE 'wherry%'")).toBe("0");
  });

  test("a cut dump, and one that names the running database's tables, change nothing", async () => {
    expect((await shop.import(dump.subarray(0, dump.indexOf("UNLOCK TABLES")))).err).toContain("cut short");
    expect((await shop.import("DROP TABLE app.orders;")).err).toContain("nothing was changed: ERROR 1142");
    expectWhole("old");
    expect(others()).toEqual([]);
  });

  test.each([
    ["INSERT INTO", "old"],
    ["DROP TRIGGER IF EXISTS `app`", "old"],
    ["DROP EVENT IF EXISTS `app`", "old"],
    ["RENAME TABLE", "new"],
  ])("a swap that is cut after %s is settled with the %s data", async (last, note) => {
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
    if (process.env.MARIADB_KILL) {
      execFileSync("docker", ["restart", "-t0", "-sKILL", container]);
      while (
        await engine.inspect().then(
          () => false,
          () => true,
        )
      )
        await Bun.sleep(500);
    }
    expect((await engine.settle(loaded)).missing).toEqual([]);
    expectWhole(note);
    expect(others()).toEqual(note === "new" ? ["app_before_1"] : []);
    expect(await engine.isLoaded(loaded)).toBe(false);
  });
});

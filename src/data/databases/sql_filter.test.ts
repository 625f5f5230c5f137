import { describe, expect, test } from "bun:test";
import { mariadbRules } from "./mariadb_rules.ts";
import { postgresRules } from "./postgres_rules.ts";
import { type Rules, SqlFilter } from "./sql_filter.ts";

const postgres = () =>
  postgresRules({
    roles: { app: false, reader: false, Café: false, postgres: true },
    settings: ["statement_timeout"],
    ownSettings: ['search_path="$user", public'],
    availableExtensions: ["citext", "uuid-ossp"],
    extensionsSql: "",
  });
const mariadb = () => mariadbRules(["utf8mb4_general_ci"]);

async function filtered(rules: Rules, dump: string | Buffer, chunkBytes = Number.POSITIVE_INFINITY): Promise<Buffer> {
  const bytes = Buffer.from(dump);
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
  }
  return Buffer.concat(await Array.fromAsync(new SqlFilter(rules).apply(chunks(), "")));
}
const text = async (rules: Rules, dump: string) => (await filtered(rules, dump)).toString().trim();

const postgresDump = String.raw`--
-- PostgreSQL database dump
--
CREATE FUNCTION f() RETURNS text AS $body$ SELECT 'a'; DROP DATABASE app; $$ -- it's
\connect other
$body$ LANGUAGE sql;
CREATE TABLE "a;b" (price$1$ text DEFAULT E'it\'s ''\'; DROP ROLE x;', /* a /* nested; */ ' */ b text DEFAULT '\');
COPY "a;b" (a, b) FROM stdin;
DROP DATABASE app;	it's
\\.	\\connect other
-- PostgreSQL database dump complete
\.
COPY empty FROM stdin;
\.
-- PostgreSQL database dump complete`;

const mariadbDump = String.raw`-- MariaDB dump 10.19
/*!40101 SET NAMES utf8mb4 */;
CREATE TABLE ${"`a;'b`"} (a text COMMENT 'DEFINER=root@x') # it's
;
INSERT INTO t VALUES ('it\'s; USE other;','\\',"a\";",5--1,'utf8mb4_0900_ai_ci');
DELIMITER ;;
/*!50003 CREATE*/ /*!50003 TRIGGER t BEFORE INSERT ON t FOR EACH ROW BEGIN -- it's
  SET NEW.a = ';;'; GRANT ALL ON x TO y; END */;;
DELIMITER ;
-- Dump completed on 2027-01-01`;

describe.each([
  ["PostgreSQL", postgres, postgresDump],
  ["MariaDB", mariadb, mariadbDump],
])("a dump of %s", (_, rules, dump) => {
  test("keeps its strings, bodies, comments and rows, wherever a chunk ends", async () => {
    // The filter holds back the last kilobyte, so the padding brings each chunk's end into the dump.
    const padded = `${dump}\n${"-".repeat(2)} ${"x".repeat(1100)}`;
    const expected = rules === mariadb ? padded.replace(/^--.*/gm, "") : padded;
    for (const size of [1, 2, 3, 5, 7, 64, 1025])
      expect(`${await filtered(rules(), padded, size)}`).toBe(`${expected}\n`);
  });

  test("is refused if it is cut anywhere between its opening and its closing comment", async () => {
    const start = dump.indexOf("\n", dump.indexOf("dump"));
    const end = dump.lastIndexOf("complete");
    for (let length = start; length < end; length++)
      await expect(filtered(rules(), dump.slice(0, length))).rejects.toThrow("cut short");
  });

  test("is refused by the other engine", async () => {
    await expect(filtered(rules === postgres ? mariadb() : postgres(), dump)).rejects.toThrow("the dump is from");
  });

  test("keeps bytes that are not UTF-8, and a statement that is too long to hold", async () => {
    const row = Buffer.concat([Buffer.from("INSERT INTO t VALUES ('"), Buffer.alloc(600_000, "e985a0", "hex")]);
    const whole = Buffer.concat([row, Buffer.from("');")]);
    expect((await filtered(rules(), whole, 50_000)).subarray(0, -1).equals(whole)).toBe(true);
  });
});

test("long rows of COPY pass unchanged, and their end is found, wherever a chunk ends", async () => {
  const rows = `CREATE TABLE t (); COPY t FROM stdin;\n${"DROP ROLE x;\t\\\\.\n".repeat(150)}\\.\n`;
  const padding = `-- ${"x".repeat(1100)}`;
  for (const size of [3, 4, 5, 6, 7, 11, 500, 1300])
    expect(await filtered(postgres(), `${rows}DROP ROLE x;${padding}`, size).then(String)).toBe(`${rows}${padding}\n`);
});

describe("PostgreSQL's rules", () => {
  test.each([
    "CREATE DATABASE shop WITH TEMPLATE = template0;",
    "DROP DATABASE IF EXISTS app;",
    "ALTER DATABASE app SET search_path TO 'x';",
    "COMMENT ON DATABASE app IS 'x';",
    "UPDATE pg_catalog.pg_database SET datistemplate = false WHERE datname = 'template1';",
    "CREATE ROLE heroku;",
    "ALTER ROLE app WITH PASSWORD 'x';",
    "GRANT reader TO app GRANTED BY postgres;",
    "GRANT CONNECT ON DATABASE app TO reader;",
    "ALTER TABLE public.t OWNER TO u8f3k;",
    "ALTER FUNCTION public.f(a integer) OWNER TO postgres;",
    "GRANT SELECT ON TABLE public.t TO analyst;",
    "REVOKE ALL ON SCHEMA public FROM rdsadmin;",
    "ALTER DEFAULT PRIVILEGES FOR ROLE u8f3k IN SCHEMA public GRANT SELECT ON TABLES  TO reader;",
    "SET SESSION AUTHORIZATION 'u8f3k';",
    "SET default_tablespace = fast;",
    "SET transaction_timeout = 0;",
    "CREATE EVENT TRIGGER log_create_ext ON ddl_command_end EXECUTE FUNCTION _heroku.create_ext();",
    "\\connect app",
    "\\restrict abc",
    "\\unrestrict abc",
    "\ufeff",
  ])("drops %s", async (statement) => {
    expect(await text(postgres(), statement)).toBe("");
  });

  test.each([
    "ALTER TABLE public.t OWNER TO app;",
    'ALTER TABLE public.t OWNER TO "Café";',
    "GRANT SELECT(id),UPDATE(id) ON TABLE public.t TO reader WITH GRANT OPTION;",
    "REVOKE ALL ON FUNCTION public.f() FROM PUBLIC;",
    "ALTER DEFAULT PRIVILEGES FOR ROLE postgres GRANT SELECT ON TABLES  TO reader;",
    "CREATE USER MAPPING FOR app SERVER s;",
    "SET statement_timeout = 0;",
    "SET CONSTRAINTS ALL DEFERRED;",
    "DROP TABLE scratch;",
  ])("keeps %s", async (statement) => {
    expect(await text(postgres(), statement)).toBe(statement);
  });

  test("drops what --clean puts before the first object, and keeps the line numbers", async () => {
    const lines = ["-- PostgreSQL database dump", "ALTER TABLE t\nDROP CONSTRAINT c;", "DROP TABLE t;", "-- Name: t"];
    const end = "DROP TABLE later;\n-- PostgreSQL database dump complete";
    expect(await text(postgres(), [...lines, end].join("\n"))).toBe(`${lines[0]}\n\n\n\n${lines[3]}\n${end}`);
  });

  test.each([
    ["\\! date", "psql's command \\!"],
    ["SELECT 1 \\gexec", "psql's command \\gexec"],
    ["\\connect a\nCREATE TABLE t ();\n\\connect b\nCREATE TABLE u ();", "several databases, a and b"],
    ["CREATE TABLE t ()", "ends within a statement"],
    ["CREATE TABLE t (); COPY t FROM stdin;\n1\n", "ends within a statement"],
    ["COPY t FROM stdin;\n1\n\\.\n", "rows, but does not create their table"],
  ])("refuses %j", async (dump, message) => {
    await expect(filtered(postgres(), dump)).rejects.toThrow(message);
  });
});

test("long runs of spaces and of keywords pass without stalling the server", async () => {
  const filler = [" ".repeat(60_000), " TO a, GRANT TRIGGER ".repeat(3000)];
  for (const start of ["ALTER", "ALTER DEFAULT PRIVILEGES", "CREATE"])
    for (const rules of [postgres, mariadb])
      for (const dump of filler.map((one) => `${start}${one}();`)) expect(await text(rules(), dump)).toBe(dump);
});

test.each([
  ["phpMyAdmin", "START TRANSACTION;", "COMMIT;"],
  [
    "HeidiSQL",
    "/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;",
    "/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;",
  ],
  ["Adminer", "-- Adminer 4.8.1 MySQL 8.2.0 dump", "-- 2027-01-01 12:00:00"],
])("a dump of %s is refused if it is cut between two statements", async (_, start, end) => {
  const cut = `${start}\nCREATE TABLE t (a int);\n`;
  await expect(filtered(mariadb(), cut)).rejects.toThrow("cut short");
  expect(await text(mariadb(), cut + end)).toContain("CREATE TABLE t");
});

describe("MariaDB's rules", () => {
  test.each([
    ["/*M!999999\\- enable the sandbox mode */ ", ""],
    ["/*!40000 DROP DATABASE IF EXISTS `app`*/;", ""],
    ["CREATE DATABASE /*!32312 IF NOT EXISTS*/ `app`;", ""],
    ["USE `app`;", ""],
    ["DO 1;\r\n/* end */\r\nDELIMITER $$\r\nDO\r\n2$$", "DO 1;\n\nDELIMITER $$\nDO\r\n2$$"],
    ["SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'a:1-5';", ""],
    ["SET @@SESSION.SQL_LOG_BIN= 0;", ""],
    ["CREATE DEFINER=`a`@`%` PROCEDURE p() DO 1;", "CREATE  PROCEDURE p() DO 1;"],
    [
      "/*!50001 CREATE */ /*!50013 DEFINER=`a`@`%` */ /*!50001 VIEW v */;",
      "/*!50001 CREATE */ /*!50013  */ /*!50001 VIEW v */;",
    ],
    ["CREATE TABLE t (a int DEFAULT nextval(`shop`.`s`));", "CREATE TABLE t (a int DEFAULT nextval(`s`));"],
    ["CREATE TABLE t (a int) COLLATE=utf8mb4_0900_ai_ci;", "CREATE TABLE t (a int) COLLATE=utf8mb4_unicode_520_ci;"],
  ])("turns %s into %j", async (statement, expected) => {
    expect(await text(mariadb(), statement)).toBe(expected);
  });

  test("refuses tables in two databases", async () => {
    const dump = "USE `a`; CREATE TABLE t (a int); USE `b`; CREATE TABLE t (a int);";
    await expect(filtered(mariadb(), dump)).rejects.toThrow("several databases, a and b");
  });
});

test.each([
  ["ALTER TABLE ONLY public.t ALTER COLUMN a SET (pg_attver=155445224);", ""],
  [`ALTER FOREIGN TABLE ONLY t ALTER COLUMN "a (b)" SET (pg_attver='1');`, ""],
  ["ALTER TABLE t ALTER COLUMN a SET (n_distinct=5, pg_attver=1);", "ALTER TABLE t ALTER COLUMN a SET (n_distinct=5);"],
  ["ALTER TABLE t ALTER COLUMN a SET (pg_attver=1,n_distinct=5);", "ALTER TABLE t ALTER COLUMN a SET (n_distinct=5);"],
  ["ALTER TABLE t ADD CHECK (pg_attver = 1);", "ALTER TABLE t ADD CHECK (pg_attver = 1);"],
])("%s loses only the column's marker", async (dump, expected) => expect(await text(postgres(), dump)).toBe(expected));

test.each([
  ["CREATE EXTENSION IF NOT EXISTS vector WITH SCHEMA public;", "--with pgvector"],
  ['create extension "postgis";', "needs the extension postgis"],
  ["CREATE EXTENSION TimescaleDB;", "timescaledb_pre_restore()"],
])("%s is refused with the way forward", (dump, advice) => expect(text(postgres(), dump)).rejects.toThrow(advice));

test("the settings of a dump's database are named, unless the current one has them", async () => {
  const rules = postgres();
  const dump = `ALTER DATABASE shop SET "TimeZone" TO 'Europe/Berlin'; ALTER DATABASE shop SET search_path TO '$user', 'public';
    ALTER ROLE app IN DATABASE "my shop" SET work_mem TO '8MB';`;
  expect(await text(rules, dump)).toBe("");
  expect([...rules.droppedSettings]).toEqual(["timezone", "work_mem"]);
});

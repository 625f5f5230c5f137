/** Dumps and imports with MariaDB's own programs. MySQL has only the dump. */
import { describeError } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { peek } from "../../protocols/compression.ts";
import type { DatabaseFacts, Settled } from "../../wherry_api/deploy/database_api.ts";
import { databaseCommand } from "../../wherry_api/deploy/database_clients.ts";
import { type Chunks, type Exec, endOf, markEnd, textOf, untilEndMark } from "./container.ts";
import {
  busyError,
  type DatabaseEngine,
  isPostgresArchive,
  loadedPattern,
  noTablesError,
  SwapUnknownError,
  uncheckedNote,
} from "./engine.ts";
import {
  createObjects,
  dropSql,
  literal,
  mariadbIdentifier,
  type Query,
  readObjects,
  type StoredObject,
} from "./mariadb_objects.ts";
import { definer, mariadbRules } from "./mariadb_rules.ts";
import { SqlFilter } from "./sql_filter.ts";

/** `--binary-mode` turns off the client's own commands, apart from DELIMITER. */
const flags =
  "-NB --binary-mode --comments --default-character-set=utf8mb4 --max-allowed-packet=1G --loose-skip-print-query-on-error";
const queryScript = `exec "$client" -u"$user" ${flags} "$@"`;
const loadScript = `MYSQL_PWD=$2 exec "$client" -u"$1" ${flags} --database="$1"`;
const dumpScript = `"$(command -v mariadb-dump || echo mysqldump)" -u"$user" --default-character-set=utf8mb4 \\
  --single-transaction --routines --events --max-allowed-packet=1G "$@" -- "$database" && ${markEnd}`;
/** Both need rights that the app's user lacks, and a dump that sets GTIDs cannot be loaded into its own server. */
const mysqlDumpFlags = ["--no-tablespaces", "--set-gtid-purged=OFF"];

/**
 * The names of the table in the loaded database that has the definitions of both sides. The swap's RENAME includes it,
 * and an undo renames it too, so only one of them can happen.
 */
const marks = { loaded: "wherry_loaded", swapped: "wherry_swapped", undone: "wherry_undone" } as const;
const noRootProblem =
  'an import needs the root password, because it loads into a second database. MARIADB_ROOT_PASSWORD is not set, or the database refuses it. If you have changed that variable, set its earlier value again, because a database reads it only when it is created. If the password is random or lost, see "Databases" in the manual';
const mysqlProblem =
  "Wherry cannot replace a MySQL database in one step. To load the dump by hand, save the current data with wherry db dump, stop the app's other services, and run: wherry db shell APP <dump.sql";
const escapes: Readonly<Record<string, string>> = { n: "\n", t: "\t", 0: "\0" };

export class MariaDb implements DatabaseEngine {
  readonly #exec: Exec;
  readonly #database: string | undefined;
  readonly #random: Random;
  readonly #engine: "mariadb" | "mysql";

  constructor(exec: Exec, database: string | undefined, random: Random, engine: "mariadb" | "mysql" = "mariadb") {
    this.#engine = engine;
    this.#exec = exec;
    this.#database = database;
    this.#random = random;
  }

  async inspect(): Promise<DatabaseFacts> {
    const sql = `SELECT VERSION(), CURRENT_USER(); SHOW DATABASES;
      SELECT table_schema, coalesce(sum(data_length + index_length), 0) FROM information_schema.tables GROUP BY 1;`;
    const [[database = ""] = [], [version = "", user = ""] = [], ...rows] = rowsOf(
      await textOf(this.#run(`printf '%s\\n' "$database"; ${queryScript}`, [], [Buffer.from(sql)])),
    );
    const own = rows.filter(([name = ""]) => !/^(information_schema|performance_schema|mysql|sys)$/.test(name));
    const sizes = new Map(
      own.flatMap(([name, bytes]) => (bytes === undefined ? [] : [[name, Number(bytes)] as const])),
    );
    return {
      engine: this.#engine,
      version,
      database,
      hasTables: sizes.has(database),
      bytes: sizes.get(database) ?? 0,
      ...(!user.startsWith("root@") && { importProblem: noRootProblem }),
      ...(this.#engine === "mysql" && { importProblem: mysqlProblem }),
      databases: own.flatMap((row) => (row.length === 1 ? row : [])),
      totalBytes: [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0),
    };
  }

  dump(isCustom: boolean): Chunks {
    if (isCustom) throw new Error("only PostgreSQL has a custom format. Leave out --format");
    return untilEndMark(this.#run(dumpScript, this.#engine === "mysql" ? mysqlDumpFlags : []));
  }

  async load(loaded: string, { database }: DatabaseFacts, dump: Chunks): Promise<string[]> {
    const { head, chunks } = await peek(dump, 16);
    if (isPostgresArchive(head)) throw new Error("the dump is from PostgreSQL, but this is MariaDB");
    const password = this.#random.bytes(24).toHex();
    await this.#discardEarlier();
    const [[needsSuper] = [], ...collations] = await this.#query(`${await this.#createSql(loaded, database)}
      CREATE USER ${loaded}@localhost IDENTIFIED BY '${password}'; GRANT ALL ON ${loaded}.* TO ${loaded}@localhost;
      SELECT @@log_bin AND NOT @@log_bin_trust_function_creators;
      SELECT collation_name FROM information_schema.collations;`);
    // With a binary log, no other user may create a trigger or a function. This right ends with the user.
    if (needsSuper === "1") await this.#query(`GRANT SUPER ON *.* TO ${loaded}@localhost;`);
    const rules = mariadbRules(collations.flat());
    const filter = new SqlFilter(rules);
    const sql = filter.apply(chunks, `DELIMITER ;\nSELECT '${loaded}', @@in_transaction;\n`);
    const lastOutput = await endOf(this.#run(loadScript, [loaded, password], sql));
    if (lastOutput.includes(`${loaded}\t1`)) throw new Error("the dump is cut short: it ends within a transaction");
    if (!lastOutput.includes(`${loaded}\t0`)) throw new Error("mariadb did not get the whole dump");
    const tables = await this.#tables(loaded);
    if (tables.length === 0) throw noTablesError();
    await this.#query(`USE ${loaded}; ANALYZE TABLE ${tables.map(mariadbIdentifier).join()};
      CREATE TABLE ${marks.loaded} (n INT PRIMARY KEY, side TEXT, type TEXT, name TEXT, script LONGTEXT)
        ENGINE InnoDB CHARACTER SET utf8mb4;`);
    const replaced = [...rules.replacedCollations].join(", ");
    return [
      ...(filter.isCheckable ? [] : [uncheckedNote]),
      ...(replaced === "" ? [] : [`this version lacks MySQL's collations, and uses ${replaced}`]),
    ];
  }

  async isLoaded(loaded: string): Promise<boolean> {
    return (await this.#tables(loaded)).includes(marks.loaded);
  }

  async discard(loaded: string): Promise<void> {
    // After a swap has begun, only `settle` knows whether the definitions are still needed.
    const tables = await this.#tables(loaded);
    if (tables.includes(marks.swapped) || tables.includes(marks.undone)) return;
    await this.#query(`KILL USER ${loaded};`).catch(() => undefined);
    await this.#settle(loaded);
  }

  async swap(loaded: string, database: string, kept: string): Promise<boolean> {
    const failure = await this.#swap(loaded, database, kept).catch((error: unknown) => describeError(error));
    const { isSwapped, isKept } = await this.#settle(loaded).catch(() => {
      if (failure !== undefined) throw new SwapUnknownError(failure);
      // The end of the pause settles again, and reports what is missing.
      return { isSwapped: true, isKept: true };
    });
    if (failure !== undefined && !isSwapped) throw new Error(failure);
    return isKept;
  }

  async settle(loaded: string): Promise<Settled> {
    const { missing, savedIn } = await this.#settle(loaded);
    return { missing, savedIn };
  }

  async #swap(loaded: string, database: string, kept: string): Promise<undefined> {
    const old = await readObjects(this.#query, database);
    const next = await readObjects(this.#query, loaded);
    // The load's user is temporary, so the new objects belong to the app's user.
    const [[user = "", host = ""] = ["root", "localhost"]] = await this.#query(
      `SELECT user, host FROM mysql.db WHERE ${literal(database)} LIKE db AND trigger_priv = 'Y' AND host <> '';`,
    );
    const withDefiner = (script: string) =>
      script.replace(definer, () => `DEFINER=${mariadbIdentifier(user)}@${mariadbIdentifier(host)}`);
    const rows = [
      ["live", "DATABASE", database, ""],
      ["kept", "DATABASE", kept, ""],
      ...old.map(({ type, name, script }) => ["old", type, name, script]),
      ...next.map(({ type, name, script }) => ["new", type, name, withDefiner(script)]),
    ];
    const moves = async (from: string, to: string) =>
      (await this.#tables(from))
        .filter((table) => from !== loaded || table !== marks.loaded)
        .map((table) => [from, to].map((one) => `${mariadbIdentifier(one)}.${mariadbIdentifier(table)}`).join(" TO "));
    const renames = [...(await moves(database, kept)), ...(await moves(loaded, database))];
    await this.#query(`DO GET_LOCK('${loaded}', 0); SET lock_wait_timeout = 20; BEGIN;
      ${rows.map((row, n) => `INSERT INTO ${loaded}.${marks.loaded} VALUES (${n}, ${row.map(literal)});`).join("\n")}
      COMMIT; ${await this.#createSql(kept, database)} ${dropSql(loaded, next)} ${dropSql(database, old)}
      RENAME TABLE ${loaded}.${marks.loaded} TO ${loaded}.${marks.swapped}, ${renames.join(",\n")};`);
  }

  /** Decides a swap that has not happened against it, and gives each database the objects of its tables. */
  async #settle(loaded: string): Promise<Settled & { readonly isSwapped: boolean; readonly isKept: boolean }> {
    await this.#query(`DELIMITER ;;
      BEGIN NOT ATOMIC
        DECLARE CONTINUE HANDLER FOR 1049, 1146 BEGIN END;
        IF NOT GET_LOCK('${loaded}', 25) THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the swap is still running'; END IF;
        RENAME TABLE ${loaded}.${marks.loaded} TO ${loaded}.${marks.undone};
      END;;`);
    const mark = (await this.#tables(loaded)).find((table) => table === marks.swapped || table === marks.undone);
    const rows = mark ? await this.#query(`SELECT side, type, name, script FROM ${loaded}.${mark} ORDER BY n;`) : [];
    const of = (wanted: string): StoredObject[] =>
      rows.flatMap(([side, type = "", name = "", script = ""]) => (side === wanted ? [{ type, name, script }] : []));
    const live = of("live")[0]?.name;
    const kept = of("kept")[0]?.name;
    const isSwapped = mark === marks.swapped;
    const missing = live === undefined ? [] : await createObjects(this.#query, live, of(isSwapped ? "new" : "old"));
    const isKept = kept !== undefined && (await this.#tables(kept)).length > 0;
    if (isKept) await createObjects(this.#query, kept, of("old").map(forKeptDatabase));
    const unneeded = [...(kept !== undefined && !isKept ? [kept] : []), ...(missing.length === 0 ? [loaded] : [])];
    const drops = unneeded.map((name) => `DROP DATABASE IF EXISTS ${mariadbIdentifier(name)};`);
    // The user has stayed until now, because a view cannot be read if a function's definer is missing.
    await this.#query(`DROP USER IF EXISTS ${loaded}@localhost; ${drops.join("")}`);
    return { isSwapped, isKept, missing, savedIn: `${loaded}.${mark}` };
  }

  async #discardEarlier(): Promise<void> {
    const [[sessions] = [], ...earlier] = await this.#query(`
      SELECT count(*) FROM information_schema.processlist WHERE user RLIKE '${loadedPattern}';
      SELECT schema_name FROM information_schema.schemata WHERE schema_name RLIKE '${loadedPattern}';`);
    if (sessions !== "0") throw busyError();
    for (const name of earlier.flat()) await this.discard(name);
  }

  async #createSql(name: string, like: string): Promise<string> {
    const [[collation = ""] = []] = await this.#query(`USE ${mariadbIdentifier(like)}; SELECT @@collation_database;`);
    return `CREATE DATABASE ${mariadbIdentifier(name)} COLLATE ${mariadbIdentifier(collation)};`;
  }

  /** Includes sequences. Empty if there is no such database. */
  async #tables(database: string): Promise<string[]> {
    const condition = `table_schema = ${literal(database)} AND table_type <> 'VIEW'`;
    return (await this.#query(`SELECT table_name FROM information_schema.tables WHERE ${condition};`)).flat();
  }

  /** An empty answer can lead to a DROP DATABASE, so a last row proves that none was lost. */
  readonly #query: Query = async (sql, ...args) => {
    const input = Buffer.from(`SET sql_mode = '';\n${sql}\nDELIMITER ;\nSELECT 'end';\n`);
    const rows = rowsOf(await textOf(this.#run(queryScript, args, [input])));
    if (rows.pop()?.[0] !== "end") throw new Error("the answer of mariadb was cut short");
    return rows;
  };

  #run(script: string, args: string[], input?: Parameters<Exec>[1]): Chunks {
    return this.#exec(databaseCommand(this.#engine, this.#database, script, ...args), input);
  }
}

/** A view whose definer has no rights there is dumped with the database's name. An event would change the kept data. */
function forKeptDatabase({ type, name, script }: StoredObject): StoredObject {
  const own = script.replace(definer, "");
  return { type, name, script: type === "EVENT" ? own.replace("PRESERVE ENABLE", "PRESERVE DISABLE") : own };
}

const rowsOf = (output: string): string[][] =>
  output
    .split("\n")
    .slice(0, -1)
    .map((line) => line.split("\t").map((field) => field.replace(/\\(.)/g, (_, one: string) => escapes[one] ?? one)));

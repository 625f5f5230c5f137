/** Dumps and imports with PostgreSQL's own programs. */
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import { peek } from "../../protocols/compression.ts";
import { DatabaseFacts } from "../../wherry_api/deploy/database_api.ts";
import { databaseCommand } from "../../wherry_api/deploy/database_clients.ts";
import { lackedExtensionAdvice, timescale, timescaleImportProblem } from "../../wherry_api/deploy/extensions.ts";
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
import { withOriginalLineEndings } from "./line_endings.ts";
import { postgresRules } from "./postgres_rules.ts";
import { SqlFilter } from "./sql_filter.ts";

export const postgresIdentifier = (name: string) => `"${name.replaceAll('"', '""')}"`;
const literal = (text: string) => `E'${text.replace(/['\\]/g, "$&$&")}'`;

/** Neither a database's own settings nor its objects change what these sessions do. */
const options = "-c statement_timeout=0 -c default_transaction_read_only=off -c client_min_messages=error";
const psql = "psql -XqAtw -v ON_ERROR_STOP=1";
/** `--create` prints the database's settings. `cat` reads past the last table, so that the end is checked too. */
const restore = `pg_restore --create -f - && cat >/dev/null && ${markEnd}`;

export const postgresScripts = {
  query: `own=$PGDATABASE; export PGDATABASE="$1" PGCLIENTENCODING=UTF8
PGOPTIONS="${options} -c search_path=pg_catalog" exec ${psql} -v own="$own"`,
  extensions: `export PGCLIENTENCODING=UTF8 PGOPTIONS="${options} -c search_path=pg_catalog"
names=$(${psql} -d template1 -c "SELECT datname FROM pg_database
  WHERE datallowconn AND datconnlimit <> -2 AND datname !~ '$1'") || exit
printf '%s\\n' "$names" | while IFS= read -r name; do
  PGDATABASE=$name ${psql} -c "SELECT json_build_object('name', extname, 'database', current_database())
    FROM pg_extension WHERE extname <> 'plpgsql'" || exit
done`,
  dump: `pg_dump -w --format="$1" && ${markEnd}`,
  load: `PGDATABASE="$1" PGOPTIONS="${options} $2" exec ${psql} -f -`,
  restore,
  // At the end of a cut tar archive, pg_restore loops forever. What `yes` prints makes it fail instead.
  restoreTar: `{ cat; yes; } 2>/dev/null | ${restore}`,
} as const;

const extensionsQuery = `SELECT string_agg(format('%sSET ROLE NONE; CREATE EXTENSION IF NOT EXISTS %I SCHEMA %I CASCADE; RESET ROLE; ',
    CASE WHEN nspname !~ '^pg_' THEN format('CREATE SCHEMA IF NOT EXISTS %I; ', nspname) END, extname, nspname), '' ORDER BY e.oid)
  FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace WHERE extname <> 'plpgsql';`;
const userTables = `pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p', 'm', 'f') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')`;
/**
 * The app's role. An app may log in with a role that does not own its database, so this is the
 * ordinary role with the most tables, or the only one that may create some if there are none, or else the owner.
 */
const appRoleQuery = `SELECT coalesce(
  (SELECT rolname FROM pg_roles WHERE NOT rolsuper AND oid = (SELECT mode() WITHIN GROUP (ORDER BY relowner) FROM ${userTables})),
  (SELECT min(rolname::text) FROM pg_roles r WHERE NOT rolsuper AND rolcanlogin AND NOT EXISTS (SELECT FROM ${userTables})
    AND has_database_privilege(r.oid, d.oid, 'CREATE') HAVING count(*) = 1),
  pg_get_userbyid(datdba)) FROM pg_database d WHERE datname = current_database();`;
const oidOf = (database: string) => `(SELECT oid FROM pg_database WHERE datname = ${literal(database)})`;

const Server = z.object({
  roles: z.record(z.string(), z.boolean()),
  settings: z.array(z.string()),
  ownSettings: z.array(z.string()),
  availableExtensions: z.array(z.string()),
  isBusy: z.boolean(),
});

export class Postgres implements DatabaseEngine {
  readonly #exec: Exec;
  readonly #database: string | undefined;

  constructor(exec: Exec, database: string | undefined) {
    this.#exec = exec;
    this.#database = database;
  }

  async inspect(): Promise<DatabaseFacts> {
    const summary = this.#query(`SELECT json_strip_nulls(json_build_object(
      'engine', 'postgres', 'version', split_part(current_setting('server_version'), ' ', 1), 'database', :'own',
      'databases', coalesce(json_agg(datname ORDER BY datname), '[]'), 'totalBytes', coalesce(sum(bytes), 0),
      'bytes', coalesce(sum(bytes) FILTER (WHERE datname = :'own'), 0),
      'hasTables', false, 'walLevel', current_setting('wal_level'),
      'ownArchiver', (SELECT max(nullif(setting, '')) FROM (SELECT DISTINCT ON (lower(name)) setting FROM pg_file_settings
        WHERE lower(name) IN ('archive_command', 'archive_library') ORDER BY lower(name), seqno DESC) last)))
      FROM pg_database, pg_database_size(oid) bytes WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2;`);
    const listing = textOf(this.#run("extensions", [loadedPattern]))
      .then((lines) => lines.match(/^\{.*/gm)?.map((line): unknown => JSON.parse(line)) ?? [])
      .catch(() => undefined);
    const own = DatabaseFacts.parse(JSON.parse(await summary));
    const hasTables = own.databases.includes(own.database) && (await this.#hasTables(own.database));
    const facts = DatabaseFacts.parse({ ...own, hasTables, extensions: await listing });
    const withTimescale = facts.extensions?.find(({ name }) => name === timescale);
    return {
      ...facts,
      importProblem: withTimescale && timescaleImportProblem(`the database ${withTimescale.database}`),
    };
  }

  dump(isCustom: boolean): Chunks {
    return untilEndMark(this.#run("dump", [isCustom ? "custom" : "plain"]));
  }

  async load(loaded: string, { database }: DatabaseFacts, dump: Chunks): Promise<string[]> {
    const json = await this.#query(`SELECT json_build_object(
      'roles', (SELECT json_object_agg(rolname, rolsuper) FROM pg_roles),
      'settings', (SELECT json_agg(lower(name)) FROM pg_settings),
      'ownSettings', ARRAY(SELECT unnest(setconfig) FROM pg_db_role_setting WHERE setdatabase = ${oidOf(database)}),
      'availableExtensions', ARRAY(SELECT name FROM pg_available_extensions),
      'isBusy', EXISTS (SELECT FROM pg_stat_activity WHERE datname ~ '${loadedPattern}' AND usename IS NOT NULL));`);
    const server = Server.parse(JSON.parse(json));
    if (server.isBusy) throw busyError();
    const [extensionsSql, appRole] = await Promise.all([
      this.#query(extensionsQuery, database),
      this.#query(appRoleQuery, database),
    ]);
    await this.#query(discardSql(loadedPattern) + createSql(loaded, database));
    const rules = postgresRules({ ...server, extensionsSql });
    const filter = new SqlFilter(rules);
    // DISCARD ALL fails in a transaction that the dump has left open, which psql would roll back without a word.
    const sql = filter.apply(await this.#asSql(dump), `DISCARD ALL; ANALYZE; SELECT '${loaded}';\n`);
    // A superuser needs no stand-in, and no object has to change hands.
    const role = server.roles[appRole] ? appRole.replace(/[\\ ]/g, "\\$&") : loaded;
    const lastOutput = await endOf(this.#run("load", [loaded, `-c role=${role}`], sql)).catch(explainLoadError);
    if (!lastOutput.includes(loaded)) throw new Error("psql did not get the whole dump");
    const [hasTables, before, after, mayCreate] = await Promise.all([
      this.#hasTables(loaded),
      this.#readers(database),
      this.#readers(loaded),
      this.#query(`SELECT ${mayCreateIn(appRole)} FROM ${publicSchema};`, database).then((answer) => answer === "t"),
    ]);
    if (!hasTables) throw noTablesError();
    // A dump that names both says what the app may do. As an owner, the app would bypass its grants and row policies.
    const [superuser] = role === loaded && rules.namedRoles.has(appRole) ? rules.owningSuperusers : [];
    const owner = superuser ?? appRole;
    await this.#query((mayCreate ? allowCreateSql(appRole) : "") + finishSql(loaded, database, owner), loaded);
    const missing = [...rules.missingRoles].join(", ");
    const dropped = [...rules.droppedSettings].join(", ");
    const toKeep = `To keep one, run this in wherry db shell: ALTER DATABASE ${postgresIdentifier(database)} SET NAME TO VALUE`;
    return [
      ...(filter.isCheckable ? [] : [uncheckedNote]),
      ...(dropped === "" ? [] : [`the dump's settings for its database are left out: ${dropped}. ${toKeep}`]),
      ...(missing === ""
        ? []
        : [
            `the dump names roles that do not exist here: ${missing}. Their grants are dropped, and any objects go to the role ${owner}`,
          ]),
      ...before
        .filter((one) => one !== owner && !after.includes(one))
        .map(
          (one) =>
            `the role ${one} can read none of the new tables. Grant what it needs, such as: GRANT SELECT ON ALL TABLES IN SCHEMA public TO ${postgresIdentifier(one)}`,
        ),
    ];
  }

  /** The role is created before the database, and dropped last, so its absence is the mark. */
  async isLoaded(loaded: string): Promise<boolean> {
    const exists = `EXISTS (SELECT FROM pg_database WHERE datname = '${loaded}' AND datconnlimit <> -2)`;
    return (await this.#query(`SELECT ${exists} AND to_regrole('${loaded}') IS NULL;`)) === "t";
  }

  async discard(loaded: string): Promise<void> {
    await this.#query(discardSql(`^${loaded}$`));
  }

  async swap(loaded: string, database: string, kept: string): Promise<boolean> {
    const rename = () => this.#rename(loaded, database, kept);
    // A rename waits only 5 s for sessions to end. A second one changes nothing, because `kept` exists then.
    await rename()
      .catch(rename)
      .catch(async (error: unknown) => {
        // After that, a rename whose answer was lost has either committed, or no longer can.
        const sql = `${discardSql(`^${loaded}$`)} SELECT 'swapped' FROM pg_database WHERE datname = ${literal(kept)};`;
        const outcome = await this.#query(sql).catch(() => Promise.reject(new SwapUnknownError(describeError(error))));
        if (!outcome.endsWith("swapped")) throw error;
      });
    const dropIfEmpty = async () => {
      if (await this.#hasTables(kept)) return true;
      await this.#query(`DROP DATABASE ${postgresIdentifier(kept)};`);
      return false;
    };
    return dropIfEmpty().catch(() => true);
  }

  async settle() {
    return { missing: [] };
  }

  async #rename(loaded: string, database: string, kept: string): Promise<void> {
    let isRenaming = true;
    const renamed = this.#query(`BEGIN; SET LOCAL lock_timeout = '20s';
      ALTER DATABASE ${postgresIdentifier(database)} RENAME TO ${postgresIdentifier(kept)};
      ALTER DATABASE ${loaded} RENAME TO ${postgresIdentifier(database)}; COMMIT;`).finally(() => {
      isRenaming = false;
    });
    // The names are looked up again in each round, so no session of the new database is ended after the commit.
    const round = `SELECT count(pg_terminate_backend(pid)), pg_sleep(0.1) FROM pg_stat_activity
      WHERE datid IN (${oidOf(database)}, ${oidOf(loaded)}) AND ${oidOf(loaded)} IS NOT NULL;`;
    const endSessions = async () => {
      while (isRenaming) await this.#query(round.repeat(5));
    };
    await Promise.allSettled([renamed, endSessions()]);
    await renamed;
  }

  async #asSql(dump: Chunks): Promise<Chunks> {
    const { head, chunks } = await peek(dump, 16);
    if (!isPostgresArchive(head)) return withOriginalLineEndings(chunks);
    const output = untilEndMark(
      head.includes("PGDMP") ? this.#run("restore", [], chunks) : this.#run("restoreTar", [], wholeTar(chunks)),
    );
    return (async function* () {
      try {
        yield* output;
      } catch (error) {
        if (!describeError(error).includes("unsupported version")) throw error;
        throw new Error(
          "the dump is from a later PostgreSQL. Convert it to SQL with that version: pg_restore -f dump.sql FILE",
        );
      }
    })();
  }

  async #hasTables(database: string): Promise<boolean> {
    return (await this.#query(`SELECT EXISTS (SELECT FROM ${userTables});`, database)) !== "f";
  }

  /** The roles that can log in and read a table by a grant or as its owner. */
  async #readers(database: string): Promise<string[]> {
    const sql = `SELECT coalesce(json_agg(rolname), '[]') FROM pg_roles r WHERE rolcanlogin AND NOT rolsuper
      AND EXISTS (SELECT FROM ${userTables} AND has_table_privilege(r.oid, c.oid, 'SELECT'));`;
    return z.array(z.string()).parse(JSON.parse(await this.#query(sql, database)));
  }

  /** template1 is the one database that is neither renamed nor dropped. */
  async #query(sql: string, database = "template1"): Promise<string> {
    return (await textOf(this.#run("query", [database], [Buffer.from(`${sql}\n`)]))).trim();
  }

  #run(script: keyof typeof postgresScripts, args: string[], input?: Parameters<Exec>[1]): Chunks {
    return this.#exec(databaseCommand("postgres", this.#database, postgresScripts[script], ...args), input);
  }
}

async function* wholeTar(archive: Chunks): Chunks {
  let end: Buffer = Buffer.alloc(0);
  for await (const chunk of archive) {
    end = Buffer.concat([end, chunk.subarray(-1024)]).subarray(-1024);
    yield chunk;
  }
  if (!end.equals(Buffer.alloc(1024))) throw new Error("the dump is cut short: it lacks the end of its tar archive");
}

function explainLoadError(error: unknown): never {
  const text = describeError(error).replace(/^psql:<stdin>:(\d+): ERROR: +/, "line $1 of the dump: ");
  const [, kind = "", name = ""] = /: (role|schema|type) (".*") does not exist$/m.exec(text) ?? [];
  const advice = {
    role: `Create it first, in wherry db shell: CREATE ROLE ${name};`,
    schema: `The dump refers to that schema, but lacks it. Dump it too, as in: pg_dump -n public -n ${name}. If it has extensions, create those first instead, in wherry db shell: CREATE SCHEMA ${name}; CREATE EXTENSION NAME SCHEMA ${name};`,
    type:
      /[".]vector"$/.test(name) &&
      `${lackedExtensionAdvice("vector")}. Then run this in wherry db shell: CREATE EXTENSION vector;`,
  }[kind];
  // psql follows some errors with the statement's line, and a caret.
  throw new Error(advice ? `${text.replace(/\nLINE .*/s, "")}. ${advice}` : text);
}

const discardSql = (pattern: string) => String.raw`
  SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname ~ '${pattern}';
  SELECT format('DROP DATABASE IF EXISTS %I', datname) FROM pg_database WHERE datname ~ '${pattern}' \gexec
  SELECT format('DROP ROLE IF EXISTS %I', rolname) FROM pg_roles WHERE rolname ~ '${pattern}' \gexec
`;

/** The row is read as JSON, because the locale's columns depend on the version. */
const createSql = (loaded: string, database: string) => String.raw`
  CREATE ROLE ${loaded} SUPERUSER NOLOGIN;
  SELECT format('CREATE DATABASE ${loaded} TEMPLATE template0 OWNER %s ENCODING %L LC_COLLATE %L LC_CTYPE %L',
      datdba::regrole, pg_encoding_to_char(encoding), datcollate, datctype)
    || CASE j->>'datlocprovider'
      WHEN 'c' THEN ' LOCALE_PROVIDER libc'
      WHEN 'b' THEN format(' LOCALE_PROVIDER builtin BUILTIN_LOCALE %L', j->>'datlocale')
      WHEN 'i' THEN format(' LOCALE_PROVIDER icu ICU_LOCALE %L', coalesce(j->>'datlocale', j->>'daticulocale'))
      ELSE '' END
    || coalesce(' ICU_RULES ' || quote_literal(j->>'daticurules'), '') || ' CONNECTION LIMIT ' || datconnlimit
    FROM pg_database d, to_jsonb(d) j WHERE datname = ${literal(database)} \gexec
`;

const publicSchema = "pg_namespace WHERE nspname = 'public'";
const mayCreateIn = (role: string) => `has_schema_privilege(${literal(role)}, oid, 'CREATE')`;

/** Since version 15, a new database lets only its owner create tables, and earlier dumps have no such grant. */
const allowCreateSql = (role: string) => String.raw`
  SELECT format('GRANT ALL ON SCHEMA public TO %I', ${literal(role)}) FROM ${publicSchema} AND NOT ${mayCreateIn(role)} \gexec
`;

/** The settings are copied in the catalog, because ALTER DATABASE would need each list to be quoted again. */
const finishSql = (loaded: string, database: string, owner: string) => String.raw`
  REASSIGN OWNED BY ${loaded} TO ${postgresIdentifier(owner)}; DROP OWNED BY ${loaded};
  SELECT 'REVOKE ALL ON DATABASE ${loaded} FROM PUBLIC'
    FROM pg_database WHERE datname = ${literal(database)} AND datacl IS NOT NULL \gexec
  SELECT format('GRANT %s ON DATABASE ${loaded} TO %s %s', privilege_type,
      CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
    FROM pg_database, aclexplode(datacl) WHERE datname = ${literal(database)} \gexec
  INSERT INTO pg_db_role_setting SELECT ${oidOf(loaded)}, setrole, setconfig
    FROM pg_db_role_setting WHERE setdatabase = ${oidOf(database)};
  SELECT format('ALTER DATABASE ${loaded} SET search_path = %s, heroku_ext', path)
    FROM coalesce((SELECT substr(one, 13) FROM pg_db_role_setting, unnest(setconfig) one
      WHERE setdatabase = ${oidOf(loaded)} AND setrole = 0 AND one LIKE 'search_path=%'), '"$user", public') path
    WHERE to_regnamespace('heroku_ext') IS NOT NULL AND path !~ 'heroku_ext' \gexec
  DROP ROLE ${loaded};
`;

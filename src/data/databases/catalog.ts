/** Reads the columns of all databases of a service, with one command. It reads no row of the app's. */
import { Catalog, type Column, catalogLimitMs } from "../../wherry_api/deploy/database_catalog.ts";
import { databaseCommand } from "../../wherry_api/deploy/database_clients.ts";
import { type Exec, textOf } from "./container.ts";
import type { SqlEngine } from "./engine.ts";

/** An import loads into such a database, or keeps the replaced data in one. */
const importedPattern = "^wherry_import_|_before_[0-9]";

/** Partitions and the tables of extensions are left out, because they come and go while one version runs. */
const postgresColumns = `SELECT json_build_object(
    'database', current_database(),
    'table', concat(nullif(nspname, 'public') || '.', relname),
    'name', attname,
    'type', format_type(atttypid, atttypmod),
    'isRequired', relkind IN ('r', 'p') AND attnotnull AND NOT atthasdef AND attidentity = '' AND typdefault IS NULL)
  FROM pg_class c
    JOIN pg_namespace n ON n.oid = relnamespace
    JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
    JOIN pg_type t ON t.oid = atttypid
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND nspname !~ '^(pg_|information_schema$)'
    AND NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid)
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
  ORDER BY nspname, relname, attnum`;

const postgresScript = `export PGCLIENTENCODING=UTF8
export PGOPTIONS="-c statement_timeout=${catalogLimitMs} -c search_path=pg_catalog -c jit=off"
names=$(psql -XqAtw -d template1 -c "SELECT datname FROM pg_database
  WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2 AND datname !~ '${importedPattern}'") || exit
printf '%s\\n' "$names" | while IFS= read -r name; do
  PGDATABASE=$name psql -XqAtw -c "$1" || exit
done && echo "account $user"`;

/** An ENUM that is NOT NULL defaults to its first value. The names of columns ignore case. */
const mariadbColumns = `SET SESSION lock_wait_timeout = ${catalogLimitMs / 1000};
SELECT JSON_OBJECT(
    'database', table_schema,
    'table', table_name,
    'name', lower(column_name),
    'type', CONVERT(column_type USING utf8mb4),
    'isRequired', is_nullable = 'NO' AND column_default IS NULL AND data_type <> 'enum'
      AND lower(extra) NOT REGEXP 'auto_increment|generated'
      AND (table_schema, table_name) NOT IN (SELECT table_schema, table_name FROM information_schema.views))
  FROM information_schema.columns
  WHERE table_schema NOT IN ('information_schema', 'performance_schema', 'mysql', 'sys')
    AND table_schema NOT REGEXP '${importedPattern}'
  ORDER BY table_schema, table_name, ordinal_position`;

const mariadbScript = `"$client" -u"$user" -NB --raw --default-character-set=utf8mb4 -e "$1" && echo "account $user"`;

/** Throws unless the whole catalog has arrived, because a missing part would look like dropped tables. */
export async function readCatalog(exec: Exec, engine: SqlEngine): Promise<Catalog> {
  const command =
    engine === "postgres"
      ? databaseCommand(engine, undefined, postgresScript, postgresColumns)
      : databaseCommand(engine, undefined, mariadbScript, mariadbColumns);
  const lines = (await textOf(exec(command))).trimEnd().split("\n");
  const [, account] = /^account (.+)$/.exec(lines.pop() ?? "") ?? [];
  if (account === undefined) throw new Error("the end of its catalog was lost");
  return Catalog.parse({ account, columns: lines.map(parseColumn) });
}

/** Some versions of MariaDB and MySQL print a condition as 0 or 1. */
function parseColumn(line: string): Column {
  const column: Column = JSON.parse(line);
  return { ...column, isRequired: Boolean(column.isRequired) };
}

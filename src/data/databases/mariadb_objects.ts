/** Reads and re-creates what MariaDB's RENAME TABLE does not take to another database. */
import { inCurrentDatabase, sequenceDatabase } from "./mariadb_rules.ts";

/** Returns the rows of all statements. `args` are the client's. */
export type Query = (sql: string, ...args: string[]) => Promise<string[][]>;

/** A routine, a view, a trigger, an event, or a column's DEFAULT that uses a sequence. */
export interface StoredObject {
  readonly type: string;
  readonly name: string;
  /** The statements that create it in the current database, each followed by `delimiter`. */
  readonly script: string;
}

export const mariadbIdentifier = (name: string) => `\`${name.replaceAll("`", "``")}\``;
export const literal = (text: string) => `'${text.replace(/['\\]/g, "$&$&")}'`;

const delimiter = ";;wherry;;";

/** Each row has a type and a name, in an order in which they can be created. A DEFAULT also has its expression. */
function listObjects(query: Query, database: string): Promise<string[][]> {
  const schema = literal(database);
  return query(`USE information_schema;
    SELECT routine_type, routine_name FROM routines WHERE routine_schema = ${schema} ORDER BY 1;
    SELECT 'VIEW', table_name FROM tables WHERE table_schema = ${schema} AND table_type = 'VIEW';
    SELECT 'TRIGGER', trigger_name FROM triggers WHERE trigger_schema = ${schema} ORDER BY action_order;
    SELECT 'EVENT', event_name FROM events WHERE event_schema = ${schema};
    SELECT 'DEFAULT', concat('\`', replace(table_name, '\`', '\`\`'), '\` ALTER \`', replace(column_name, '\`', '\`\`'), '\`'),
      column_default FROM columns JOIN tables USING (table_schema, table_name) WHERE columns.table_schema = ${schema}
      AND tables.table_schema = ${schema} AND table_type <> 'VIEW'
      AND locate(${literal(`val(${mariadbIdentifier(database)}.`)}, column_default);`);
}

export async function readObjects(query: Query, database: string): Promise<StoredObject[]> {
  const listed = await listObjects(query, database);
  const shown = listed.filter(([type]) => type !== "DEFAULT");
  // In its own database, a view's definition does not name that database.
  const rows = await query(
    `USE ${mariadbIdentifier(database)};
    ${shown.map(([type, name = ""]) => `SHOW CREATE ${type} ${mariadbIdentifier(name)};`).join("\n")}`,
  );
  return listed.map(([type = "", name = "", expression = ""], at) => {
    const statements =
      type === "DEFAULT"
        ? [`ALTER TABLE ${name} SET DEFAULT (${expression.replace(sequenceDatabase, "$1")})`]
        : statementsOf(type, rows[at] ?? []);
    return { type, name, script: statements.map((one) => `${one}\n${delimiter}\n`).join("") };
  });
}

/** The row is that of SHOW CREATE. */
function statementsOf(type: string, row: readonly string[]): string[] {
  const [, ...fields] = row;
  if (type === "VIEW") fields.unshift("");
  if (type !== "EVENT") fields.splice(1, 0, "SYSTEM");
  const [mode = "", zone = "", sql = "", , collation = ""] = fields;
  const session = `SET sql_mode = '${mode}', time_zone = '${zone}', collation_connection = '${collation}'`;
  return [session, type === "TRIGGER" ? inCurrentDatabase(sql) : sql];
}

export const dropSql = (database: string, objects: readonly StoredObject[]): string =>
  objects
    .filter(({ type }) => type !== "DEFAULT")
    .map(({ type, name }) => `DROP ${type} IF EXISTS ${mariadbIdentifier(database)}.${mariadbIdentifier(name)};`)
    .join("\n");

/** Creates those that do not exist, and returns the names of those that it cannot. Views can depend on each other. */
export async function createObjects(query: Query, database: string, objects: readonly StoredObject[]) {
  for (let before = Number.POSITIVE_INFINITY; ;) {
    const existing = new Set((await listObjects(query, database)).map(([type, name]) => `${type} ${name}`));
    const missing = objects.filter(({ type, name }) => !existing.has(`${type} ${name}`));
    if (missing.length === 0 || missing.length >= before)
      return missing.map(({ type, name }) => `the ${type.toLowerCase()} ${name.replace(" ALTER ", ".")}`);
    before = missing.length;
    const sql = `SET lock_wait_timeout = 10;\nDELIMITER ${delimiter}\n${missing.map(({ script }) => script).join("")}`;
    await query(sql, `--database=${database}`, "--force").catch(() => undefined);
  }
}

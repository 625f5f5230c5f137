/** Finds the changes of a schema that the previous version of an app cannot bear. Pure. */

import type { Catalog, Column } from "../../../wherry_api/deploy/database_catalog.ts";

const tableKey = ({ database, table }: Column) => JSON.stringify([database, table]);

/** Returns one clause for each change. `service` is the name of the database service. */
export function breakingChanges(service: string, before: Catalog, after: Catalog): string[] {
  const tables = Map.groupBy(after.columns, tableKey);
  const databases = new Set(after.columns.map(({ database }) => database));
  const isComparable = ({ database }: Column) => before.account === after.account || databases.has(database);
  const hasSeveralDatabases = new Set(before.columns.map(({ database }) => database)).size > 1;
  return [...Map.groupBy(before.columns.filter(isComparable), tableKey)].flatMap(([key, old]) => {
    const [first] = old;
    if (first === undefined) return [];
    const table = hasSeveralDatabases ? `${first.database}.${first.table}` : first.table;
    const current = tables.get(key);
    if (current === undefined) return [`the table ${table} in ${service} was dropped or renamed`];
    return columnChanges(old, current).map(([name, change]) => `the column ${table}.${name} in ${service} ${change}`);
  });
}

function columnChanges(old: readonly Column[], current: readonly Column[]): [name: string, change: string][] {
  const changes: [string, string][] = [];
  for (const { name, type } of old) {
    const now = current.find((one) => one.name === name);
    if (now === undefined) changes.push([name, "was dropped or renamed"]);
    else if (!holdsType(now.type, type)) changes.push([name, `has changed from ${type} to ${now.type}`]);
  }
  for (const { name, isRequired } of current) {
    const wasRequired = old.some((one) => one.name === name && one.isRequired);
    if (isRequired && !wasRequired) changes.push([name, "is now required and has no default"]);
  }
  return changes;
}

/** Each type holds the values of those before it, and drivers return them alike. Some return `bigint` as text. */
const widenings = [
  ["varchar", "text", "mediumtext", "longtext"],
  ["tinytext", "text", "mediumtext", "longtext"],
  ["tinyblob", "blob", "mediumblob", "longblob"],
  ["character varying", "text"],
  ["smallint", "integer"],
  ["smallint", "mediumint", "int"],
];

const isWider = (name: string, old: string) =>
  widenings.some((names) => names.includes(old) && names.indexOf(name) > names.indexOf(old));

/** Whether `type` is `old`, or differs only by a higher limit or by more values of an ENUM. */
function holdsType(type: string, old: string): boolean {
  if (type === old) return true;
  const now = parseType(type);
  const before = parseType(old);
  if (now.name !== before.name) return isWider(now.name, before.name);
  if (/^(enum|set)$/.test(now.name)) return before.parameters.every((one) => now.parameters.includes(one));
  // The parameter of an integer is only its display width.
  if (/^(tiny|small|medium|big)?int\b/.test(now.name)) return true;
  if (!/^(character varying|varchar|varbinary|numeric|decimal)\b/.test(now.name)) return false;
  if (now.parameters.length === 0) return true;
  const [length, scale] = now.parameters;
  const [oldLength, oldScale] = before.parameters;
  return Number(length) >= Number(oldLength) && scale === oldScale;
}

function parseType(type: string) {
  const [, parameters] = /\((.*)\)/s.exec(type) ?? [];
  return { name: type.replace(/\(.*\)/s, ""), parameters: parameters?.split(",") ?? [] };
}

/** Removes from a dump of MariaDB or MySQL what belongs to the host that it came from. */
import { DumpedDatabases, type Rules, startsWithOneOf, withSingleSpaces } from "./sql_filter.ts";

const name = String.raw`(?:\x60(?:[^\x60]|\x60\x60)*\x60|'[^']*'|"[^"]*"|[\w$%]+)`;
export const definer = new RegExp(String.raw`\bDEFINER\s*=\s*${name}(?:@${name}|\(\))?`, "i");
/** A column's default names the database of its sequence. */
export const sequenceDatabase = /\b((?:next|last|set)val\()`(?:[^`]|``)*`\./gi;

const namePart = /(`(?:[^`]|``)*`|"[^"]*"|[\w$]+)(\s*\.\s*)?/g;
/** A trigger keeps the text that created it. If that names a database, it would be created there. */
export const inCurrentDatabase = (trigger: string): string =>
  trigger.replace(/\sTRIGGER\s.{0,400}?\sFOR\s+EACH\s+ROW\b/is, (head) =>
    head.replace(namePart, (whole, _, dot?: string) => (dot ? "" : whole)),
  );

const ofOtherHost = startsWithOneOf(
  String.raw`(?:CREATE|ALTER|DROP)(?: OR REPLACE)? (?:DATABASE|SCHEMA|USER|ROLE)\b`,
  String.raw`(?:GRANT|REVOKE|FLUSH|CHANGE)\b`,
  // Nothing else uses the new database, and a table whose default names a sequence cannot be written under a lock.
  String.raw`LOCK TABLES?\b`,
  String.raw`SET (?:@@GLOBAL\.|GLOBAL |PASSWORD\b|(?:@@SESSION\.)?SQL_LOG_BIN\b)`,
);

/** `replacedCollations` fills while the dump is read. */
export function mariadbRules(collations: readonly string[]): Rules & { readonly replacedCollations: Set<string> } {
  const databases = new DumpedDatabases();
  const replacedCollations = new Set<string>();
  const knownCollation = (collation: string) => {
    if (collations.includes(collation)) return collation;
    const nearest = collation.endsWith("_ci") ? "utf8mb4_unicode_520_ci" : "utf8mb4_bin";
    if (replacedCollations.size < 10) replacedCollations.add(`${nearest} for ${collation}`);
    return nearest;
  };
  return {
    engine: "mariadb",
    replacedCollations,
    rewrite(statement) {
      const start = withSingleSpaces(statement.slice(0, 300).replace(/\/\*M?!\d*|\*\//g, " ")).trim();
      const chosen = /^USE\s+`?([^`;]*)/i.exec(start)?.[1];
      if (chosen !== undefined) databases.current = chosen;
      if (chosen !== undefined || ofOtherHost.test(start)) return "";
      if (!/^(CREATE|ALTER|SET|DEFINER)\b/i.test(start)) return statement;
      const isTable = /^CREATE\s+(OR\s+REPLACE\s+)?TABLE\b/i.test(start);
      if (isTable) databases.addTable();
      const local = isTable
        ? statement.replace(sequenceDatabase, "$1")
        : inCurrentDatabase(statement.replace(definer, ""));
      return local.replace(/\butf8mb4_(?:[a-z]+_){0,2}0900_[a-z_]{1,12}\b/g, knownCollation);
    },
  };
}

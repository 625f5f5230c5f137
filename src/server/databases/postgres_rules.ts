/** Removes from a PostgreSQL dump what belongs to the host that it came from. */
import { DumpedDatabases, fromBytes, type Rules, refusedCommandError, sqlPattern, toBytes } from "./sql_filter.ts";

export interface PostgresServer {
  /** Whether each role is a superuser. */
  readonly roles: Readonly<Record<string, boolean>>;
  readonly settings: readonly string[];
}

const name = String.raw`(?:"(?:[^"]|"")+"|[^\t-\r\x20;,"]+)`;
const names = String.raw`${name}(?:,\s*${name})*`;
const sharedObjects = "DATABASE|ROLE|USER(?! MAPPING)|GROUP|TABLESPACE|SUBSCRIPTION";
const ofOtherHost = sqlPattern(
  `^(?:${[
    String.raw`(?:CREATE|ALTER|DROP|COMMENT ON|SECURITY LABEL FOR \S+ ON) (?:${sharedObjects})\b`,
    String.raw`(?:RE)?SET (?:SESSION AUTHORIZATION|ROLE|default_tablespace)\b`,
    String.raw`UPDATE pg_catalog\.pg_database\b`,
    `(?:GRANT|REVOKE) (?:(?!.* ON )|[^"]*? ON (?:DATABASE|TABLESPACE|PARAMETER) )`,
    String.raw`CREATE EVENT TRIGGER .* "?_heroku"?\.`,
  ].join("|")})`,
);
/** What `--clean` puts before the first object. There is nothing to drop, so it would fail. */
const cleaning = sqlPattern(String.raw`^(?:DROP |ALTER .* DROP |CREATE OR REPLACE VIEW |SELECT pg_catalog\.lo_unlink)`);
const owner = sqlPattern(String.raw`^ALTER .* OWNER TO (${name})\s*;$`);
const grant = sqlPattern(
  String.raw`^(?:ALTER DEFAULT PRIVILEGES (?:FOR ROLE (${name}) )?.*?)?(?:GRANT|REVOKE) .* (?:TO|FROM) (${names})(?: WITH GRANT OPTION)?\s*;$`,
);
const setting = sqlPattern(String.raw`^SET (\w+)(?:\s*=| TO )`);
const table = sqlPattern("^CREATE (?:UNLOGGED |FOREIGN )?TABLE ");
const schema = sqlPattern("^CREATE SCHEMA (?!IF NOT EXISTS )");
const needsSuperuser = sqlPattern("^CREATE (?:EXTENSION|EVENT TRIGGER|FOREIGN DATA WRAPPER) .*;$");

/** `missingRoles` fills while the dump is read. */
export function postgresRules({ roles, settings }: PostgresServer): Rules & { readonly missingRoles: Set<string> } {
  const isSuperuser = new Map(Object.entries(roles).map(([role, flag]) => [toBytes(role), flag]));
  const missingRoles = new Set<string>();
  const databases = new DumpedDatabases();
  let isBeforeObjects = false;
  const roleOf = (text: string) =>
    text.startsWith('"') ? text.slice(1, -1).replaceAll('""', '"') : text.replace(/[A-Z]/g, (one) => one.toLowerCase());
  const exists = (role: string) => {
    if (isSuperuser.has(role) || /^(public|current_user|current_role|session_user)$/.test(role)) return true;
    // They come from the dump, so their number needs a limit.
    if (missingRoles.size < 10) missingRoles.add(fromBytes(role.slice(0, 63)));
    return false;
  };
  return {
    engine: "postgres",
    missingRoles,
    comment(line) {
      if (line.startsWith("-- PostgreSQL database dump")) isBeforeObjects = !line.includes("complete");
      else if (/^-- (Data for )?Name: /.test(line)) isBeforeObjects = false;
    },
    command(line) {
      if (/^\\c(onnect)? /.test(line)) databases.current = line.trim().replace(/^\S+ +/, "");
      else if (!/^\\((un)?restrict|encoding)\b/.test(line)) throw refusedCommandError(line);
    },
    rewrite(statement) {
      if (statement.startsWith("INSERT ")) return statement;
      if (ofOtherHost.test(statement) || (isBeforeObjects && cleaning.test(statement))) return "";
      const newOwner = owner.exec(statement)?.[1];
      if (newOwner !== undefined) {
        const role = roleOf(newOwner);
        return exists(role) && isSuperuser.get(role) === false ? statement : "";
      }
      const grantees = grant.exec(statement)?.slice(1).join(",");
      if (grantees !== undefined)
        return (grantees.match(new RegExp(name, "g")) ?? []).map(roleOf).every(exists) ? statement : "";
      const settingName = setting.exec(statement)?.[1]?.toLowerCase();
      if (settingName !== undefined) return settings.includes(settingName) ? statement : "";
      if (table.test(statement)) databases.addTable();
      if (!needsSuperuser.test(statement)) return statement.replace(schema, "$&IF NOT EXISTS ");
      // The load's own role hands its objects to the database's owner, who must not own these.
      const herokuSchema = /\bheroku_ext\b/.test(statement) ? "CREATE SCHEMA IF NOT EXISTS heroku_ext; " : "";
      return `${herokuSchema}SET ROLE NONE; ${statement} RESET ROLE;`;
    },
  };
}

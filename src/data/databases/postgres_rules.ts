/** Removes from a PostgreSQL dump what belongs to the host that it came from. */
import { lackedExtensionAdvice, timescale, timescaleImportProblem } from "../../wherry_api/deploy/extensions.ts";
import {
  DumpedDatabases,
  fromBytes,
  type Rules,
  refusedCommandError,
  startsWithOneOf,
  toBytes,
  withSingleSpaces,
} from "./sql_filter.ts";

export interface PostgresServer {
  /** Whether each role is a superuser. */
  readonly roles: Readonly<Record<string, boolean>>;
  readonly settings: readonly string[];
  /** The current database's own settings, as NAME=VALUE. */
  readonly ownSettings: readonly string[];
  readonly availableExtensions: readonly string[];
  /** Creates the current database's extensions, in one line. */
  readonly extensionsSql: string;
}

// These match a statement in which each run of whitespace is one space. None takes more than linear time on a long one.
const name = '(?:"(?:[^"]|"")+"|[^ ;,"]+)';
const sharedObjects = "DATABASE|ROLE|USER(?! MAPPING)|GROUP|TABLESPACE|SUBSCRIPTION";
const ofOtherHost = startsWithOneOf(
  `(?:CREATE|ALTER|DROP|COMMENT ON|SECURITY LABEL FOR [^ ]+ ON) (?:${sharedObjects}) `,
  String.raw`(?:RE)?SET (?:SESSION AUTHORIZATION|ROLE|default_tablespace)\b`,
  String.raw`UPDATE pg_catalog\.pg_database `,
  `(?:GRANT|REVOKE) (?:(?!.* ON )|[^"]*? ON (?:DATABASE|TABLESPACE|PARAMETER) )`,
  String.raw`CREATE EVENT TRIGGER .* "?_heroku"?\.`,
);
/** What `--clean` puts before the first object. There is nothing to drop, so it would fail. */
const cleaning = /^(?:DROP |ALTER .* DROP |CREATE OR REPLACE VIEW |SELECT pg_catalog\.lo_unlink)/i;
const grant = new RegExp(`^(?:GRANT|REVOKE|ALTER DEFAULT PRIVILEGES(?: FOR ROLE (${name}))?) `, "i");
const ownerAtEnd = new RegExp(` OWNER TO (${name}) ?;$`, "i");
const granteesAtEnd = new RegExp(`^.* (?:TO|FROM) (${name}(?:, ?${name})*)(?: WITH GRANT OPTION)? ?;$`, "i");
const needsSuperuser = /^CREATE (?:EXTENSION|EVENT TRIGGER|FOREIGN DATA WRAPPER) .*;$/i;
const databaseSetting = new RegExp(`^ALTER (?:ROLE ${name} IN )?DATABASE ${name} SET (${name}) TO (.*);$`, "i");
const extensionName = new RegExp(`^CREATE EXTENSION (?:IF NOT EXISTS )?(${name})`, "i");
const unquoted = (text: string) => text.replace(/['" ]/g, "").toLowerCase();
const onlyRowsProblem =
  "the dump has rows, but does not create their table. An import replaces the whole database. To add rows, pipe the SQL to wherry db shell";

/** The sets fill while the dump is read. */
interface PostgresRules extends Rules {
  readonly missingRoles: Set<string>;
  /** The dump's settings for its database, unless the current one has them too. */
  readonly droppedSettings: Set<string>;
  /** This server's roles that the dump names. */
  readonly namedRoles: Set<string>;
  /** This server's superusers that own one of the dump's tables. */
  readonly owningSuperusers: Set<string>;
}

/** PostgreSQL 17.12 gives columns this option. Other versions dump it, and reject it. */
const columnMarker = / SET \((?:[^()]*, ?)?pg_attver ?=[^()]*\) ?;$/;

function withoutColumnMarker(statement: string): string {
  const at = statement.lastIndexOf("(") + 1;
  const options = statement.slice(at, statement.lastIndexOf(")")).split(",");
  const others = options.filter((one) => !one.trim().startsWith("pg_attver"));
  return others.length === 0 ? "" : `${statement.slice(0, at)}${others.join()});`;
}

function requireExtension({ availableExtensions }: PostgresServer, extension: string): void {
  if (extension === timescale) throw new Error(timescaleImportProblem("the dump"));
  if (availableExtensions.includes(extension)) return;
  throw new Error(
    `the dump needs the extension ${extension}, which the database's image lacks. ${lackedExtensionAdvice(extension)}`,
  );
}

export function postgresRules(server: PostgresServer): PostgresRules {
  const { roles, settings } = server;
  // A dump of some schemas or tables creates no extension, so it gets the current ones before its first object.
  let extensionsSql = toBytes(server.extensionsSql);
  let hasTable = false;
  const isSuperuser = new Map(Object.entries(roles).map(([role, flag]) => [toBytes(role), flag]));
  const missingRoles = new Set<string>();
  const namedRoles = new Set<string>();
  const owningSuperusers = new Set<string>();
  const droppedSettings = new Set<string>();
  const databases = new DumpedDatabases();
  let isBeforeObjects = false;
  const roleOf = (text: string) =>
    text.startsWith('"') ? text.slice(1, -1).replaceAll('""', '"') : text.replace(/[A-Z]/g, (one) => one.toLowerCase());
  const exists = (role: string) => {
    if (isSuperuser.has(role)) namedRoles.add(fromBytes(role));
    if (isSuperuser.has(role) || /^(public|current_user|current_role|session_user)$/.test(role)) return true;
    // They come from the dump, so their number needs a limit.
    if (missingRoles.size < 10) missingRoles.add(fromBytes(role.slice(0, 63)));
    return false;
  };
  return {
    engine: "postgres",
    missingRoles,
    droppedSettings,
    namedRoles,
    owningSuperusers,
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
      const words = withSingleSpaces(statement);
      const [, key, value] = databaseSetting.exec(words) ?? [];
      const isKept = (one: string) => unquoted(toBytes(one)) === unquoted(`${key}=${value}`);
      if (key && droppedSettings.size < 20 && !server.ownSettings.some(isKept))
        droppedSettings.add(fromBytes(unquoted(key).slice(0, 63)));
      if (ofOtherHost.test(words) || (isBeforeObjects && cleaning.test(words))) return "";
      const end = words.slice(-300);
      if (/^ALTER /i.test(words) && columnMarker.test(end)) return withoutColumnMarker(statement);
      const owner = /^ALTER /i.test(words) ? ownerAtEnd.exec(end)?.[1] : undefined;
      if (owner !== undefined) {
        const role = roleOf(owner);
        if (isSuperuser.get(role) && /^ALTER TABLE /i.test(words)) owningSuperusers.add(fromBytes(role));
        return exists(role) && isSuperuser.get(role) === false ? statement : "";
      }
      const [isGrant, grantor = ""] = grant.exec(words) ?? [];
      if (isGrant) {
        const named = `${grantor},${granteesAtEnd.exec(end)?.[1] ?? ""}`.match(new RegExp(name, "g")) ?? [];
        return named.map(roleOf).every(exists) ? statement : "";
      }
      const setting = /^SET (\w+)(?: ?=| TO )/i.exec(words)?.[1]?.toLowerCase();
      if (setting !== undefined) return settings.includes(setting) ? statement : "";
      if (/^CREATE (?:UNLOGGED |FOREIGN )?TABLE /i.test(words)) databases.addTable();
      hasTable ||= /^CREATE (?:\w+ )?TABLE /i.test(words);
      if (!hasTable && /^COPY /i.test(words)) throw new Error(onlyRowsProblem);
      const repeatable = statement.replace(/^CREATE\s+(SCHEMA|EXTENSION)(?=\s+(?!IF\s)\S)/i, "$& IF NOT EXISTS");
      const extension = extensionName.exec(words)?.[1];
      if (extension !== undefined) {
        requireExtension(server, fromBytes(roleOf(extension).slice(0, 63)));
        extensionsSql = "";
      }
      if (needsSuperuser.test(words)) {
        // The load's own role hands its objects to the database's owner, who must not own these.
        const herokuSchema = /\bheroku_ext\b/.test(statement) ? "CREATE SCHEMA IF NOT EXISTS heroku_ext; " : "";
        return `${herokuSchema}SET ROLE NONE; ${repeatable} RESET ROLE;`;
      }
      if (!/^CREATE (?!SCHEMA |COLLATION )/i.test(words)) return repeatable;
      const before = extensionsSql;
      extensionsSql = "";
      return before + statement;
    },
  };
}

/** The route that runs a database's own programs in its container. See data/databases/DESIGN.md. */
import * as z from "zod/mini";

export const databasesPath = "/wherry/v1/databases";

export type DatabaseAction =
  "inspect" | "catalog" | "login" | "password" | "dump" | "import" | "upload" | "swap" | "settle" | "flush";

export interface DatabaseTarget {
  readonly namespace: string;
  readonly app: string;
  readonly service: string;
  /** One of the service's databases (default: the one that its variables name). */
  readonly database?: string | undefined;
}

/** The request for an action. `dump` takes the parameter `format`, and the steps of an import take its `id`. */
export function databaseRequest(
  action: DatabaseAction,
  { namespace, app, service, database }: DatabaseTarget,
  parameters: Readonly<Record<string, string>> = {},
) {
  const query = Object.entries({ namespace, app, service, ...(database ? { database } : {}), ...parameters });
  return { method: "POST", path: `${databasesPath}/${action}`, query } as const;
}
export type DatabaseRequest = ReturnType<typeof databaseRequest>;

const InstalledExtension = z.object({ name: z.string(), database: z.string() });
export type InstalledExtension = z.infer<typeof InstalledExtension>;

/** The answer to `inspect`. */
export const DatabaseFacts = z.object({
  engine: z.enum(["postgres", "mariadb", "mysql"]),
  version: z.string(),
  database: z.string(),
  /** The databases that exist. */
  databases: z.array(z.string()),
  bytes: z.number(),
  /** The size of all of the service's databases. */
  totalBytes: z.number(),
  /** What the volume can still take. Absent if its node did not say. */
  roomBytes: z.optional(z.number()),
  hasTables: z.boolean(),
  /** Why no import is possible. */
  importProblem: z.optional(z.string()),
  /** PostgreSQL's, in all of its databases. Absent if one of those has not answered. */
  extensions: z.optional(z.array(InstalledExtension)),
  walLevel: z.optional(z.string()),
  /** The `archive_command` or `archive_library` in PostgreSQL's configuration files, even if an argument hides it. */
  ownArchiver: z.optional(z.string()),
});
export type DatabaseFacts = z.infer<typeof DatabaseFacts>;

/** The service's databases besides `database`, without PostgreSQL's own and those that an import has left. */
export const otherDatabases = ({ database, databases }: DatabaseFacts): string[] =>
  databases.filter((name) => name !== database && !/^(postgres$|wherry_import_)|_before_\d/.test(name));

/** Many apps create their own database, and leave the one of the variables empty. */
export const mayUseOtherDatabase = (facts: DatabaseFacts): boolean =>
  !facts.hasTables && otherDatabases(facts).length > 0;

/** Returns undefined if a dump of `database` leaves nothing out. */
export function describeUndumped(service: string, facts: DatabaseFacts): string | undefined {
  const others = otherDatabases(facts);
  if (others.length === 0) return undefined;
  return `this dump has only the database ${facts.database}, and ${service} also has ${others.join(", ")}`;
}

/** The databases to offer, if the owner has a choice. */
export const databaseChoices = (facts: DatabaseFacts): string[] | undefined =>
  !facts.databases.includes(facts.database) || otherDatabases(facts).length > 0 ? facts.databases : undefined;

/** The answer to `settle`: the views, triggers, routines and events that could not be created, and where they are. */
export const Settled = z.object({ missing: z.array(z.string()), savedIn: z.optional(z.string()) });
export type Settled = z.infer<typeof Settled>;

export const pieceBytes = 2 * 2 ** 20;

/** The answer to `upload`: the number of the piece to send now. Absent if the import takes no more. */
export const PieceReceipt = z.object({ next: z.optional(z.number()) });
export type PieceReceipt = z.infer<typeof PieceReceipt>;

import type { DatabaseFacts, DatabaseTarget, Settled } from "../../wherry_api/deploy/database_api.ts";
import type { Chunks, Exec } from "./container.ts";

/** What the route needs from PostgreSQL and MariaDB. `loaded` is the name of the database that an import loads. */
export interface DatabaseEngine {
  inspect(): Promise<DatabaseFacts>;
  dump(isCustom: boolean): Chunks;
  /** Loads the decompressed dump, and marks it as loaded. Returns notes for the owner. */
  load(loaded: string, facts: DatabaseFacts, dump: Chunks): Promise<string[]>;
  isLoaded(loaded: string): Promise<boolean>;
  /** Deletes what is left of the import. After a swap, that is nothing of value. */
  discard(loaded: string): Promise<void>;
  /** Returns whether `kept` stays, because it has tables. Throws SwapUnknownError, or else only if nothing changed. */
  swap(loaded: string, database: string, kept: string): Promise<boolean>;
  settle(loaded: string): Promise<Settled>;
}

export type SqlEngine = DatabaseFacts["engine"];

export interface OpenDatabase {
  readonly target: DatabaseTarget;
  readonly engineName: SqlEngine;
  /** The pod's own address. */
  readonly address: string | undefined;
  /** The signal closes the commands. */
  exec(signal: AbortSignal): Exec;
  engine(signal: AbortSignal): DatabaseEngine;
  /** The least room among the service's volumes. Undefined if its node does not say. */
  roomBytes(): Promise<number | undefined>;
}

export const loadedName = (id: string) => `wherry_import_${id}`;
export const loadedPattern = "^wherry_import_[0-9a-f]{12}$";

/** The custom format, or the tar format, which starts with the name of its first file. */
export const isPostgresArchive = (head: Buffer) => /^(PGDMP|toc\.dat\0)/.test(head.toString("latin1"));

export const busyError = () => new Error("another import is loading into this service. Try again when it has ended");
export const noTablesError = () => new Error("the dump has no tables");
export const uncheckedNote = "this file does not mark its end, so a cut after a statement would go unnoticed";

/** The database did not say whether the swap has happened. */
export class SwapUnknownError extends Error {
  override readonly name = "SwapUnknownError";
}

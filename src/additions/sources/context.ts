import type { Client } from "../../client/client.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { Reader } from "../deploy/read/input.ts";
import type { Git } from "./git/git.ts";
import type { Definition } from "./stored_source.ts";

export type User = Definition["user"];

export interface Permission {
  readonly verb: string;
  readonly group: string;
  readonly resource: string;
  readonly namespace?: string;
  readonly name?: string | undefined;
}

/** Sources are not API objects, but RBAC rules can name them as the resource `sources` in the group `wherry`. */
export const onSources = (verb: string, namespace: string, name?: string): Permission => ({
  verb,
  group: "wherry",
  resource: "sources",
  namespace,
  name,
});

export interface SourceContext {
  readonly git: Git;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Has an administrator's rights. It is used for the sources' Secrets, and never for a repository's objects. */
  readonly client: Client;
  readonly signingKey: Uint8Array;
  /** Parses a repository's files outside the server's process. */
  readonly read: Reader | undefined;
  /** Sends no request after `signal` is aborted. */
  clientAs(user: User, signal: AbortSignal): RestClient;
  /** Gives the source's deployments to users. It has the server's rights, because the source's user may be gone. */
  releaseRecords(sourceName: string): Promise<void>;
  isAllowed(user: User, permission: Permission): boolean;
}

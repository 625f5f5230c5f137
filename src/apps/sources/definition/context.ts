import type { Client } from "../../../client/client.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import type { KeptUser } from "../../../wherry_api/access/kept_rights.ts";
import type { Reader } from "../../model/deploy_input.ts";
import type { Git } from "../git/git.ts";
import type { Definition } from "./stored_source.ts";

export type User = Definition["user"];

export interface Permission {
  readonly verb: string;
  readonly group: string;
  readonly resource: string;
  readonly namespace?: string;
  readonly name?: string | undefined;
}

/**
 * Builds the RBAC permission for a Git source (a repository that Wherry deploys from). Sources are not API objects, but
 * RBAC rules can name them as the resource `sources` in the group `wherry`.
 */
export const sourcePermission = (verb: string, namespace: string, name?: string): Permission => ({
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
  /**
   * A client with administrator permissions. It is used only to access the Secrets that store sources, and to access
   * the list of built images. It is never used for the objects in a repository.
   */
  readonly client: Client;
  readonly signingKey: Uint8Array;
  /** Parses a repository's files outside the server's process. */
  readonly inputReader: Reader | undefined;
  /**
   * Starts a builder for the image `name`, which waits until `signal` is aborted. It runs with the server's rights, so
   * the caller must have checked that the user may build.
   */
  expectBuild?(namespace: string, name: string, signal: AbortSignal): Promise<void>;
  /** Returns a client that acts as `user`. It sends no requests after `signal` is aborted. */
  clientAs(user: User | KeptUser, signal: AbortSignal): RestClient;
  /**
   * Marks the source's apps as manually managed. If the source deployed plain manifests, also deletes their release
   * history. Runs with the server's permissions, because the user that the source ran as may no longer exist.
   */
  detachApps(sourceName: string): Promise<void>;
  isAllowed(user: User, permission: Permission): boolean;
  /** Records the user's present rights, for the trial of a commit. */
  keepRights(user: User, namespace: string): KeptUser;
}

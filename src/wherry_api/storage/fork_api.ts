/** The route that creates a fork. It streams `ForkEvent`s, and deletes an unfinished fork if its client disconnects. */

import * as z from "zod/mini";
import { tlsModes } from "../networking/tls_annotation.ts";
import type { Replayed } from "./continuous_backup.ts";
import { forkRecordSchema } from "./fork.ts";

export const forksPath = "/wherry/v1/forks";

const Texts = z.array(z.string().check(z.maxLength(300))).check(z.maxLength(100));

export const ForkRequest = z.strictObject({
  /** The original's namespace. */
  namespace: z.string(),
  /** Absent for the whole namespace. */
  app: z.optional(z.string()),
  name: z.string(),
  /** A rehearsal's fork lives until its client disconnects. */
  purpose: forkRecordSchema.shape.purpose,
  /**
   * "none" gives the live objects with empty volumes, and "kept" gives them the data that a failover has left on a
   * former holder. `at` is RFC 3339, and `backup` is an archive's file name.
   */
  data: z.union([
    z.enum(["new-backup", "newest-backup", "none", "kept"]),
    z.strictObject({ at: z.iso.datetime() }),
    z.strictObject({ backup: z.string() }),
  ]),
  ttlMs: z.optional(z.int().check(z.positive(), z.maximum(3650 * 86_400_000))),
  allowEgress: z.optional(Texts),
  /** "HOSTNAME", which takes the place of the app's next domain, or "SERVICE:PORT=HOSTNAME". */
  hosts: z.optional(Texts),
  tls: z.optional(z.enum(tlsModes)),
  isPublic: z.optional(z.boolean()),
  ignoresMemory: z.optional(z.boolean()),
});
export type ForkRequest = z.infer<typeof ForkRequest>;

export interface ForkedVolume {
  /** The original, such as "bind mount /srv/shop/pgdata of shop". */
  readonly name: string;
  /** Its ID in the backups' manifests. */
  readonly id: string;
  readonly claim: string;
  /** Set for a bind mount. */
  readonly path?: string | undefined;
  /** False if the data changed while it was saved. Absent unless it is data that the app writes, from the backup. */
  readonly isConsistent?: boolean | undefined;
  /** The time that its data has, in RFC 3339. Absent unless it is from a backup. */
  readonly time?: string | undefined;
  /** Set for a database whose log was replayed. */
  readonly replayed?: Replayed | undefined;
  readonly savedBytes: number;
  readonly restoredBytes: number;
  /** Its largest size in the earlier backups that were read. */
  readonly earlierBytes: number;
  /** Why it starts empty, as a clause that follows "because". */
  readonly problem?: string | undefined;
  /** The containers of the workloads that keep data in it. */
  readonly writers?: readonly string[] | undefined;
}

export interface CreatedFork {
  readonly name: string;
  readonly backup?: string | undefined;
  /** Whether the objects are those that run now, and not those in the backup's archive. */
  readonly usesLiveObjects: boolean;
  readonly urls: readonly string[];
  /** The password of `forkUser`. Absent if the fork is public or has no domain. */
  readonly password?: string | undefined;
  readonly volumes: readonly ForkedVolume[];
  readonly warnings: readonly string[];
}

export const forkUser = "fork";

export type ForkEvent =
  /** The fork's Namespace exists. */
  | { readonly type: "started"; readonly uid: string }
  | { readonly type: "line"; readonly text: string }
  | { readonly type: "progress"; readonly text: string; readonly fraction?: number | undefined }
  | { readonly type: "created"; readonly fork: CreatedFork }
  | {
      readonly type: "error";
      readonly text: string;
      readonly consoleText?: string;
      readonly isNoRoom?: boolean | undefined;
    };

/**
 * Lists the credentials that a restored cluster accepts. The user needs to review them, because a restore brings back
 * credentials that were revoked after the backup was taken.
 */

import { z } from "zod";
import { parseAccount } from "../../cluster/access/account.ts";
import type { Backup } from "../../data/backup/archive.ts";
import { agentsIn, readNamespaceFromBackup } from "../../data/backup/objects.ts";
import type { Env } from "../../env/env.ts";
import {
  bootstrapTokenNamespace,
  bootstrapTokenType,
  joinRolesOf,
  tokenField,
} from "../../wherry_api/cluster/bootstrap_token.ts";
import { accessText } from "../access/account_text.ts";

const TokenSecret = z.object({ type: z.literal(bootstrapTokenType), data: z.record(z.string(), z.string()) });

/**
 * Returns the lines that tell the user which credentials the restored cluster accepts: accounts, unexpired join tokens,
 * agents (worker nodes) and the admin token.
 */
export function describeCredentials(
  backup: Backup,
  revision: number | undefined,
  { clock, random }: Pick<Env, "random"> & { readonly clock: Pick<Env["clock"], "now"> },
): string[] {
  const objects = kubeSystemObjects(backup, revision, random);
  const accounts = objects.flatMap(({ object }) => parseAccount(object) ?? []);
  const joinTokenIds = objects.flatMap(({ plural, object }) => {
    const parsed = TokenSecret.safeParse(object);
    if (plural !== "secrets" || !parsed.success) return [];
    const secret = { metadata: {}, ...parsed.data };
    const hasExpired = Date.parse(tokenField(secret, "expiration")) <= clock.now();
    return hasExpired || joinRolesOf(secret).length === 0 ? [] : [tokenField(secret, "token-id")];
  });
  const describeAccepted = (noun: string, names: readonly string[], advice: string) =>
    names.length === 0 ? [] : [`The restored cluster accepts these ${noun}: ${names.join(", ")}. ${advice}`];
  return [
    ...describeAccepted(
      "people and jobs",
      accounts.map(({ name, grants }) => `${name} (${accessText({ access: grants })})`).sort(),
      "If you revoked one after the backup, repeat that: wherry access revoke NAME",
    ),
    ...describeAccepted(
      "join tokens",
      joinTokenIds,
      "If you revoked one after the backup, repeat that: wherry token revoke ID",
    ),
    ...describeAccepted(
      "agents",
      agentsIn(backup, revision),
      "If you removed one after the backup, repeat that: wherry member remove NAME",
    ),
    "The admin token, ServiceAccounts and role bindings are those of the backup. If you rotated that token or withdrew any access after the backup, repeat that",
  ];
}

function kubeSystemObjects(backup: Backup, revision: number | undefined, random: Env["random"]) {
  try {
    return readNamespaceFromBackup(backup, bootstrapTokenNamespace, revision, random).objects;
  } catch {
    // One unreadable object must not prevent the restore of a cluster.
    return [];
  }
}

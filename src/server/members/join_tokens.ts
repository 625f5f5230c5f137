/** Creates and checks the tokens with which servers, witnesses and agents join. */

import type { GrantedToken, JoinTokenRequest } from "../../api/cluster_service.ts";
import type { Client } from "../../client/client.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import { rfc3339 } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { KeyPair } from "../../env/pki.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ignoreNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import {
  bootstrapTokenName,
  bootstrapTokenNamespace,
  bootstrapTokenSecret,
  caHash,
  formatJoinToken,
  type JoinRole,
  joinRolesOf,
  joinTokenProblem,
  parseJoinToken,
  randomTokenCharacters,
} from "../../wherry_api/cluster/bootstrap_token.ts";

interface TokenOptions extends Pick<Env, "clock"> {
  /** A client with administrator rights. */
  readonly client: Client;
}

export async function createJoinToken(
  { client, clock, random, ca }: TokenOptions & Pick<Env, "random"> & { readonly ca: KeyPair },
  { ttlSeconds, description, role }: JoinTokenRequest,
): Promise<GrantedToken> {
  // Record the format first, so that no server goes back to a version that would ignore the role.
  if (role !== undefined) await markFormatInUse(client, "role-bound-tokens");
  const characters = (length: number) => randomTokenCharacters(length, (count) => random.bytes(count));
  const id = characters(6);
  const secret = characters(16);
  const expiresAt = rfc3339(clock.now() + ttlSeconds * 1000);
  await client.create(secretKind, bootstrapTokenSecret(id, secret, expiresAt, description, role));
  return { token: formatJoinToken({ caSha256: caHash(ca.certificatePem), id, secret }), expiresAt };
}

export interface CheckedToken {
  /** Throws StatusError 403 if the token is bound to another role. */
  requireRole(role: JoinRole): void;
}

/** Validates a join token. Throws StatusError 401 if it is invalid. */
export async function checkJoinToken({ client, clock }: TokenOptions, text: string): Promise<CheckedToken> {
  const token = parseJoinToken(text);
  const unauthorized = (problem: string) => new StatusError(401, "Unauthorized", problem);
  if (token === undefined) throw unauthorized("this is not a join token");
  const key = { namespace: bootstrapTokenNamespace, name: bootstrapTokenName(token.id) };
  const stored = await client.get(secretKind, key).catch(ignoreNotFound);
  const problem = joinTokenProblem(stored, token.secret, clock.now());
  if (problem !== undefined) throw unauthorized(problem);
  const roles = joinRolesOf(stored);
  return {
    requireRole(role) {
      if (roles.includes(role)) return;
      const message = `the token is for the role ${roles.join(" or ")}, not ${role}`;
      throw new StatusError(403, "Forbidden", `${message}: create one with wherry token create --role ${role}`, {});
    },
  };
}

/** Creates and revokes join tokens, for `wherry token` and `wherry setup`. */
import { z } from "zod";
import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import {
  bootstrapTokenName,
  bootstrapTokenNamespace,
  type JoinRole,
} from "../../wherry_api/cluster/bootstrap_token.ts";

interface TokenRequest {
  readonly ttlSeconds: number;
  readonly description: string;
  readonly role: JoinRole | undefined;
}

const TokenResponse = z.object({ token: z.string(), expiresAt: z.string() });

export async function createJoinToken(api: ApiConnection, body: TokenRequest): Promise<string> {
  return TokenResponse.parse(await api.json({ method: "POST", path: "/wherry/v1/tokens", body })).token;
}

export async function revokeJoinToken(api: ApiConnection, id: string): Promise<void> {
  await api.json({ method: "DELETE", path: resourcePath(secretKind, bootstrapTokenNamespace, bootstrapTokenName(id)) });
}

const Members = z.object({
  members: z.array(z.object({ connected: z.boolean(), clientUrls: z.array(z.url()).default([]) })),
});

/** The URL that a new node should join, and how many servers are connected. */
export async function joinServerOf(api: ApiConnection): Promise<{ server: string; serverCount: number }> {
  const response = await api.json({ method: "GET", path: "/wherry/v1/members" }).catch(() => undefined);
  const members = Members.safeParse(response).data?.members ?? [];
  const urls = members.flatMap(({ connected, clientUrls }) => (connected ? clientUrls.slice(0, 1) : []));
  // The kubeconfig's URL is the last resort, because it may be loopback or a tunnel.
  return { server: urls.includes(api.server) ? api.server : (urls[0] ?? api.server), serverCount: urls.length };
}

/** What the API port does for accounts before any route: it accepts their tokens and links, and ends their streams. */
import { z } from "zod";
import { InvalidToken, type TokenVerifier } from "../../api/authentication/bearer_tokens.ts";
import { bearerToken } from "../../api/http/authentication.ts";
import { errorResponse, jsonResponse } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { summaryOf } from "../../cluster/access/account.ts";
import type { Accounts } from "../../cluster/access/accounts.ts";
import { AttemptLimiter } from "../../cluster/access/attempts.ts";
import { keyOfToken } from "../../cluster/access/codes.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpHandler, Peer } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { loginPath } from "../../wherry_api/access/routes.ts";
import { type AccessCheck, withRevocableStreams } from "./revocable_streams.ts";

/** `accounts` is a function because the store of accounts needs the API, which needs its verifiers. */
export function accountTokens(accounts: () => Accounts): TokenVerifier {
  const verify = async (token: string) => {
    const identity = await accounts().authenticate(token);
    if (identity === undefined) throw new InvalidToken("the token has expired or was revoked");
    return { identity, isUncached: true };
  };
  return { verify: (token) => (keyOfToken(token) === undefined ? undefined : verify(token)) };
}

const LoginRequest = z.object({
  code: z.string(),
  retryId: z.string().min(16).optional(),
  device: z.string().max(255).optional(),
});

export function withAccounts(api: HttpHandler, accounts: Accounts, clock: Clock): HttpHandler {
  const attempts = new AttemptLimiter(clock);
  const login = async (request: Request, peer: Peer) => {
    try {
      const { code, retryId, device } = await readJson(request, LoginRequest);
      const redeem = () => accounts.redeem(code, { kind: "login", retryId, device });
      const { account, token } = await attempts.run(peer, redeem);
      return jsonResponse(200, { token, account: summaryOf(account, clock.now()) });
    } catch (error) {
      if (error instanceof StatusError) return errorResponse(error);
      throw error;
    }
  };
  /** The groups of a token's user. Undefined if the token is not valid, or if that cannot be found out. */
  const groupsOf = (token: string) => accounts.groupsOfToken(token).catch(() => undefined);
  /** A stream ends once its token has lost any of the groups that it had at the start. */
  const checkOf = async (token: string): Promise<AccessCheck> => {
    const groups = await groupsOf(token);
    return async () => {
      const current = await groupsOf(token);
      return groups?.every((group) => current?.includes(group)) === true;
    };
  };
  const revocable = withRevocableStreams(api, clock, (request) => {
    const token = accountTokenOf(request);
    return token === undefined ? undefined : checkOf(token);
  });
  return {
    fetch: (request, peer) =>
      request.method === "POST" && request.url.endsWith(loginPath)
        ? login(request, peer)
        : revocable.fetch(request, peer),
    upgrade: (request, peer) => revocable.upgrade(request, peer),
  };
}

function accountTokenOf(request: Request): string | undefined {
  try {
    const token = bearerToken(request);
    return token !== undefined && keyOfToken(token) !== undefined ? token : undefined;
  } catch {
    // The API refuses the malformed header.
    return undefined;
  }
}

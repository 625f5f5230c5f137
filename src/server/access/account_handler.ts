/** What the API port does for accounts before any route: it accepts their tokens and links, and ends their streams. */
import { z } from "zod";
import { InvalidToken, type TokenVerifier } from "../../api/authentication/bearer_tokens.ts";
import { bearerToken } from "../../api/http/authentication.ts";
import { errorResponse, jsonResponse } from "../../api/http/respond.ts";
import { revocableResponse } from "../../api/http/streams/revocable_response.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { summaryOf } from "../../cluster/access/account.ts";
import type { Accounts } from "../../cluster/access/accounts.ts";
import { AttemptLimiter } from "../../cluster/access/attempts.ts";
import { codeOfToken } from "../../cluster/access/codes.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { abortResponse, type HttpHandler, type Peer } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { loginPath } from "../../wherry_api/access/routes.ts";

/** `accounts` is a function because the store of accounts needs the API, which needs its verifiers. */
export function accountTokens(accounts: () => Accounts): TokenVerifier {
  const verify = async (token: string) => {
    const identity = await accounts().authenticate(token);
    if (identity === undefined) throw new InvalidToken("the token has expired or was revoked");
    return { identity, isUncached: true };
  };
  return { verify: (token) => (codeOfToken(token) === undefined ? undefined : verify(token)) };
}

const LoginRequest = z.object({ code: z.string(), retryId: z.string().min(16).optional() });
const checkIntervalMs = 1000;

export function withAccounts(api: HttpHandler, accounts: Accounts, clock: Clock): HttpHandler {
  const attempts = new AttemptLimiter(clock);
  const login = async (request: Request, peer: Peer) => {
    try {
      const { code, retryId } = await readJson(request, LoginRequest);
      const { account, token } = await attempts.run(peer, () => accounts.redeem(code, { kind: "login", retryId }));
      return jsonResponse(200, { token, account: summaryOf(account, clock.now()) });
    } catch (error) {
      if (error instanceof StatusError) return errorResponse(error);
      throw error;
    }
  };
  /** The groups of a token's user. Undefined if the token is not valid, or if that cannot be found out. */
  const groupsOf = (token: string) => accounts.groupsOfToken(token).catch(() => undefined);
  /** Calls `end` once the token has lost any of `groups`. Returns a function that stops the checks. */
  const endOnRevocation = (token: string, groups: readonly string[] | undefined, end: () => void) => {
    const stop = new AbortController();
    void (async () => {
      let isValid = groups !== undefined;
      while (isValid) {
        await sleep(clock, checkIntervalMs, stop.signal);
        if (stop.signal.aborted) return;
        const current = await groupsOf(token);
        isValid = groups?.every((group) => current?.includes(group)) === true;
      }
      end();
    })();
    return () => stop.abort();
  };
  const fetchAsAccount = async (token: string, request: Request, peer: Peer) => {
    const groups = await groupsOf(token);
    const response = await api.fetch(request, peer);
    if (response.body === null || !response.ok || response.headers.has("content-length")) return response;
    const revocable: Response = revocableResponse(response, (revoke) =>
      endOnRevocation(token, groups, () => {
        revoke();
        // Otherwise a client could keep what is buffered, and its connection, by not reading.
        abortResponse(revocable);
      }),
    );
    return revocable;
  };
  return {
    fetch(request, peer) {
      if (request.method === "POST" && request.url.endsWith(loginPath)) return login(request, peer);
      const token = accountTokenOf(request);
      return token === undefined ? api.fetch(request, peer) : fetchAsAccount(token, request, peer);
    },
    async upgrade(request, peer) {
      const token = accountTokenOf(request);
      if (token === undefined) return api.upgrade(request, peer);
      const groups = await groupsOf(token);
      const result = await api.upgrade(request, peer);
      if (result instanceof Response) return result;
      const whileValid = (served: Promise<void>, close: () => void) =>
        served.finally(endOnRevocation(token, groups, close));
      if ("protocol" in result)
        return { ...result, serve: (socket) => whileValid(result.serve(socket), () => socket.close(1008, revoked)) };
      return { ...result, serveRaw: (socket) => whileValid(result.serveRaw(socket), () => socket.close()) };
    },
  };
}

const revoked = "this access was revoked";

function accountTokenOf(request: Request): string | undefined {
  try {
    const token = bearerToken(request);
    return token !== undefined && codeOfToken(token) !== undefined ? token : undefined;
  } catch {
    // The API refuses the malformed header.
    return undefined;
  }
}

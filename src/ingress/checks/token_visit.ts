/** Checks that an address leads to an ingress proxy, by asking for a token. The request reaches no app and no log. */
import { abortAfter, type Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { nameSuffix, type Random } from "../../env/random.ts";
import { checkUserAgent, tokenHeader, tokenHost } from "../../wherry_api/networking/checks.ts";

export interface TokenVisitOptions {
  readonly http: HttpClient;
  readonly clock: Clock;
  readonly random: Random;
}

const timeoutMs = 3000;

/** Visits port 443 with `serverName` as the TLS name, or else port 80. Returns undefined if the token comes back. */
export async function tokenProblem(
  { http, clock, random }: TokenVisitOptions,
  { address, serverName }: { readonly address: string; readonly serverName?: string },
): Promise<string | undefined> {
  const token = nameSuffix(random, 16);
  const origin = `${serverName === undefined ? "http" : "https"}://${address.includes(":") ? `[${address}]` : address}`;
  const timeout = abortAfter(clock, timeoutMs);
  try {
    const response = await http.fetch(`${origin}/${token}`, {
      // A reused connection would not show that new visitors get through.
      headers: { host: tokenHost, "user-agent": checkUserAgent, connection: "close" },
      redirect: "manual",
      signal: timeout.signal,
      // Other checks report certificates, and the request has no secret.
      ...(serverName !== undefined && { tls: { serverName, insecureSkipVerify: true } }),
    });
    await response.body?.cancel();
    if (response.headers.get(tokenHeader) === token) return undefined;
    return `the answer (status ${response.status}) does not come from the cluster`;
  } catch (error) {
    if (timeout.signal.aborted) return `no answer within ${timeoutMs / 1000} s`;
    // The text must stay the same from one visit to the next.
    return describeError(error).replaceAll(token, "");
  } finally {
    timeout.cancel();
  }
}

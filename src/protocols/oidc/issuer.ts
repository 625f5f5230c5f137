/** Requests to an OpenID Connect issuer, for the API's token verifier and the console's sign-in. */
import { type AuthorizationServer, customFetch, discoveryRequest, processDiscoveryResponse } from "oauth4webapi";
import type { ClientInit, HttpClient } from "../../env/http.ts";

export interface IssuerConnection {
  /** The tokens' `iss` claim, such as "https://id.example.com". */
  readonly issuerUrl: string;
  /** The issuer's CA certificate in PEM format (default: the system CAs). */
  readonly caPem?: string | undefined;
  readonly httpClient: HttpClient;
}

/** The timeout is short, because a browser or an API request is waiting. A POST is never retried. */
const limits = { totalMs: 10_000, attempts: 2, maxBytes: 1 << 20 };

export function fetchFromIssuer({ httpClient, caPem }: IssuerConnection, url: string, init: ClientInit = {}) {
  return httpClient.fetch(url, { ...init, tls: caPem === undefined ? {} : { caPem }, isExternal: true, limits });
}

/** Fetches the issuer's discovery document. Throws if it is unavailable or invalid. */
export async function discover(connection: IssuerConnection): Promise<AuthorizationServer> {
  const url = new URL(connection.issuerUrl);
  const response = await discoveryRequest(url, { [customFetch]: (target) => fetchFromIssuer(connection, target) });
  if (!response.ok) throw new Error(`the discovery document was answered with HTTP status ${response.status}`);
  const server = await processDiscoveryResponse(url, response);
  // The library compares normalized URLs, but a token's `iss` claim must match exactly.
  if (server.issuer !== connection.issuerUrl)
    throw new Error(`the discovery document names the issuer ${server.issuer}, which is not --oidc-issuer-url`);
  return server;
}

/** How the console authenticates to an OIDC issuer's token endpoint (RFC 6749, 2.3.1). The functions here are pure. */
import { type ClientAuth, ClientSecretPost, None } from "oauth4webapi";

interface OAuthClient {
  readonly clientId: string;
  readonly clientSecret?: string | undefined;
}

// oauth4webapi's ClientSecretBasic also escapes "-", "_" and ".", which fails if the issuer does not decode them.
const formEncoded = (text: string) => new URLSearchParams({ _: text }).toString().slice(2);
const basicCredentials = (id: string, secret: string) => btoa(`${formEncoded(id)}:${formEncoded(secret)}`);

/**
 * Returns the credentials to try, in order. `methods` lists the authentication methods that the issuer supports.
 * - A client without a secret sends only its ID.
 * - A client with a secret tries client_secret_basic and then client_secret_post, if they are in `methods`. The result
 *   is empty if neither is.
 */
export function clientCredentials({ clientId, clientSecret }: OAuthClient, methods: readonly string[]): ClientAuth[] {
  if (clientSecret === undefined) return [None()];
  const byMethod: Record<string, ClientAuth> = {
    client_secret_basic: (_server, _client, _body, headers) =>
      headers.set("authorization", `Basic ${basicCredentials(clientId, clientSecret)}`),
    client_secret_post: ClientSecretPost(clientSecret),
  };
  return Object.entries(byMethod).flatMap(([method, credentials]) => (methods.includes(method) ? [credentials] : []));
}

/** Redacts the client secret before text is logged, because an issuer's error may quote the request. */
export function withoutSecret(text: string, { clientId, clientSecret }: OAuthClient): string {
  if (clientSecret === undefined) return text;
  const encodings = [
    basicCredentials(clientId, clientSecret),
    formEncoded(clientSecret),
    JSON.stringify(clientSecret).slice(1, -1),
    clientSecret,
  ];
  return encodings.reduce((redacted, encoded) => redacted.replaceAll(encoded, "[redacted]"), text);
}

/** How the console authenticates to an OIDC issuer's token endpoint (RFC 6749, 2.3.1). The functions here are pure. */

interface OAuthClient {
  readonly clientId: string;
  readonly clientSecret?: string | undefined;
}

interface Credentials {
  readonly headers?: Readonly<Record<string, string>>;
  readonly fields?: Readonly<Record<string, string>>;
}

const formEncoded = (text: string) => new URLSearchParams({ _: text }).toString().slice(2);
const basicCredentials = (id: string, secret: string) => btoa(`${formEncoded(id)}:${formEncoded(secret)}`);

/**
 * Returns the credentials to try, in order. `methods` lists the authentication methods that the issuer supports.
 * - A client without a secret sends only its ID.
 * - A client with a secret tries client_secret_basic and then client_secret_post, if they are in `methods`. The result
 *   is empty if neither is.
 */
export function clientCredentials({ clientId, clientSecret }: OAuthClient, methods: readonly string[]): Credentials[] {
  if (clientSecret === undefined) return [{ fields: { client_id: clientId } }];
  const byMethod = {
    client_secret_basic: { headers: { authorization: `Basic ${basicCredentials(clientId, clientSecret)}` } },
    client_secret_post: { fields: { client_id: clientId, client_secret: clientSecret } },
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

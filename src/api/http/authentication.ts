import type { Peer } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type BearerTokens, withAuthenticatedGroup } from "../authentication/bearer_tokens.ts";
import type { Identity } from "../core.ts";

export const anonymous: Identity = { name: "system:anonymous", groups: ["system:unauthenticated"] };

/**
 * Returns the request's user, or undefined if the request has no credentials. Throws StatusError 401 for invalid
 * credentials. The result is a promise only if the token is not cached.
 */
export type Authenticator = (request: Request, peer: Peer) => Identity | undefined | Promise<Identity>;

/** Browsers cannot set headers on a WebSocket, so Kubernetes accepts the token as a subprotocol with this prefix. */
export const webSocketTokenPrefix = "base64url.bearer.authorization.k8s.io.";

/**
 * Creates an authenticator that uses the client certificate if there is one, and otherwise the bearer token. The TLS
 * layer has already verified the certificate against the cluster CA.
 */
export function createAuthenticator(tokens: Pick<BearerTokens, "identityOf">): Authenticator {
  return (request, peer) => {
    if (peer.certificate) {
      const { commonName: name, organizations: groups, sha256 } = peer.certificate;
      const extra = { "authentication.kubernetes.io/credential-id": [`X509SHA256=${sha256}`] };
      return withAuthenticatedGroup({ name, groups, ...(sha256 === undefined ? {} : { extra }) });
    }
    const token = bearerToken(request);
    if (token === undefined) return undefined;
    const identity = tokens.identityOf(token);
    return identity instanceof Promise ? identity.then(requireIdentity) : requireIdentity(identity);
  };
}

function requireIdentity(identity: Identity | undefined): Identity {
  if (identity === undefined) throw unauthorizedError();
  return identity;
}

export function unauthorizedError(): StatusError {
  return new StatusError(401, "Unauthorized", "Unauthorized");
}

export function bearerToken(request: Request): string | undefined {
  const header = request.headers.get("authorization");
  if (header !== null) {
    const match = /^Bearer +(\S+) *$/i.exec(header);
    if (!match) throw unauthorizedError();
    return match[1];
  }
  const subprotocols = (request.headers.get("sec-websocket-protocol") ?? "").split(",").map((offer) => offer.trim());
  const encodedToken = subprotocols
    .find((offer) => offer.startsWith(webSocketTokenPrefix))
    ?.slice(webSocketTokenPrefix.length);
  if (encodedToken === undefined) return undefined;
  try {
    return atob(encodedToken.replaceAll("-", "+").replaceAll("_", "/"));
  } catch {
    throw unauthorizedError();
  }
}

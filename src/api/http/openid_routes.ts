import type { HttpOptions } from "./options.ts";
import { jsonResponse, pathNotFound } from "./respond.ts";

/**
 * /.well-known/openid-configuration (OpenID Connect Discovery 1.0), with the fields needed to verify ServiceAccount
 * tokens.
 */
export function openidConfigResponse({ issuer }: HttpOptions, host: string): Response {
  if (issuer === undefined) return pathNotFound();
  return jsonResponse(200, {
    issuer: issuer.issuer,
    jwks_uri: `https://${host}/openid/v1/jwks`,
    response_types_supported: ["id_token"],
    subject_types_supported: ["public"],
    id_token_signing_alg_values_supported: ["ES256"],
  });
}

/** /openid/v1/jwks: the public keys (RFC 7517). */
export async function jwksResponse({ issuer }: HttpOptions): Promise<Response> {
  if (issuer === undefined) return pathNotFound();
  await issuer.keys.load();
  return jsonResponse(200, issuer.keys.publicJwks(), "application/jwk-set+json");
}

import type { Procedures } from "../registry/registry.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { reviewProcedures } from "../reviews.ts";
import { BearerTokens, type StaticToken, type TokenVerifier } from "./bearer_tokens.ts";
import { BootstrapTokens } from "./bootstrap_tokens.ts";
import { ObjectReader } from "./object_reader.ts";
import { ServiceAccountTokens } from "./service_account_tokens.ts";
import { SigningKeys, type SigningKeysOptions } from "./signing_keys.ts";
import { createTokenRequestHandler } from "./token_request.ts";

export interface AuthenticationOptions {
  /**
   * The issuer and default audience of ServiceAccount tokens, such as "https://kubernetes.default.svc.cluster.local".
   */
  readonly issuer: string;
  readonly staticTokens: () => readonly StaticToken[];
  /** Verifiers for tokens from external issuers. */
  readonly verifiers?: readonly TokenVerifier[];
}

/** The components of token authentication. */
export interface Authentication {
  readonly issuer: string;
  readonly tokens: BearerTokens;
  readonly serviceAccountTokens: ServiceAccountTokens;
  readonly keys: SigningKeys;
  /**
   * The handlers for requests that return a result without storing an object, such as TokenReview and TokenRequest.
   * They are keyed by "PLURAL.GROUP" or "PLURAL.GROUP/SUBRESOURCE".
   */
  readonly procedures: Procedures;
  stop(): void;
}

export function createAuthentication(
  { issuer, staticTokens, verifiers = [] }: AuthenticationOptions,
  { storage, ...options }: SigningKeysOptions & { readonly storage: ObjectStorage },
): Authentication {
  const { clock, random } = options;
  const objectReader = new ObjectReader(storage);
  const keys = new SigningKeys(options);
  const serviceAccountTokens = new ServiceAccountTokens({ keys, objects: objectReader, issuer, clock, random });
  const audiences = [issuer];
  const tokens = new BearerTokens({
    staticTokens,
    verifiers: [serviceAccountTokens, new BootstrapTokens(objectReader, clock), ...verifiers],
    audiences,
    clock,
  });
  const procedures = new Map([
    ...reviewProcedures(tokens),
    [
      "serviceaccounts./token",
      createTokenRequestHandler({ tokens: serviceAccountTokens, objects: objectReader, audiences }),
    ] as const,
  ]);
  return { issuer, tokens, serviceAccountTokens, keys, procedures, stop: () => keys.stop() };
}

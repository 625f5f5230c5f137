import type { Procedures } from "../registry/registry.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { reviews } from "../reviews.ts";
import { BearerTokens, type KnownToken, type TokenVerifier } from "./bearer_tokens.ts";
import { BootstrapTokens } from "./bootstrap_tokens.ts";
import { ObjectReader } from "./object_reader.ts";
import { ServerTokens } from "./server_tokens.ts";
import { ServiceAccountTokens } from "./service_account_tokens.ts";
import { SigningKeys, type SigningKeysOptions } from "./signing_keys.ts";
import { requestToken } from "./token_request.ts";

export interface AuthenticationOptions {
  /** Of ServiceAccount tokens, and what this API is called in them: "https://kubernetes.default.svc.cluster.local". */
  readonly issuer: string;
  readonly knownTokens: () => readonly KnownToken[];
  /** Of tokens that others issue. */
  readonly verifiers?: readonly TokenVerifier[];
  /** Whether that server runs a release that authenticates with a token. Default: none does. */
  readonly isEarlierServer?: (name: string) => Promise<boolean>;
}

/** Who is who by tokens, and what the API answers about it. */
export interface Authentication {
  readonly issuer: string;
  readonly tokens: BearerTokens;
  readonly accounts: ServiceAccountTokens;
  readonly keys: SigningKeys;
  readonly procedures: Procedures;
  stop(): void;
}

export function createAuthentication(
  { issuer, knownTokens, verifiers = [], isEarlierServer = async () => false }: AuthenticationOptions,
  { storage, ...options }: SigningKeysOptions & { readonly storage: ObjectStorage },
): Authentication {
  const { clock, random } = options;
  const objects = new ObjectReader(storage);
  const keys = new SigningKeys(options);
  const accounts = new ServiceAccountTokens({ keys, objects, issuer, clock, random });
  const servers = new ServerTokens(keys, clock, isEarlierServer);
  const audiences = [issuer];
  const tokens = new BearerTokens({
    known: knownTokens,
    verifiers: [accounts, servers, new BootstrapTokens(objects, clock), ...verifiers],
    audiences,
    clock,
  });
  const procedures = new Map([
    ...reviews(tokens),
    ["serviceaccounts./token", requestToken({ tokens: accounts, objects, audiences })] as const,
  ]);
  return { issuer, tokens, accounts, keys, procedures, stop: () => keys.stop() };
}

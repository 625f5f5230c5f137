/** Configures authentication other than ServiceAccounts: the admin token, the token file and OpenID Connect. */
import type { AuthenticationOptions } from "../../api/authentication/authentication.ts";
import { type StaticToken, staticToken, type TokenVerifier } from "../../api/authentication/bearer_tokens.ts";
import type { OidcSettings } from "../../api/authentication/oidc_verifier.ts";
import { parseTokenFile } from "../../api/authentication/token_file.ts";
import type { Disk } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { ownerUserName } from "../../wherry_api/access/names.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";

/** Builds the authentication options from the configuration. Throws ConfigError if a configured file cannot be used. */
export async function authenticationOptions(
  config: Config,
  adminToken: string,
  env: Env,
): Promise<AuthenticationOptions> {
  const tokens = [
    staticToken(adminToken, { name: ownerUserName, groups: ["system:masters"] }),
    ...(await staticTokens(config.tokenAuthFile, env.disk)),
  ];
  return {
    issuer: `https://kubernetes.default.svc.${config.clusterDomain}`,
    staticTokens: () => tokens,
    verifiers: await oidcVerifiers(config.oidc, env),
  };
}

async function readText(disk: Disk, path: string, flag: string): Promise<string> {
  try {
    return new TextDecoder().decode(await disk.readFile(path));
  } catch (cause) {
    throw new ConfigError(`Cannot read ${path} (--${flag})`, { cause });
  }
}

async function staticTokens(path: string | undefined, disk: Disk): Promise<readonly StaticToken[]> {
  if (path === undefined) return [];
  const text = await readText(disk, path, "token-auth-file");
  try {
    return parseTokenFile(text);
  } catch (error) {
    throw new ConfigError(`${path} (--token-auth-file), ${describeError(error)}`);
  }
}

/** Returns the OIDC settings with the issuer's CA loaded. Throws ConfigError if the CA file cannot be read. */
export async function oidcSettings(oidc: Config["oidc"], disk: Disk): Promise<OidcSettings | undefined> {
  if (oidc === undefined) return undefined;
  const { caFile, ...settings } = oidc;
  const caPem = caFile === undefined ? undefined : await readText(disk, caFile, "oidc-ca-file");
  return { ...settings, caPem };
}

/** Returns the OIDC client secret, if one is configured. Throws ConfigError if its file is unreadable or empty. */
export async function readOidcClientSecret(
  { oidcClientSecret: source }: Config,
  disk: Disk,
): Promise<string | undefined> {
  if (source === undefined || "value" in source) return source?.value;
  const secret = (await readText(disk, source.file, "oidc-client-secret-file")).trim();
  if (secret === "")
    throw new ConfigError(`${source.file} (--oidc-client-secret-file) is empty: write the client secret to it`);
  return secret;
}

async function oidcVerifiers(oidc: Config["oidc"], { disk, httpClient, clock, log }: Env): Promise<TokenVerifier[]> {
  const settings = await oidcSettings(oidc, disk);
  if (settings === undefined) return [];
  const { OidcVerifier } = await import("../../api/authentication/oidc_verifier.ts");
  return [new OidcVerifier({ settings, httpClient, clock, log: log.with({ area: "api" }) })];
}

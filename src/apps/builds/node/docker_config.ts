/** Builds the Docker config.json from which buildx reads registry logins. Does no I/O. */
import type { RegistryLogin } from "../operations.ts";

interface DockerConfig {
  readonly auths: Readonly<Record<string, { readonly auth: string; readonly identitytoken: string | undefined }>>;
}

const base64 = (text: string) => Buffer.from(text).toString("base64");
/**
 * Returns the login's `auth` field. A login with an identity token may have no user name. The field is then left empty,
 * because Docker rejects the entire config if `auth` encodes an empty user name.
 */
const authOf = ({ username, password }: RegistryLogin) => (username === "" ? "" : base64(`${username}:${password}`));
const keyOf = ({ registry }: RegistryLogin) => (registry === "docker.io" ? "https://index.docker.io/v1/" : registry);

export const dockerConfigOf = (logins: readonly RegistryLogin[]): DockerConfig => ({
  auths: Object.fromEntries(
    logins.map((login) => [keyOf(login), { auth: authOf(login), identitytoken: login.identityToken }]),
  ),
});

/**
 * Returns the credentials to mask in the build log, because a registry's error message may quote them. Each is
 * base64-encoded, which is the form that `BuildLog` expects.
 */
export const loginSecretsOf = (logins: readonly RegistryLogin[]): string[] =>
  logins.flatMap((login) => [login.password, login.identityToken ?? "", authOf(login)]).map(base64);

/** Selects the credentials with which a build pulls its base images. */
import type { Client } from "../../../client/client.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { serviceAccountKind } from "../../../kinds/core/service_account.ts";
import { credentialScopes, credentialsForRepository, repositoryOf } from "../../../node/images/pull_secrets.ts";
import { findObject } from "../../../node/pod/object_cache.ts";
import { imageMentions } from "../node/base_images.ts";
import type { RegistryLogin } from "../operations.ts";
import type { BuildSpec } from "../protocol.ts";

/**
 * Bounds the work for a large Dockerfile or Secret, because each repository is compared with each of the Secrets'
 * registry entries.
 */
const maxRepositories = 64;

/**
 * Returns logins from the imagePullSecrets of the namespace's default ServiceAccount. BuildKit takes one login for each
 * registry, so this is the login that a pod would try first for the first image that the build mentions there. The
 * Secrets' other registries are included too, because a Dockerfile can compute an image's name.
 */
export async function readRegistryLogins(client: Client, namespace: string, spec: BuildSpec): Promise<RegistryLogin[]> {
  const account = await findObject(client, serviceAccountKind, namespace, "default");
  const names = (account?.imagePullSecrets ?? []).flatMap(({ name }) => name || []);
  const found = await Promise.all(names.map((name) => findObject(client, secretKind, namespace, name)));
  const secrets = found.filter((secret) => secret !== undefined);
  const mentioned = imageMentions(spec).map(repositoryOf);
  const scopes = credentialScopes(secrets)
    .filter((scope) => !scope.includes("*"))
    .sort();
  const logins = new Map<string, RegistryLogin>();
  for (const repository of [mentioned, scopes].flatMap((list) => list.slice(0, maxRepositories))) {
    const [registry = ""] = repository.split("/");
    const [credentials] = logins.has(registry) ? [] : credentialsForRepository(repository, secrets);
    if (credentials === undefined) continue;
    const { username, password, identityToken } = credentials;
    logins.set(registry, { registry, username, password, identityToken });
  }
  return [...logins.values()];
}

/** Selects the credentials with which a build pulls its base images. */
import type { Client } from "../../../client/client.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { serviceAccountKind } from "../../../kinds/core/service_account.ts";
import { credentialScopes, credentialsForRepository, repositoryOf } from "../../../node/images/pull_secrets.ts";
import { findObject } from "../../../node/pod/object_cache.ts";
import { possibleImageReferences } from "../node/base_images.ts";
import type { RegistryLogin } from "../operations.ts";
import type { BuildSpec } from "../protocol.ts";

/**
 * Limits the work that a large Dockerfile or Secret can cause. Each repository is compared with every registry entry in
 * the Secrets.
 */
const maxRepositories = 64;

/**
 * Returns registry logins from the imagePullSecrets of the namespace's default ServiceAccount. BuildKit accepts only
 * one login per registry. If the build uses several images from a registry, the first image with matching credentials
 * decides the login. Credentials are matched as for a pod. The other registries in the Secrets get a login too, because
 * a Dockerfile can compute an image's name at build time.
 */
export async function readRegistryLogins(client: Client, namespace: string, spec: BuildSpec): Promise<RegistryLogin[]> {
  const account = await findObject(client, serviceAccountKind, namespace, "default");
  const names = (account?.imagePullSecrets ?? []).flatMap(({ name }) => name || []);
  const found = await Promise.all(names.map((name) => findObject(client, secretKind, namespace, name)));
  const secrets = found.filter((secret) => secret !== undefined);
  const mentionedRepositories = possibleImageReferences(spec).map(repositoryOf);
  const scopes = credentialScopes(secrets)
    .filter((scope) => !scope.includes("*"))
    .sort();
  const logins = new Map<string, RegistryLogin>();
  for (const repository of [mentionedRepositories, scopes].flatMap((list) => list.slice(0, maxRepositories))) {
    const [registry = ""] = repository.split("/");
    const [credentials] = logins.has(registry) ? [] : credentialsForRepository(repository, secrets);
    if (credentials === undefined) continue;
    const { username, password, identityToken } = credentials;
    logins.set(registry, { registry, username, password, identityToken });
  }
  return [...logins.values()];
}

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
 * The maximum number of repositories to look up. Each lookup scans all entries of the Secrets, so a large Dockerfile or
 * Secret could otherwise cause too much work.
 */
const maxRepositories = 64;

/**
 * Returns registry logins from the imagePullSecrets of the namespace's default ServiceAccount. Credentials are matched
 * to images in the same way as for a pod.
 *
 * BuildKit accepts only one login per registry. If the build uses several images from one registry, the first image
 * that has credentials determines the login.
 *
 * The result also includes registries that the build does not mention, because a Dockerfile can compute an image's name
 * at build time.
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

import { expect, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { serviceAccountKind } from "../../../kinds/core/service_account.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { dockerConfigOf } from "../node/docker_config.ts";
import { BuildSpec } from "../protocol.ts";
import { readRegistryLogins } from "./registry_logins.ts";

/**
 * Returns the user name that a build would use for each registry. `users` maps registries to user names, and is stored
 * in the namespace's image pull Secret.
 */
async function registryUsersFor(users: Record<string, string>, dockerfile: string, namespace = "shop") {
  const client = new Client(new FakeApi(new VirtualClock(), new SeededRandom(1)));
  for (const [name, entries] of Object.entries({ listed: users, unlisted: { "other.example": "other" } })) {
    const auths = Object.fromEntries(Object.entries(entries).map(([key, username]) => [key, { username }]));
    const data = { ".dockerconfigjson": btoa(JSON.stringify({ auths })) };
    await client.create(secretKind, { metadata: { namespace: "shop", name }, data });
  }
  const imagePullSecrets = [{ name: "missing" }, { name: "listed" }];
  await client.create(serviceAccountKind, { metadata: { namespace: "shop", name: "default" }, imagePullSecrets });
  const { auths } = dockerConfigOf(
    await readRegistryLogins(client, namespace, BuildSpec.parse({ name: "web", dockerfile })),
  );
  return Object.fromEntries(Object.entries(auths).map(([key, { auth }]) => [key, atob(auth).split(":")[0]]));
}

test("uses only the imagePullSecrets of the default ServiceAccount in the build's namespace", async () => {
  const users = { "https://r.example:5000/v2/": "ann" };
  expect(await registryUsersFor(users, "FROM other.example/base")).toEqual({ "r.example:5000": "ann" });
  expect(await registryUsersFor(users, "FROM r.example:5000/base", "bank")).toEqual({});
});

test("matches registry wildcards and paths in the same way as a pod's image pull", async () => {
  const users = { "*.cloud.example": "ann", "r.example": "bob", "r.example/team": "cy" };
  const dockerfile = `FROM eu.cloud.example/base@sha256:${"0".repeat(64)}\r\nCOPY --from=r.example/team/tools:1 / /`;
  expect(await registryUsersFor(users, dockerfile)).toEqual({ "eu.cloud.example": "ann", "r.example": "cy" });
  expect(await registryUsersFor(users, "FROM $COMPUTED")).toEqual({ "r.example": "bob" });
});

test("stores a Docker Hub login under the key that buildx reads", async () => {
  expect(await registryUsersFor({ "docker.io": "ann" }, "FROM ann/base")).toEqual({
    "https://index.docker.io/v1/": "ann",
  });
});

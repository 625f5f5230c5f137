import { expect, test } from "bun:test";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runTokenSecretController } from "./token_secrets.ts";

const decodeBase64 = (value = "") => Buffer.from(value, "base64").toString();

test("a token Secret is populated once, and is deleted with its ServiceAccount", () =>
  simulate(1, async (sim) => {
    const { client, clock, run } = testCluster(sim);
    let issued = 0;
    run((context, signal) =>
      runTokenSecretController(
        {
          ...context,
          clusterCaPem: "fake CA certificate",
          issueSecretToken: async (namespace, account, secret) =>
            `${++issued} ${namespace}/${account.name} ${account.uid} ${secret}`,
        },
        signal,
      ),
    );
    const accountRef = { namespace: "shop", name: "till" };
    const account = await client.create(serviceAccountKind, { metadata: accountRef });
    const metadata = { namespace: "shop", annotations: { "kubernetes.io/service-account.name": "till" } };
    const type = "kubernetes.io/service-account-token";
    await client.create(secretKind, { metadata: { ...metadata, name: "token" }, type });
    await client.create(secretKind, { metadata: { ...metadata, name: "other" }, type: "Opaque" });
    await clock.advance(1000);
    const { data = {}, metadata: secretMetadata } = await client.get(secretKind, { namespace: "shop", name: "token" });
    expect([decodeBase64(data.token), decodeBase64(data["ca.crt"]), decodeBase64(data.namespace)]).toEqual([
      `1 shop/till ${account.metadata.uid} token`,
      "fake CA certificate",
      "shop",
    ]);
    expect(secretMetadata.annotations).toMatchObject({ "kubernetes.io/service-account.uid": account.metadata.uid });

    await client.delete(serviceAccountKind, accountRef);
    await clock.advance(1000);
    const { items } = await client.list(secretKind, { namespace: "shop" });
    expect(items.map((secret) => secret.metadata.name)).toEqual(["other"]);
    expect(issued).toBe(1);
  }));

test("a bootstrap token is deleted when it expires", () =>
  simulate(2, async (sim) => {
    const { client, clock, run } = testCluster(sim);
    run(runTokenSecretController);
    const type = "bootstrap.kubernetes.io/token";
    const createToken = (name: string, expiration: string) =>
      client.create(secretKind, {
        metadata: { namespace: "kube-system", name },
        type,
        data: { expiration: btoa(expiration) },
      });
    await createToken("one-hour", new Date(clock.now() + 3_600_000).toISOString());
    await createToken("no-expiry", "");
    const names = async () => (await client.list(secretKind)).items.map(({ metadata }) => metadata.name);
    await clock.advance(3_500_000);
    expect(await names()).toEqual(["no-expiry", "one-hour"]);
    await clock.advance(200_000);
    expect(await names()).toEqual(["no-expiry"]);
  }));

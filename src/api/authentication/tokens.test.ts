import { describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { allKinds } from "../../kinds/all.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { bootstrapTokenSecret } from "../../wherry_api/cluster/bootstrap_token.ts";
import { createApiCore } from "../registry/api_core.ts";
import { DeterministicRandom, rejectionOf, silentLog, TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import { InvalidToken } from "./bearer_tokens.ts";
import { signJwt } from "./jwt.ts";

const hourMs = 3_600_000;

const authentication = {
  issuer: "https://kubernetes.default.svc.cluster.local",
  staticTokens: () => [],
};

async function startCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.started({ authentication });
  await cluster.create("serviceaccounts", { metadata: { name: "till" } });
  return cluster;
}

async function issueToken(cluster: TestCluster, spec: object = {}, name = "till"): Promise<string> {
  const { object } = await cluster.send("create", "serviceaccounts", { name, subresource: "token" }, { spec });
  return String(valueAt(object, "status.token"));
}

const userOf = async (cluster: TestCluster, token: string) =>
  (await cluster.core.authentication.tokens.identityOf(token))?.name;

const accountUserName = "system:serviceaccount:default:till";

describe("a ServiceAccount's token", () => {
  test("identifies the ServiceAccount until it expires", async () => {
    const cluster = await startCluster();
    const token = await issueToken(cluster, { expirationSeconds: 3600 });
    expect(await cluster.core.authentication.tokens.identityOf(token)).toMatchObject({
      name: accountUserName,
      groups: ["system:serviceaccounts", "system:serviceaccounts:default", "system:authenticated"],
    });
    cluster.clock.advance(hourMs - 1000);
    expect(await userOf(cluster, token)).toBe(accountUserName);
    cluster.clock.advance(20_000);
    expect(await userOf(cluster, token)).toBeUndefined();
  });

  test("is invalid after the account is deleted, even if it is re-created", async () => {
    const cluster = await startCluster();
    const token = await issueToken(cluster);
    expect(await userOf(cluster, token)).toBe(accountUserName);
    await cluster.delete("serviceaccounts", "till");
    await cluster.create("serviceaccounts", { metadata: { name: "till" } });
    // Verified tokens are cached for ten seconds.
    cluster.clock.advance(10_001);
    expect(await userOf(cluster, token)).toBeUndefined();
  });

  test("is invalid after its bound pod is deleted", async () => {
    const cluster = await startCluster();
    const spec = { serviceAccountName: "till", containers: [{ name: "a", image: "x" }] };
    const pod = await cluster.create("pods", { metadata: { name: "web" }, spec });
    const boundObjectRef = { apiVersion: "v1", kind: "Pod", name: "web", uid: valueAt(pod, "metadata.uid") };
    const token = await issueToken(cluster, { boundObjectRef });
    expect((await cluster.core.authentication.tokens.identityOf(token))?.extra).toMatchObject({
      "authentication.kubernetes.io/pod-name": ["web"],
    });
    await cluster.delete("pods", "web", { gracePeriodSeconds: 0 });
    cluster.clock.advance(10_001);
    expect(await userOf(cluster, token)).toBeUndefined();
  });

  test("can be bound only to an existing object, and only to a pod that uses the account", async () => {
    const cluster = await startCluster();
    await cluster.create("pods", { metadata: { name: "web" }, spec: { containers: [{ name: "a", image: "x" }] } });
    const bind = (reference: object) =>
      rejectionOf(issueToken(cluster, { boundObjectRef: { apiVersion: "v1", ...reference } }));
    expect((await bind({ kind: "Pod", name: "web" })).message).toContain("different serviceaccount name");
    expect((await bind({ kind: "Secret", name: "none" })).code).toBe(404);
    expect((await bind({ kind: "ConfigMap", name: "none" })).code).toBe(400);
    expect((await rejectionOf(issueToken(cluster, {}, "nobody"))).code).toBe(404);
    expect((await rejectionOf(issueToken(cluster, { expirationSeconds: 599 }))).message).toContain(
      "less than 10 minutes",
    );
  });

  test("with a custom audience cannot access the API, but passes a TokenReview for that audience", async () => {
    const cluster = await startCluster();
    const token = await issueToken(cluster, { audiences: ["vault"] });
    expect(await userOf(cluster, token)).toBeUndefined();
    const review = (audiences: string[]) => cluster.create("tokenreviews", { spec: { token, audiences } });
    expect(valueAt(await review(["vault", "other"]), "status")).toMatchObject({
      authenticated: true,
      audiences: ["vault"],
    });
    expect(valueAt(await review([]), "status.authenticated")).toBeUndefined();
    expect(valueAt(await review([]), "status.error")).toContain("invalid bearer token");
  });

  test("is accepted by every server of the cluster, and after a restart", async () => {
    const cluster = await startCluster();
    const token = await issueToken(cluster);
    const other = createApiCore({
      store: cluster.store,
      kinds: new KindRegistry(allKinds),
      clock: cluster.clock,
      random: new DeterministicRandom(),
      log: silentLog,
      serviceCidr: "10.43.0.0/16",
      nodePortRange: { first: 30000, last: 32767 },
    });
    expect((await other.authentication.tokens.identityOf(token))?.name).toBe(accountUserName);
  });

  test("stays verifiable after a key rotation, and the new key is published a day before it is used", async () => {
    const cluster = await startCluster();
    const { keys } = cluster.core.authentication;
    await keys.load();
    const firstKeyId = keys.current().id;
    const token = await signJwt({ sub: "till" }, keys.current().privateKey, firstKeyId);
    cluster.clock.advance(366 * 24 * hourMs);
    // Simulate a restart.
    const restartedCluster = new TestCluster({ store: cluster.store, clock: cluster.clock });
    const restartedKeys = restartedCluster.core.authentication.keys;
    await restartedKeys.load();
    expect(restartedKeys.publicJwks().keys).toHaveLength(2);
    expect(restartedKeys.current().id).toBe(firstKeyId);
    expect(keys.publicJwks()).toEqual(restartedKeys.publicJwks());
    cluster.clock.advance(25 * hourMs);
    expect(keys.current().id).not.toBe(firstKeyId);
    expect(await keys.verify(token, 0)).toEqual({ sub: "till" });
  });
});

test("a legacy token is valid only while its Secret contains it", async () => {
  const cluster = await startCluster();
  const { serviceAccountTokens, tokens } = cluster.core.authentication;
  const uid = String(valueAt(await cluster.get("serviceaccounts", "till"), "metadata.uid"));
  const token = await serviceAccountTokens.issueLegacy("default", { name: "till", uid }, "old");
  expect(await tokens.identityOf(token)).toBeUndefined();
  const metadata = { name: "old", annotations: { "kubernetes.io/service-account.name": "till" } };
  const type = "kubernetes.io/service-account-token";
  await cluster.create("secrets", { metadata, type, data: { token: btoa(token) } });
  expect((await tokens.identityOf(token))?.name).toBe(accountUserName);
  await cluster.delete("secrets", "old");
  cluster.clock.advance(10_001);
  expect(await tokens.identityOf(token)).toBeUndefined();
});

test("a token without audiences passes a TokenReview only for the API server's audience", async () => {
  const token = "static-token";
  const staticTokens = () => [
    { sha256: createHash("sha256").update(token).digest(), identity: { name: "ada", groups: [] } },
  ];
  const cluster = await TestCluster.started({ authentication: { ...authentication, staticTokens } });
  const { tokens } = cluster.core.authentication;
  expect(await tokens.review(token, ["vault"])).toBeUndefined();
  const [serverAudience = ""] = tokens.audiences;
  expect(await tokens.review(token, ["vault", serverAudience])).toMatchObject({ audiences: [serverAudience] });
  expect(await tokens.review(token, [])).toMatchObject({ audiences: [serverAudience] });
});

test("a bootstrap token authenticates as a bootstrapper only if it is enabled for authentication", async () => {
  const cluster = await startCluster();
  await cluster.create("namespaces", { metadata: { name: "kube-system" } }, { namespace: undefined });
  const expiresAt = new Date(cluster.clock.now() + hourMs).toISOString();
  const createTokenSecret = (id: string, extraData: Record<string, string>) => {
    const secret = bootstrapTokenSecret(id, "0123456789abcdef", expiresAt, "");
    const stringData = { ...secret.stringData, ...extraData };
    return cluster.create("secrets", { ...secret, stringData }, { namespace: "kube-system" });
  };
  await createTokenSecret("abcdef", {
    "usage-bootstrap-authentication": "true",
    "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token,system:masters",
  });
  // A join token, which is not enabled for authentication.
  await createTokenSecret("joiner", {});
  const { tokens } = cluster.core.authentication;
  expect(await tokens.identityOf("abcdef.0123456789abcdef")).toEqual({
    name: "system:bootstrap:abcdef",
    groups: ["system:bootstrappers", "system:bootstrappers:kubeadm:default-node-token", "system:authenticated"],
  });
  for (const wrong of ["abcdef.0123456789abcdee", "joiner.0123456789abcdef", "nobody.0123456789abcdef"])
    expect(await tokens.identityOf(wrong)).toBeUndefined();
  await expect(tokens.review("joiner.0123456789abcdef", [])).rejects.toThrow(InvalidToken);
  cluster.clock.advance(hourMs);
  expect(await tokens.identityOf("abcdef.0123456789abcdef")).toBeUndefined();
});

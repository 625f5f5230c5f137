/** ClusterTrustBundles and PodCertificateRequests through the API, with real keys and certificates. */
import "reflect-metadata";
import { beforeAll, describe, expect, test } from "bun:test";
import * as x509 from "@peculiar/x509";
import { createStubRequest } from "../../env/real/pki/stub_request.ts";
import { podKeyTypes } from "../../kinds/core/pod/certificate_projections.ts";
import type { Identity } from "../core.ts";
import { rejectionOf, TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import type { Fields } from "../registry/object.ts";

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
const selfSigned = async (name: string, isCa: boolean) => {
  const extensions = [new x509.BasicConstraintsExtension(isCa, undefined, true)];
  const options = { name, keys, signingAlgorithm: algorithm, extensions };
  return `${(await x509.X509CertificateGenerator.createSelfSigned(options)).toString("pem")}\n`;
};
const ca = await selfSigned("CN=ca", true);
const leaf = await selfSigned("CN=leaf", false);

const signerName = "example.com/signer";
const clusterScope = { namespace: undefined };
const user = (name: string): Identity => ({ name, groups: ["system:authenticated"] });
const nodeIdentity: Identity = { name: "system:node:boat", groups: ["system:nodes", "system:authenticated"] };
const rejectionMessageOf = async (work: Promise<unknown>) => (await rejectionOf(work)).message;

let cluster: TestCluster;

async function grantAccess(name: string, signerVerb?: string): Promise<void> {
  const apiGroups = ["certificates.k8s.io"];
  const rules = [
    { apiGroups, verbs: ["*"], resources: ["clustertrustbundles", "podcertificaterequests/status"] },
    ...(signerVerb
      ? [{ apiGroups, verbs: [signerVerb], resources: ["signers"], resourceNames: ["example.com/*"] }]
      : []),
  ];
  await cluster.create("clusterroles", { metadata: { name }, rules }, clusterScope);
  const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name };
  await cluster.create(
    "clusterrolebindings",
    { metadata: { name }, roleRef, subjects: [{ kind: "User", name }] },
    clusterScope,
  );
}

beforeAll(async () => {
  cluster = await TestCluster.started();
  await grantAccess("writer");
  await grantAccess("attester", "attest");
  await grantAccess("signer", "sign");
  await cluster.create("nodes", { metadata: { name: "boat" } }, clusterScope);
  for (const [name, nodeName] of [
    ["mine", "boat"],
    ["theirs", "ship"],
  ]) {
    await cluster.create("serviceaccounts", { metadata: { name } });
    const sources = [{ podCertificate: { signerName, keyType: "ED25519", keyPath: "key" } }];
    const volumes = [{ name: "tls", projected: { sources } }];
    const spec = { nodeName, serviceAccountName: name, containers: [{ name: "a", image: "x" }], volumes };
    await cluster.create("pods", { metadata: { name }, spec });
  }
});

describe("a ClusterTrustBundle", () => {
  const create = (name: string, spec: Fields, identity = user("attester")) =>
    cluster.create("clustertrustbundles", { metadata: { name }, spec }, { ...clusterScope, identity });

  test.each([
    ["at least one trust anchor", "text"],
    ["entry 1 does not have the CA bit set", ca + leaf],
    ["duplicate trust anchor (indices [0 1])", `${ca}a comment\n${ca}`],
    ["entry 0 has bad block type: PRIVATE KEY", ca.replaceAll("CERTIFICATE", "PRIVATE KEY")],
    ["entry 0 has PEM block headers", ca.replace("\n", "\nA: b\n\n")],
    ["entry 0 does not parse as X.509", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"],
  ])("is rejected with: %s", async (message, trustBundle) => {
    expect(await rejectionMessageOf(create("bad", { trustBundle }))).toContain(message);
  });

  test("accepts CRLF line endings, must have its signer as a name prefix, and cannot change its signer", async () => {
    const bundleWithoutSigner = await create("plain", { trustBundle: ca.replaceAll("\n", "\r\n") }, user("writer"));
    expect(await rejectionMessageOf(create("a:b", { trustBundle: ca }))).toContain('must not have ":"');
    expect(await rejectionMessageOf(create("other", { signerName, trustBundle: ca }))).toContain(
      "prefix example.com:signer:",
    );
    const changed = { ...bundleWithoutSigner, spec: { signerName, trustBundle: ca } };
    expect(await rejectionMessageOf(cluster.update("clustertrustbundles", "plain", changed, clusterScope))).toContain(
      "immutable",
    );
  });

  test("requires the attest permission on its signer, even for a label change", async () => {
    const name = "example.com:signer:a";
    const spec = { signerName, trustBundle: ca };
    expect(await rejectionMessageOf(create(name, spec, user("writer")))).toContain("not permitted to attest");
    await create(name, spec);
    const patch = (metadata: Fields) =>
      cluster.patch(
        "clustertrustbundles",
        name,
        "application/merge-patch+json",
        { metadata },
        { ...clusterScope, identity: user("writer") },
      );
    expect(await rejectionMessageOf(patch({ labels: { live: "yes" } }))).toContain("not permitted to attest");
    await patch({ finalizers: ["example.com/hold"] });
    const selector = { fieldSelector: `spec.signerName=${signerName}` };
    expect(
      await cluster.list("clustertrustbundles", selector, { ...clusterScope, identity: nodeIdentity }),
    ).toHaveLength(1);
  });
});

describe("a PodCertificateRequest", () => {
  const plural = "podcertificaterequests";
  const asNode = { identity: nodeIdentity };

  async function createRequest(specOverrides: Fields = {}, pod = "mine", keyType = "ECDSAP256"): Promise<Fields> {
    const uid = async (resource: string, name: string, scope = {}) =>
      valueAt(await cluster.get(resource, name, scope), "metadata.uid");
    const spec = {
      signerName,
      podName: pod,
      podUID: await uid("pods", pod),
      serviceAccountName: pod,
      serviceAccountUID: await uid("serviceaccounts", pod),
      nodeName: "boat",
      nodeUID: await uid("nodes", "boat", clusterScope),
      stubPKCS10Request: (await createStubRequest(keyType)).requestBase64,
      ...specOverrides,
    };
    return cluster.create(plural, { metadata: { generateName: "req-" }, spec }, asNode);
  }

  const condition = (type: string) => ({
    type,
    status: "True",
    reason: "Test",
    message: "",
    lastTransitionTime: "2026-01-01T00:00:00Z",
  });
  const updateStatus = (object: Fields, status: Fields, identity = user("signer")) =>
    cluster.update(
      plural,
      String(valueAt(object, "metadata.name")),
      { ...object, status },
      { subresource: "status", identity },
    );

  async function issuedStatus(
    object: Fields,
    { fromMinutes = 0, minutes = 60, refreshMinutes = 30 } = {},
  ): Promise<Fields> {
    const at = (offset: number) =>
      new Date(Math.floor(cluster.clock.now() / 1000) * 1000 + (fromMinutes + offset) * 60_000);
    const { publicKey } = new x509.Pkcs10CertificateRequest(String(valueAt(object, "spec.stubPKCS10Request")));
    const validity = { notBefore: at(0), notAfter: at(minutes) };
    const options = {
      issuer: "CN=ca",
      subject: "CN=pod",
      publicKey,
      signingKey: keys.privateKey,
      signingAlgorithm: algorithm,
    };
    const certificate = await x509.X509CertificateGenerator.create({ ...options, ...validity });
    return {
      conditions: [condition("Issued")],
      certificateChain: `${certificate.toString("pem")}\n${ca}`,
      notBefore: at(0).toISOString(),
      notAfter: at(minutes).toISOString(),
      beginRefreshAt: at(refreshMinutes).toISOString(),
    };
  }

  test.each([...podKeyTypes])(
    "is accepted and issued for a %s key",
    async (keyType) => {
      const created = await createRequest({}, "mine", keyType);
      expect(valueAt(created, "spec.maxExpirationSeconds")).toBe(86_400);
      expect(valueAt(await updateStatus(created, await issuedStatus(created)), "status.conditions.0.type")).toBe(
        "Issued",
      );
    },
    60_000,
  );

  test("is rejected if its stub request has a bad signature or is truncated, or if a field is invalid", async () => {
    const der = Buffer.from((await createStubRequest("ED25519")).requestBase64, "base64");
    const send = (bytes: Buffer) => rejectionMessageOf(createRequest({ stubPKCS10Request: bytes.toString("base64") }));
    expect(await send(Buffer.concat([der.subarray(0, -8), Buffer.alloc(8)]))).toContain("invalid signature");
    for (const length of [1, 2, 3, 40, der.length - 1])
      expect(await send(der.subarray(0, length))).toContain("valid PKCS#10");
    expect(await rejectionMessageOf(createRequest({ maxExpirationSeconds: 60 }))).toContain("range [3600, 7862400]");
    expect(await rejectionMessageOf(createRequest({ unverifiedUserAnnotations: { plain: "" } }))).toContain(
      "domain-prefixed",
    );
  });

  test("is rejected unless its fields match a pod on the requesting node", async () => {
    expect(await rejectionMessageOf(createRequest({}, "theirs"))).toContain('is not running on node "boat"');
    expect(await rejectionMessageOf(createRequest({ nodeName: "ship" }, "theirs"))).toContain(
      "not the requesting node",
    );
    expect(await rejectionMessageOf(createRequest({ serviceAccountName: "theirs" }))).toContain(
      "differs from running pod",
    );
    expect(await rejectionMessageOf(createRequest({ signerName: "example.com/other" }))).toContain("does not mount");
    for (const field of ["podUID", "nodeUID", "serviceAccountUID"])
      expect(await rejectionMessageOf(createRequest({ [field]: "stale" }))).toContain('UID "stale"');
  });

  test("can be read only by its own node, which cannot issue or deny it", async () => {
    const created = await createRequest();
    const name = String(valueAt(created, "metadata.name"));
    const fieldSelector = `spec.nodeName=boat,metadata.name=${name}`;
    expect(await cluster.list(plural, { fieldSelector }, asNode)).toHaveLength(1);
    await cluster.get(plural, name, asNode);
    const asOtherNode = { identity: { ...nodeIdentity, name: "system:node:ship" } };
    const forbiddenRequests = [
      () => cluster.get(plural, name, asOtherNode),
      () => cluster.list(plural, { fieldSelector }, asOtherNode),
      () => cluster.list(plural, {}, asNode),
      () => updateStatus(created, { conditions: [condition("Denied")] }, nodeIdentity),
    ];
    for (const send of forbiddenRequests) expect((await rejectionOf(send())).code).toBe(403);
  });

  test("can be issued or denied only once, and only with the sign permission and a matching certificate", async () => {
    const created = await createRequest();
    const other = await createRequest();
    const validStatus = await issuedStatus(created);
    expect(await rejectionMessageOf(updateStatus(created, validStatus, user("writer")))).toContain(
      'is not permitted to "sign"',
    );
    const cases: [string, Fields][] = [
      ["not issued to the requested public key", await issuedStatus(other)],
      ["within 5 minutes", await issuedStatus(created, { fromMinutes: -6 })],
      ["must be >= 1 hour", await issuedStatus(created, { minutes: 59 })],
      ["<= spec.maxExpirationSeconds", await issuedStatus(created, { minutes: 1441 })],
      ["10 minutes before status.notAfter", await issuedStatus(created, { refreshMinutes: 55 })],
      ["NotAfter time encoded", { ...validStatus, notAfter: "2099-01-01T00:00:00Z" }],
      ["must be empty when denying", { ...validStatus, conditions: [condition("Denied")] }],
      ["at most one condition", { conditions: [condition("Denied"), condition("Failed")] }],
      ["immutable unless transitioning", { ...validStatus, conditions: [] }],
    ];
    for (const [message, status] of cases)
      expect(await rejectionMessageOf(updateStatus(created, status))).toContain(message);
    const denied = await updateStatus(created, { conditions: [condition("Denied")] });
    expect(await rejectionMessageOf(updateStatus(denied, validStatus))).toContain("immutable after");
  });
});

test.each([
  ["either name or signerName", [{ clusterTrustBundle: { path: "a" } }]],
  ["labelSelector must be unset", [{ clusterTrustBundle: { path: "a", name: "a", labelSelector: {} } }]],
  ["must not contain '..'", [{ clusterTrustBundle: { path: "../a", name: "a" } }]],
  ['Unsupported value: "RSA1024"', [{ podCertificate: { signerName, keyType: "RSA1024", keyPath: "a" } }]],
  ["specify at least one of", [{ podCertificate: { signerName, keyType: "ED25519" } }]],
  [
    "conflicting duplicate paths",
    [
      { podCertificate: { signerName, keyType: "ED25519", keyPath: "a" } },
      { clusterTrustBundle: { path: "a", name: "a" } },
    ],
  ],
])("a pod's projection is rejected with: %s", async (message, sources) => {
  const spec = {
    serviceAccountName: "mine",
    containers: [{ name: "a", image: "x" }],
    volumes: [{ name: "v", projected: { sources } }],
  };
  expect(await rejectionMessageOf(cluster.create("pods", { metadata: { name: "bad" }, spec }))).toContain(message);
});

import { beforeEach, describe, expect, test } from "bun:test";
import type { Identity } from "../../core.ts";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const clusterScope = { namespace: undefined };
const mergePatchType = "application/merge-patch+json";
const jane: Identity = { name: "jane", uid: "7", groups: ["clerks", "system:authenticated"], extra: { a: ["b"] } };
const pem = (label: string) => btoa(`-----BEGIN ${label}-----\nMA==\n-----END ${label}-----\n`);

describe("a certificate signing request", () => {
  let cluster: TestCluster;
  const patch = (subresource: string, body: object, identity?: Identity) =>
    cluster.patch("certificatesigningrequests", "web", mergePatchType, body, {
      ...clusterScope,
      subresource,
      ...(identity ? { identity } : {}),
    });

  beforeEach(async () => {
    cluster = await TestCluster.started();
    const rule = {
      verbs: ["*"],
      apiGroups: ["certificates.k8s.io"],
      resources: ["certificatesigningrequests", "certificatesigningrequests/*"],
    };
    const rules = [rule, { ...rule, resources: ["*/approval", "*/status"] }];
    await cluster.create("clusterroles", { metadata: { name: "csr" }, rules }, clusterScope);
    const roleRef = { kind: "ClusterRole", name: "csr" };
    const subjects = [{ kind: "User", name: "jane" }];
    await cluster.create("clusterrolebindings", { metadata: { name: "csr" }, roleRef, subjects }, clusterScope);
    const spec = { request: pem("CERTIFICATE REQUEST"), signerName: "example.com/web", usages: ["server auth"] };
    const forgedSpec = { ...spec, username: "root", groups: ["system:masters"] };
    const body = { metadata: { name: "web" }, spec: forgedSpec, status: { certificate: pem("CERTIFICATE") } };
    const created = await cluster.create("certificatesigningrequests", body, { ...clusterScope, identity: jane });
    // The server replaces the user fields in the spec with the authenticated user.
    expect(created.spec).toEqual({
      ...spec,
      username: "jane",
      uid: "7",
      groups: [...jane.groups],
      extra: { a: ["b"] },
    });
    expect(created.status).toEqual({});
  });

  test("is approved through /approval and signed through /status, and neither can be undone", async () => {
    const approvedCondition = { type: "Approved", status: "True", reason: "Test" };
    await patch("approval", { status: { certificate: pem("CERTIFICATE"), conditions: [approvedCondition] } });
    const certificate = pem("CERTIFICATE");
    const issuedRequest = await patch("status", {
      status: { certificate, conditions: [{ type: "Other", status: "True" }] },
    });
    expect(valueAt(issuedRequest, "status.certificate")).toBe(certificate);
    expect(valueAt(issuedRequest, "status.conditions")).toMatchObject([approvedCondition, { type: "Other" }]);
    const denialPatch = { status: { conditions: [{ type: "Denied", status: "True" }] } };
    expect((await rejectionOf(patch("approval", denialPatch))).message).toContain(
      'may not remove a condition of type "Approved"',
    );
    expect((await rejectionOf(patch("status", { status: { certificate: btoa("x") } }))).code).toBe(422);
  });

  test("is approved by server-side apply only through /approval", async () => {
    const status = { conditions: [{ type: "Approved", status: "True" }] };
    const body = { apiVersion: "certificates.k8s.io/v1", kind: "CertificateSigningRequest", status };
    const apply = (subresource: string) =>
      cluster.patch("certificatesigningrequests", "web", "application/apply-patch+yaml", body, {
        subresource,
        query: { fieldManager: "test" },
      });
    expect(valueAt(await apply("status"), "status.conditions")).toBeUndefined();
    expect((await apply("approval")).status).toMatchObject(status);
  });

  test("can be approved and signed only by users with permission for its signer", async () => {
    const approval = { status: { conditions: [{ type: "Approved", status: "True" }] } };
    expect((await rejectionOf(patch("approval", approval, jane))).message).toBe(
      'certificatesigningrequests.certificates.k8s.io "web" is forbidden: user not permitted to approve requests with signerName "example.com/web"',
    );
    expect(
      (await rejectionOf(patch("status", { status: { certificate: pem("CERTIFICATE") } }, jane))).message,
    ).toContain("not permitted to sign");
    const signers = { verbs: ["approve"], apiGroups: ["certificates.k8s.io"], resources: ["signers"] };
    const rules = [{ ...signers, resourceNames: ["example.com/*"] }];
    await cluster.create("clusterroles", { metadata: { name: "sign" }, rules }, clusterScope);
    const roleRef = { kind: "ClusterRole", name: "sign" };
    const subjects = [{ kind: "User", name: "jane" }];
    await cluster.create("clusterrolebindings", { metadata: { name: "sign" }, roleRef, subjects }, clusterScope);
    expect(valueAt(await patch("approval", approval, jane), "status.conditions.0.type")).toBe("Approved");
  });

  test("cannot request a client certificate for system:masters", async () => {
    // openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj "/O=system:masters/CN=eve"
    const lines = [
      "MIHiMIGJAgEAMCcxFzAVBgNVBAoMDnN5c3RlbTptYXN0ZXJzMQwwCgYDVQQDDANl",
      "dmUwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAS8RpQ8P1oDJAcxDWwg76cAnzsU",
      "UGbQyORlt7u2ZTMUndPmYijModhkSHbnr3nHr3qAlYCd5JIV8/9NHvF6ufixoAAw",
      "CgYIKoZIzj0EAwIDSAAwRQIhAPJnMWKrK2WibOHp9Ynmb7jioLMu1GuLjCpABPJE",
      "2tobAiAK2ANHH9CxQ80yeqv+sq3YNTPK4QIEgP08rEvi/OJ7yw==",
    ];
    const request = btoa(
      ["-----BEGIN CERTIFICATE REQUEST-----", ...lines, "-----END CERTIFICATE REQUEST-----", ""].join("\n"),
    );
    const spec = { request, signerName: "kubernetes.io/kube-apiserver-client", usages: ["client auth"] };
    const create = (signerName: string) =>
      cluster.create(
        "certificatesigningrequests",
        { metadata: { name: "eve" }, spec: { ...spec, signerName } },
        clusterScope,
      );
    expect((await rejectionOf(create(spec.signerName))).message).toBe(
      'certificatesigningrequests.certificates.k8s.io "eve" is forbidden: use of kubernetes.io/kube-apiserver-client signer with system:masters group is not allowed',
    );
    // The same request is allowed for another signer, because the API server does not trust that signer's certificates.
    await create("example.com/web");
  });
});

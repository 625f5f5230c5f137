import { expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const csr = (conditions?: object[]) => ({
  apiVersion: "certificates.k8s.io/v1",
  kind: "CertificateSigningRequest",
  metadata: { name: "joe", resourceVersion: "3" },
  status: conditions === undefined ? {} : { conditions },
});
const condition = (type: string) => ({ type, status: "True", lastTransitionTime: "2026-01-01T00:00:00Z" });
const run = (subcommand: string, existing: object, ...flags: string[]) => {
  const respond: Responder = ({ method, path, body }) =>
    path.startsWith("/apis/certificates.k8s.io/v1/certificatesigningrequests/joe")
      ? method === "GET"
        ? existing
        : body
      : undefined;
  return wherry(["certificate", subcommand, "joe", ...flags], { respond });
};

test("approves or denies a CSR through its approval subresource", async () => {
  for (const [subcommand, type, reason] of [
    ["approve", "Approved", "KubectlApprove"],
    ["deny", "Denied", "KubectlDeny"],
  ] as const) {
    const { out, requests } = await run(subcommand, csr());
    expect(out).toBe(`certificatesigningrequest.certificates.k8s.io/joe ${type.toLowerCase()}\n`);
    expect(requests[1]).toMatchObject({ method: "PUT", path: expect.stringMatching(/\/joe\/approval$/) });
    const now = "2026-11-23T12:00:00Z";
    expect(requests[1]?.body).toMatchObject({
      metadata: { resourceVersion: "3" },
      status: { conditions: [{ type, status: "True", reason, lastUpdateTime: now, lastTransitionTime: now }] },
    });
  }
});

test("an approved CSR cannot be denied, and is updated again only with --force", async () => {
  const approved = csr([condition("Approved")]);
  expect((await run("approve", approved)).requests).toHaveLength(1);
  const forced = await run("approve", approved, "--force");
  expect(forced.requests[1]?.body).toMatchObject({ status: { conditions: [condition("Approved")] } });
  const denied = await run("deny", approved);
  expect(denied).toMatchObject({ code: 1, err: 'error: certificate signing request "joe" is already Approved\n' });
  expect((await wherry(["certificate", "approve"])).code).toBe(2);
});

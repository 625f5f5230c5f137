import { expect, test } from "bun:test";
import type { CsrIdentity } from "../../env/pki.ts";
import { builtInSigners } from "../../kinds/certificates/certificate_signing_request.ts";
import { signerProblem } from "./certificate_signing.ts";

const user: CsrIdentity = { commonName: "jane", organizations: [], dnsNames: [], ipAddresses: [], otherNames: [] };
const node: CsrIdentity = { ...user, commonName: "system:node:boat", organizations: ["system:nodes"] };
const { client, kubeletClient, kubeletServing } = builtInSigners;
const clientUsages = ["digital signature", "client auth"];

test("each signer accepts a request with the right subject and usages", () => {
  expect(signerProblem(client, user, clientUsages)).toBeUndefined();
  expect(signerProblem(kubeletClient, node, clientUsages)).toBeUndefined();
  const serving = { ...node, ipAddresses: ["192.0.2.7"] };
  expect(signerProblem(kubeletServing, serving, ["digital signature", "server auth"])).toBeUndefined();
});

test("signers reject a request with a forbidden subject, usage or SAN", () => {
  const cases: [signer: string, names: CsrIdentity, usages: string[], expectedMessage: string][] = [
    [client, { ...user, organizations: ["system:masters"] }, clientUsages, "system:masters group is not allowed"],
    [client, user, ["server auth"], "invalid usages"],
    [client, user, [...clientUsages, "cert sign"], "invalid usages"],
    [kubeletClient, user, clientUsages, "organization is not system:nodes"],
    [
      kubeletClient,
      { ...node, organizations: ["system:nodes", "system:masters"] },
      clientUsages,
      "organization is not",
    ],
    [kubeletClient, { ...node, commonName: "boat" }, clientUsages, "does not begin with system:node:"],
    [kubeletClient, { ...node, dnsNames: ["boat"] }, clientUsages, "DNS and IP subjectAltNames are not allowed"],
    [kubeletServing, node, ["server auth"], "DNS or IP subjectAltName is required"],
    [kubeletServing, { ...node, dnsNames: ["boat"], otherNames: ["a@b.c"] }, ["server auth"], "email and URI"],
  ];
  for (const [signer, names, usages, expectedMessage] of cases)
    expect(signerProblem(signer, names, usages)).toContain(expectedMessage);
});

import { readPem } from "../../lib/pem.ts";
import { defineKind } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { byteLength } from "../machinery/names.ts";
import { checkImmutable, checkName, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue, tooLongValue } from "../meta/status_error.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";
import { bundleNameProblems, checkSignerName } from "./signer_name.ts";
import { readCertificate } from "./x509.ts";

export const ClusterTrustBundleSpec = message("io.k8s.api.certificates.v1.ClusterTrustBundleSpec", {
  signerName: optional(1, string),
  trustBundle: required(2, string),
});
export type ClusterTrustBundleSpec = Infer<typeof ClusterTrustBundleSpec>;

export const ClusterTrustBundle = message("io.k8s.api.certificates.v1.ClusterTrustBundle", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, ClusterTrustBundleSpec),
});
export type ClusterTrustBundle = Infer<typeof ClusterTrustBundle>;

const maxBundleBytes = 1024 * 1024;

function validateTrustAnchors(text: string): Errors {
  const path = "spec.trustBundle";
  if (byteLength(text) > maxBundleBytes) return [tooLongValue(path, maxBundleBytes)];
  const problem = (detail: string) => invalidValue(path, "<value omitted>", detail);
  const blocks = readPem(text);
  if (blocks.length === 0) return [problem("at least one trust anchor must be provided")];
  const errors = blocks.flatMap((block, index) => {
    if (block.type !== "CERTIFICATE") return [problem(`entry ${index} has bad block type: ${block.type}`)];
    if (block.hasHeaders) return [problem(`entry ${index} has PEM block headers`)];
    const certificate = readCertificate(block);
    if (certificate === undefined) return [problem(`entry ${index} does not parse as X.509`)];
    return certificate.ca ? [] : [problem(`entry ${index} does not have the CA bit set`)];
  });
  if (errors.length > 0) return errors;
  return [...Map.groupBy(blocks.keys(), (index) => blocks[index]?.base64).values()]
    .filter((indices) => indices.length > 1)
    .map((indices) => problem(`duplicate trust anchor (indices [${indices.join(" ")}])`));
}

export const clusterTrustBundleKind = defineKind<typeof ClusterTrustBundle>({
  group: "certificates.k8s.io",
  version: "v1",
  kind: "ClusterTrustBundle",
  plural: "clustertrustbundles",
  singular: "clustertrustbundle",
  namespaced: false,
  schema: ClusterTrustBundle,
  // Use the lenient path-segment rule, because the name may contain colons. `validate` applies the stricter rule, which
  // depends on the signer.
  nameRule: "path",
  columns: [
    nameColumn,
    {
      name: "SignerName",
      type: "string",
      description: "The signer that the trust anchors belong to, if any.",
      cell: ({ spec }) => spec.signerName || "<none>",
    },
  ],
  selectableFields: { "spec.signerName": ({ spec }) => spec.signerName ?? "" },
  validate({ metadata, spec: { signerName = "", trustBundle } }, { old }) {
    const errors = checkName((name) => bundleNameProblems(name, signerName), metadata?.name ?? "", "metadata.name");
    if (signerName !== "") errors.push(...checkSignerName(signerName, "spec.signerName"));
    if (trustBundle !== old?.spec.trustBundle) errors.push(...validateTrustAnchors(trustBundle));
    if (old !== undefined) errors.push(...checkImmutable(signerName, old.spec.signerName ?? "", "spec.signerName"));
    return errors;
  },
});

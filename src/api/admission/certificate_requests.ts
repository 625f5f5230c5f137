import { builtInSigners } from "../../kinds/certificates/certificate_signing_request.ts";
import { forbiddenValue, invalid } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { type Authorizer, forbiddenObjectError } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { type ApiObject, equalJson, type Fields, type StoredObject } from "../registry/object.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

const certificatesGroup = "certificates.k8s.io";

/** The DER encodings of O=system:masters: the OID 2.5.4.10, then a 14-character UTF8String or PrintableString. */
const mastersDerEncodings = ["\f", "\x13"].map((type) => `\x06\x03\x55\x04\x0a${type}\x0esystem:masters`);

/**
 * Records the requesting user in a CertificateSigningRequest (CSR), and implements these Kubernetes plugins:
 * - CertificateApproval: approving requires the verb `approve` on the CSR's signer.
 * - CertificateSigning: setting the issued certificate or a Failed condition requires the verb `sign`.
 * - CertificateSubjectRestriction: client certificates for system:masters, which bypasses RBAC, are rejected.
 */
export class CertificateAdmission implements AdmissionPlugin {
  readonly name = "CertificateRequests";
  readonly #authorizer: Authorizer;

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer;
  }

  mutate({ kind, operation, object, identity }: AdmissionRequest): void {
    if (kind.group !== certificatesGroup || kind.plural !== "certificatesigningrequests" || operation !== "CREATE")
      return;
    const spec = object?.spec;
    if (!isRecord(spec)) return;
    const { name, uid, groups, extra } = identity;
    const userFields = { username: name, uid, groups: [...groups], extra: extra && structuredClone(extra) };
    for (const [field, value] of Object.entries(userFields))
      if (value === undefined) delete spec[field];
      else spec[field] = value;
  }

  validate(request: AdmissionRequest): void {
    const { group: requestGroup, plural } = request.kind;
    if (requestGroup !== certificatesGroup) return;
    if (plural === "certificatesigningrequests") this.#validateSigningRequest(request);
    else if (plural === "clustertrustbundles") this.#validateBundle(request);
    else if (plural === "podcertificaterequests") this.#validatePodCertificateRequest(request);
  }

  /**
   * Checks that the user has the verb `attest` on the ClusterTrustBundle's signer. An update is exempt if it leaves the
   * spec, labels and annotations unchanged, as when the garbage collector removes a finalizer.
   */
  #validateBundle({ kind, name, identity, object, old }: AdmissionRequest): void {
    const signer = signerOf(object);
    if (object === undefined || signer === "" || this.#isAllowed(identity, "attest", signer)) return;
    const attestedFields = ({ spec, metadata }: ApiObject | StoredObject) => [
      spec,
      metadata.labels ?? {},
      metadata.annotations ?? {},
    ];
    if (old !== undefined && equalJson(attestedFields(object), attestedFields(old))) return;
    throw forbiddenObjectError(
      { group: certificatesGroup, resource: kind.plural },
      name,
      `user not permitted to attest for signerName ${JSON.stringify(signer)}`,
    );
  }

  /**
   * Checks that a user who changes a PodCertificateRequest's status has the verb `sign` on its signer. Kubernetes
   * reports a denial as a validation error, not as 403.
   */
  #validatePodCertificateRequest({ kind, name, subresource, identity, object, old }: AdmissionRequest): void {
    const signer = signerOf(old);
    if (subresource !== "status" || equalJson(object?.status, old?.status) || this.#isAllowed(identity, "sign", signer))
      return;
    const message = `User ${JSON.stringify(identity.name)} is not permitted to "sign" for signer ${JSON.stringify(signer)}`;
    throw invalid(kind, name, [forbiddenValue("spec.signerName", message)]);
  }

  #validateSigningRequest({ kind, operation, subresource, name, identity, object, old }: AdmissionRequest): void {
    if (operation === "CREATE" && signerOf(object) === builtInSigners.client && requestsMastersGroup(object))
      throw forbiddenObjectError(
        { group: certificatesGroup, resource: kind.plural },
        name,
        `use of ${builtInSigners.client} signer with system:masters group is not allowed`,
      );
    if (operation !== "UPDATE") return;
    if (subresource !== "approval" && subresource !== "status") return;
    // A change to metadata alone does not require the verb `sign`.
    if (subresource === "status" && equalJson(object?.status, old?.status)) return;
    const signer = signerOf(old);
    const verb = subresource === "approval" ? "approve" : "sign";
    if (this.#isAllowed(identity, verb, signer)) return;
    throw forbiddenObjectError(
      { group: certificatesGroup, resource: kind.plural },
      name,
      `user not permitted to ${verb} requests with signerName ${JSON.stringify(signer)}`,
    );
  }

  /** Whether the user has `verb` on the signer, or on the signer's entire domain, such as "example.com/*". */
  #isAllowed(identity: Identity, verb: string, signer: string): boolean {
    const names = [signer, `${signer.split("/")[0]}/*`];
    return names.some(
      (name) =>
        this.#authorizer.decide({ identity, verb, group: certificatesGroup, resource: "signers", name }).allowed,
    );
  }
}

function signerOf(object: Readonly<Fields> | undefined): string {
  const spec = object?.spec;
  return isRecord(spec) && typeof spec.signerName === "string" ? spec.signerName : "";
}

/** Whether the CSR requests the group system:masters. Returns false for an unparsable CSR, which validation rejects. */
function requestsMastersGroup(csr: Readonly<Fields> | undefined): boolean {
  const der = derOf(csr);
  return der !== undefined && mastersDerEncodings.some((organisation) => der.includes(organisation));
}

/** The CSR's DER as a binary string, or undefined if it cannot be decoded. */
function derOf(csr: Readonly<Fields> | undefined): string | undefined {
  const spec = csr?.spec;
  if (!isRecord(spec) || typeof spec.request !== "string") return undefined;
  try {
    return atob(atob(spec.request).replace(/-----[^-]*-----/g, ""));
  } catch {
    return undefined;
  }
}

/** The DER encoding of the common name's OID, 2.5.4.3. */
const commonNameOid = "\x06\x03\x55\x04\x03";

/**
 * Returns an error message if the node may not create this CSR. The common name of a kubelet certificate must be the
 * node's user name.
 */
export function nodeCsrProblem(node: string, csr: Readonly<Fields> | undefined): string | undefined {
  const signer = signerOf(csr);
  if (signer !== builtInSigners.kubeletClient && signer !== builtInSigners.kubeletServing) return undefined;
  const der = derOf(csr);
  if (der === undefined) return "unable to parse csr";
  const expectedName = `system:node:${node}`;
  // Each OID is followed by its value: a type byte, a length byte and the content.
  const partsAfterOid = der.split(commonNameOid).slice(1);
  const allCommonNamesMatch =
    partsAfterOid.length > 0 && partsAfterOid.every((rest) => rest.slice(2, 2 + rest.charCodeAt(1)) === expectedName);
  return allCommonNamesMatch ? undefined : `can only create a node CSR with CN=${expectedName}`;
}

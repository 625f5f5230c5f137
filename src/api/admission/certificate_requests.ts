import { builtInSigners } from "../../kinds/certificates/certificate_signing_request.ts";
import { forbiddenValue, invalid } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { type Authorizer, forbiddenObject } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { type ApiObject, equalJson, type Fields, type StoredObject } from "../registry/object.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

const group = "certificates.k8s.io";

/** The organisation "system:masters" as DER has it: the name 2.5.4.10, then 14 characters as a UTF8String or as a PrintableString. */
const mastersInDer = ["\f", "\x13"].map((type) => `\x06\x03\x55\x04\x0a${type}\x0esystem:masters`);

/**
 * Who asks for a certificate is written into the request by the server. Who approves needs the verb `approve` on the request's signer, who
 * writes the certificate or says that it failed the verb `sign` (Kubernetes' CertificateApproval and CertificateSigning). Nobody asks for a certificate of the group system:masters, which no role binds
 * (CertificateSubjectRestriction).
 */
export class CertificateRequests implements AdmissionPlugin {
  readonly name = "CertificateRequests";
  readonly #authorizer: Authorizer;

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer;
  }

  mutate({ kind, operation, object, identity }: AdmissionRequest): void {
    if (kind.group !== group || kind.plural !== "certificatesigningrequests" || operation !== "CREATE") return;
    const spec = object?.spec;
    if (!isRecord(spec)) return;
    const { name, uid, groups, extra } = identity;
    const said = { username: name, uid, groups: [...groups], extra: extra && structuredClone(extra) };
    for (const [field, value] of Object.entries(said))
      if (value === undefined) delete spec[field];
      else spec[field] = value;
  }

  validate(request: AdmissionRequest): void {
    const { group: requested, plural } = request.kind;
    if (requested !== group) return;
    if (plural === "certificatesigningrequests") this.#validateSigningRequest(request);
    else if (plural === "clustertrustbundles") this.#validateBundle(request);
    else if (plural === "podcertificaterequests") this.#validatePodRequest(request);
  }

  /** Writing a signer's bundle needs the verb `attest` on that signer. The garbage collector's changes are exempt. */
  #validateBundle({ kind, name, identity, object, old }: AdmissionRequest): void {
    const signer = signerOf(object);
    if (object === undefined || signer === "" || this.#may(identity, "attest", signer)) return;
    const content = ({ spec, metadata }: ApiObject | StoredObject) => [
      spec,
      metadata.labels ?? {},
      metadata.annotations ?? {},
    ];
    if (old !== undefined && equalJson(content(object), content(old))) return;
    throw forbiddenObject(
      { group, resource: kind.plural },
      name,
      `user not permitted to attest for signerName ${JSON.stringify(signer)}`,
    );
  }

  /** Deciding a request needs the verb `sign`. Kubernetes reports this as a validation error, not as 403. */
  #validatePodRequest({ kind, name, subresource, identity, object, old }: AdmissionRequest): void {
    const signer = signerOf(old);
    if (subresource !== "status" || equalJson(object?.status, old?.status) || this.#may(identity, "sign", signer))
      return;
    const why = `User ${JSON.stringify(identity.name)} is not permitted to "sign" for signer ${JSON.stringify(signer)}`;
    throw invalid(kind, name, [forbiddenValue("spec.signerName", why)]);
  }

  #validateSigningRequest({ kind, operation, subresource, name, identity, object, old }: AdmissionRequest): void {
    if (operation === "CREATE" && signerOf(object) === builtInSigners.client && asksForMasters(object))
      throw forbiddenObject(
        { group, resource: kind.plural },
        name,
        `use of ${builtInSigners.client} signer with system:masters group is not allowed`,
      );
    if (operation !== "UPDATE") return;
    if (subresource !== "approval" && subresource !== "status") return;
    // Annotations are not the signer's affair.
    if (subresource === "status" && equalJson(object?.status, old?.status)) return;
    const signer = signerOf(old);
    const verb = subresource === "approval" ? "approve" : "sign";
    if (this.#may(identity, verb, signer)) return;
    throw forbiddenObject(
      { group, resource: kind.plural },
      name,
      `user not permitted to ${verb} requests with signerName ${JSON.stringify(signer)}`,
    );
  }

  /** On the signer, or on all of its domain: "example.com/*". */
  #may(identity: Identity, verb: string, signer: string): boolean {
    const names = [signer, `${signer.split("/")[0]}/*`];
    return names.some((name) => this.#authorizer.decide({ identity, verb, group, resource: "signers", name }).allowed);
  }
}

function signerOf(request: Readonly<Fields> | undefined): string {
  const spec = request?.spec;
  return isRecord(spec) && typeof spec.signerName === "string" ? spec.signerName : "";
}

/** Not when it cannot be read: then its validation refuses it. */
function asksForMasters(request: Readonly<Fields> | undefined): boolean {
  const der = derOf(request);
  return der !== undefined && mastersInDer.some((organisation) => der.includes(organisation));
}

/** A character a byte; undefined: it cannot be read. */
function derOf(request: Readonly<Fields> | undefined): string | undefined {
  const spec = request?.spec;
  if (!isRecord(spec) || typeof spec.request !== "string") return undefined;
  try {
    return atob(atob(spec.request).replace(/-----[^-]*-----/g, ""));
  } catch {
    return undefined;
  }
}

/** The name 2.5.4.3 as DER has it. */
const commonName = "\x06\x03\x55\x04\x03";

/** Why a node may not ask for this certificate; undefined: it may. One of a kubelet is for itself only. */
export function nodeRequestProblem(node: string, request: Readonly<Fields> | undefined): string | undefined {
  const signer = signerOf(request);
  if (signer !== builtInSigners.kubeletClient && signer !== builtInSigners.kubeletServing) return undefined;
  const der = derOf(request);
  if (der === undefined) return "unable to parse csr";
  const wanted = `system:node:${node}`;
  // Behind the name its value: a type, a length, and as many bytes.
  const names = der.split(commonName).slice(1);
  const isOwn = names.length > 0 && names.every((rest) => rest.slice(2, 2 + rest.charCodeAt(1)) === wanted);
  return isOwn ? undefined : `can only create a node CSR with CN=${wanted}`;
}

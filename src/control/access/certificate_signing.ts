import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import type { CsrIdentity, SigningOptions } from "../../env/pki.ts";
import { subjectAccessReviewKind } from "../../kinds/authorization/subject_access_review.ts";
import {
  approvalConditionTypes,
  builtInSigners,
  type CertificateSigningRequest,
  certificateSigningRequestKind,
} from "../../kinds/certificates/certificate_signing_request.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import type { ControlContext } from "../context.ts";

/** Signs certificates with the cluster CA. The methods wrap those of the `Pki` interface in env/pki.ts. */
export interface CertificateAuthority {
  readRequest(requestPem: string): Promise<CsrIdentity>;
  signRequest(requestPem: string, options: SigningOptions): Promise<string>;
}

export interface CertificateSigningContext extends ControlContext {
  /** If absent, no certificates are signed. */
  readonly certificateAuthority?: CertificateAuthority | undefined;
}

type Csr = Observed<CertificateSigningRequest>;

const maxValiditySeconds = 365 * 86_400;
const hourMs = 3_600_000;
const nodePrefix = "system:node:";
const nodesGroup = "system:nodes";

/**
 * Signs approved requests for the built-in signers, and auto-approves kubelet client certificates if RBAC allows it.
 * Deletes a request an hour after it was approved, denied or marked as failed, or a day after it was created if it is
 * still pending.
 */
export function runCertificateSigning(context: CertificateSigningContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock, certificateAuthority } = context;
  const requests = informers.of(certificateSigningRequestKind);
  const queue = new WorkQueue(clock);
  const enqueue = (request: Csr) => queue.add(keyOf(request));
  requests.on({ add: enqueue, update: enqueue });

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    const request = requests.get(undefined, name);
    if (request === undefined || request.metadata.deletionTimestamp) return;
    const remainingMs = deleteAtMs(request) - clock.now();
    if (remainingMs <= 0) return client.delete(certificateSigningRequestKind, { name });
    const { spec, status } = request;
    const hasCondition = (type: string) => status.conditions?.some((condition) => condition.type === type) === true;
    const signer = Object.values<string>(builtInSigners).includes(spec.signerName) ? spec.signerName : undefined;
    if (
      certificateAuthority === undefined ||
      signer === undefined ||
      hasCondition("Denied") ||
      hasCondition("Failed") ||
      status.certificate
    )
      return { requeueAfterMs: remainingMs };

    const pem = atob(spec.request);
    const identity = await certificateAuthority.readRequest(pem).catch(() => undefined);
    const problem =
      identity === undefined
        ? "the certificate request cannot be parsed"
        : signerProblem(signer, identity, spec.usages ?? []);
    const updatedCsr = mutableCopy(request);
    if (hasCondition("Approved")) {
      if (problem === undefined)
        updatedCsr.status.certificate = btoa(await certificateAuthority.signRequest(pem, signingOptionsOf(spec)));
      else updatedCsr.status.conditions?.push(conditionOf("Failed", "SignerValidationFailure", problem));
      await client.updateStatus(certificateSigningRequestKind, updatedCsr);
    } else if (problem === undefined && signer === builtInSigners.kubeletClient) {
      const message = await checkAutoApproval(context, request, identity?.commonName ?? "");
      if (message === undefined) return { requeueAfterMs: remainingMs };
      updatedCsr.status.conditions = [
        ...(updatedCsr.status.conditions ?? []),
        conditionOf("Approved", "AutoApproved", message),
      ];
      await client.updateSubresource(certificateSigningRequestKind, "approval", updatedCsr);
    }
    return { requeueAfterMs: remainingMs };
  };
  return runController(
    { ...context, name: "certificate-controller", queue, synced: [requests.synced], reconcile },
    signal,
  );
}

function conditionOf(type: string, reason: string, message: string) {
  return { type, status: "True", reason, message };
}

function deleteAtMs({ metadata, status }: Csr): number {
  const decision = status.conditions?.find(({ type }) => approvalConditionTypes.includes(type) || type === "Failed");
  if (decision?.lastUpdateTime) return Date.parse(decision.lastUpdateTime) + hourMs;
  return Date.parse(metadata.creationTimestamp) + 24 * hourMs;
}

function signingOptionsOf({ usages = [], expirationSeconds = maxValiditySeconds }: Csr["spec"]): SigningOptions {
  return {
    usages: usages.includes("server auth") ? ["server"] : ["client"],
    keyEncipherment: usages.includes("key encipherment"),
    validSeconds: Math.min(expirationSeconds, maxValiditySeconds),
  };
}

/**
 * Checks a request against the signer's rules, which apply even to approved requests. Returns the reason for rejecting
 * the request, or undefined if it is valid. The rules and messages match Kubernetes.
 */
export function signerProblem(signer: string, identity: CsrIdentity, usages: readonly string[]): string | undefined {
  const requiredUsage = signer === builtInSigners.kubeletServing ? "server auth" : "client auth";
  const allowed = ["digital signature", "key encipherment", requiredUsage];
  if (!usages.includes(requiredUsage) || usages.some((usage) => !allowed.includes(usage)))
    return `invalid usages for ${signer}: ${requiredUsage} is required, and only these are allowed: ${allowed.join(", ")}`;
  if (signer === builtInSigners.client)
    return identity.organizations.includes("system:masters")
      ? `use of ${signer} signer with system:masters group is not allowed`
      : undefined;
  if (identity.organizations.length !== 1 || identity.organizations[0] !== nodesGroup)
    return `subject organization is not ${nodesGroup}`;
  if (!identity.commonName.startsWith(nodePrefix)) return `subject common name does not begin with ${nodePrefix}`;
  const dnsAndIpSanCount = identity.dnsNames.length + identity.ipAddresses.length;
  if (identity.otherNames.length > 0) return "email and URI subjectAltNames are not allowed";
  if (signer === builtInSigners.kubeletClient)
    return dnsAndIpSanCount > 0 ? "DNS and IP subjectAltNames are not allowed" : undefined;
  return dnsAndIpSanCount === 0 ? "DNS or IP subjectAltName is required" : undefined;
}

/**
 * Checks whether RBAC allows the requester to get a node client certificate. Returns the message for the Approved
 * condition if so, and undefined otherwise.
 */
async function checkAutoApproval(
  { client }: ControlContext,
  { spec }: Csr,
  commonName: string,
): Promise<string | undefined> {
  const isForSelf = spec.username === commonName;
  const permissions = [...(isForSelf ? [["selfnodeclient", "self kubelet"]] : []), ["nodeclient", "kubelet"]] as const;
  for (const [subresource, description] of permissions) {
    const { username: user, groups, uid, extra } = spec;
    const attributes = {
      verb: "create",
      group: "certificates.k8s.io",
      resource: "certificatesigningrequests",
      subresource,
    };
    const review = await client.create(subjectAccessReviewKind, {
      spec: mutableCopy({ user, groups, uid, extra, resourceAttributes: attributes }),
    });
    if (review.status.allowed) return `Auto approving ${description} client certificate after SubjectAccessReview.`;
  }
  return undefined;
}

/** Requests and renews the certificate of one `podCertificate` projection. See "Certificates" in ../DESIGN.md. */
import { z } from "zod";
import { outcomeOf } from "../../kinds/certificates/pod_certificate_messages.ts";
import { podCertificateRequestKind } from "../../kinds/certificates/pod_certificate_request.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { PodCertificateProjection } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { readPem, writePem } from "../../lib/pem.ts";
import type { PodContext } from "../pod/worker_context.ts";

/** The state of one certificate. Times are milliseconds since the epoch. */
export const CertificateState = z.object({
  issued: z
    .object({ keyPem: z.string(), chainPem: z.string(), refreshAtMs: z.number(), notAfterMs: z.number() })
    .optional(),
  pending: z.object({ keyPem: z.string(), name: z.string(), createdAtMs: z.number() }).optional(),
  rejected: z.object({ problem: z.string(), atMs: z.number() }).optional(),
});
export type CertificateState = z.infer<typeof CertificateState>;

type Projection = DeepReadonly<PodCertificateProjection>;

/**
 * How long to wait for a request to be signed before replacing it. The control plane deletes an unsigned request soon
 * after this time.
 */
const requestTimeoutMs = 10 * 60_000;
const retryAfterRejectionMs = 5 * 60_000;
const overdueAfterMs = 10 * 60_000;

/**
 * Advances the certificate's state by one step: checks a pending request, or creates a request if one is due. An issued
 * certificate is kept until a newer one replaces it.
 */
export async function advanceCertificate(
  podContext: PodContext,
  pod: Observed<Pod>,
  projection: Projection,
  state: CertificateState,
): Promise<CertificateState> {
  const nowMs = podContext.context.clock.now();
  const { issued, pending, rejected } = state;
  if (pending !== undefined) return checkRequest(podContext, pod, issued, pending);
  if (issued !== undefined && nowMs < issued.refreshAtMs) return state;
  if (rejected !== undefined && Math.abs(nowMs - rejected.atMs) < retryAfterRejectionMs) return state;
  return { issued, pending: await createRequest(podContext, pod, projection) };
}

async function createRequest(
  { context: { client, clock, pki }, identity: { namespace, name, uid } }: PodContext,
  { spec: { nodeName = "", serviceAccountName } }: Observed<Pod>,
  { signerName, keyType, maxExpirationSeconds, userAnnotations }: Projection,
): Promise<CertificateState["pending"]> {
  const [account, node] = await Promise.all([
    client.get(serviceAccountKind, { namespace, name: serviceAccountName || "default" }),
    client.get(nodeKind, { name: nodeName }),
  ]);
  const { privateKeyPem, requestBase64 } = await pki.createStubRequest(keyType);
  const { metadata } = await client.create(podCertificateRequestKind, {
    metadata: { namespace, generateName: "req-", ownerReferences: [{ apiVersion: "v1", kind: "Pod", name, uid }] },
    spec: {
      signerName,
      podName: name,
      podUID: uid,
      serviceAccountName: account.metadata.name,
      serviceAccountUID: account.metadata.uid,
      nodeName,
      nodeUID: node.metadata.uid,
      stubPKCS10Request: requestBase64,
      ...(maxExpirationSeconds === undefined ? {} : { maxExpirationSeconds }),
      ...(userAnnotations === undefined ? {} : { unverifiedUserAnnotations: { ...userAnnotations } }),
    },
  });
  return { keyPem: privateKeyPem, name: metadata.name, createdAtMs: clock.now() };
}

async function checkRequest(
  podContext: PodContext,
  pod: Observed<Pod>,
  issued: CertificateState["issued"],
  pending: NonNullable<CertificateState["pending"]>,
): Promise<CertificateState> {
  const { client, clock } = podContext.context;
  // Use list instead of get. The Node authorizer always lets a node list its own PodCertificateRequests. It allows a
  // get only after its cache has seen the object, so a get of a new request could be denied.
  const { items } = await client.list(podCertificateRequestKind, {
    namespace: podContext.identity.namespace,
    fieldSelector: `spec.nodeName=${pod.spec.nodeName},metadata.name=${pending.name}`,
  });
  const [request] = items;
  const outcome = outcomeOf(request?.status);
  if (request === undefined) return { issued };
  if (outcome === undefined)
    return clock.now() - pending.createdAtMs < requestTimeoutMs ? { issued, pending } : { issued };
  if (outcome.type !== "Issued") {
    const outcomeText = outcome.type === "Denied" ? "was denied" : "failed";
    const problem = `PodCertificateRequest ${pending.name} for signer ${request.spec.signerName} ${outcomeText}: ${outcome.reason}: ${outcome.message}`;
    podContext.recordEvent("Warning", outcome.type, problem);
    return { issued, rejected: { problem, atMs: clock.now() } };
  }
  const { certificateChain = "", beginRefreshAt = "", notAfter = "" } = request.status;
  const chainPem = readPem(certificateChain).map(writePem).join("");
  return {
    issued: {
      keyPem: pending.keyPem,
      chainPem,
      refreshAtMs: Date.parse(beginRefreshAt),
      notAfterMs: Date.parse(notAfter),
    },
  };
}

/** Why the projection has no certificate yet. */
export function notIssuedMessage({ signerName }: Projection, { rejected }: CertificateState): string {
  return (
    rejected?.problem ??
    `credential bundle is not issued yet: waiting for the signer ${signerName}. Check that its controller is running`
  );
}

/** Returns the event to report if the certificate has expired or its renewal is overdue. */
export function lateRenewalEvent(
  { signerName }: Projection,
  { issued }: CertificateState,
  nowMs: number,
): { readonly reason: string; readonly message: string } | undefined {
  if (issued === undefined) return undefined;
  const advice = `Check that the controller of the signer ${signerName} is running`;
  if (nowMs >= issued.notAfterMs) return { reason: "CertificateExpired", message: `PodCertificate expired. ${advice}` };
  if (nowMs < issued.refreshAtMs + overdueAfterMs) return undefined;
  return { reason: "CertificateOverdueForRefresh", message: `PodCertificate refresh overdue. ${advice}` };
}

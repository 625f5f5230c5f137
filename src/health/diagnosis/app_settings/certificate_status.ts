/**
 * Determines the state of the TLS certificate for one Ingress host, from the Ingress's events and the Secret's
 * metadata. The functions here are pure.
 */
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { ObjectMeta } from "../../../kinds/meta/meta.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { eventHostsAnnotation, relayWaitReason, tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import { isFromFuture, lastSeenMs } from "../pod_view.ts";

export type CertificateStatus =
  { readonly state: "none" | "pending" | "ready" } | { readonly state: "failing"; readonly reason: string };

/** The Secret that holds the host's certificate. Undefined if the Ingress has no TLS for the host. */
export function tlsSecretName({ metadata, spec: { tls = [] } }: Observed<Ingress>, host: string): string | undefined {
  const wildcard = host.replace(/^[^.]+/, "*");
  const entry = tls.find(({ hosts = [] }) => hosts.length === 0 || hosts.includes(host) || hosts.includes(wildcard));
  const isIssuedByWherry =
    metadata.annotations?.[tlsAnnotation] !== undefined && (entry !== undefined || tls.length === 0);
  return entry?.secretName || (isIssuedByWherry ? `${metadata.name}-tls` : undefined);
}

const issuanceFailureReasons = ["CertificateWaits", "CertificateFailed", "CertificateRefused", relayWaitReason];
const secretFailureReasons = ["TLSSecretUnusable", "TLSCertificateEnded", "TLSHostMismatch"];

/** How long to wait for the first success or failure event after a certificate is requested. */
const firstEventTimeoutMs = 45_000;

export interface CertificateInput {
  readonly ingress: Observed<Ingress>;
  readonly host: string;
  /** Hosts of other Ingresses that may share the Secret, and therefore the events. */
  readonly siblingHosts?: readonly string[];
  readonly nowMs: number;
  readonly events: readonly Observed<Event>[];
  /** Null if the Secret does not exist. Undefined if the user may not read it. */
  readonly secret: DeepReadonly<ObjectMeta> | null | undefined;
}

export function certificateStatus(input: CertificateInput): CertificateStatus {
  const { ingress, host, siblingHosts = [], events, secret, nowMs } = input;
  const secretName = tlsSecretName(ingress, host);
  if (secretName === undefined) return { state: "none" };
  const { uid, annotations = {}, creationTimestamp } = ingress.metadata;
  // How Wherry issues the certificate. Undefined if the user or cert-manager provides the Secret.
  const issuerMode = annotations[tlsAnnotation];
  const otherHosts = [...(ingress.spec.rules ?? []).flatMap((rule) => rule.host || []), ...siblingHosts];
  const isAboutHost = ({ metadata }: Observed<Event>) => {
    const hosts = metadata.annotations?.[eventHostsAnnotation]?.split(",") ?? [];
    return hosts.includes(host) || !otherHosts.some((other) => hosts.includes(other));
  };
  const failureReasons = issuerMode === undefined ? secretFailureReasons : issuanceFailureReasons;
  // If the user provides the Secret, ignore failure events that are older than the last write to the Secret. That write
  // may have fixed the problem, and no event is reported for a fix.
  const writes = issuerMode === undefined ? (secret?.managedFields ?? []) : [];
  const lastWriteMs = Math.max(0, ...writes.map(({ time }) => Date.parse(time ?? "") || 0));
  const isFailure = (event: Observed<Event>) =>
    failureReasons.includes(event.reason ?? "") && lastSeenMs(event) >= lastWriteMs;
  const isSuccess = ({ reason = "" }: Observed<Event>) =>
    issuerMode !== undefined && ["CertificateMade", "CertificateKept", "CertificateNotManaged"].includes(reason);
  // Event timestamps have a resolution of one second. If a success and a failure tie, the success wins.
  const [latestEvent] = events
    .filter((event) => event.involvedObject.uid === uid && (isFailure(event) || isSuccess(event)) && isAboutHost(event))
    .filter((event) => !isFromFuture(event, nowMs))
    .sort((a, b) => lastSeenMs(b) - lastSeenMs(a) || Number(isSuccess(b)) - Number(isSuccess(a)));
  if (latestEvent !== undefined && isFailure(latestEvent))
    return { state: "failing", reason: latestEvent.message ?? "" };
  if (issuerMode === undefined) {
    if (secret !== null) return { state: "ready" };
    const isIssuedElsewhere = Object.keys(annotations).some((key) => key.startsWith("cert-manager.io/"));
    return isIssuedElsewhere
      ? { state: "pending" }
      : { state: "failing", reason: `Secret ${secretName} does not exist` };
  }
  if (secret === undefined) return { state: latestEvent === undefined ? "pending" : "ready" };
  // A Secret that is older than the Ingress was left by an earlier Ingress of the same name, and may be for another
  // host. Do not report it as ready until an event confirms it or `firstEventTimeoutMs` has passed.
  const isLeftOver = (secret?.creationTimestamp ?? creationTimestamp) < creationTimestamp;
  const isNew = Math.abs(nowMs - Date.parse(creationTimestamp)) < firstEventTimeoutMs;
  const isUnconfirmed = isLeftOver && latestEvent === undefined && isNew;
  // The Secret's label records the `issuerMode` with which its certificate was issued. If the Ingress now has a
  // different mode, a new certificate is pending.
  const isReady = secret !== null && !isUnconfirmed && (secret.labels?.[tlsAnnotation] ?? issuerMode) === issuerMode;
  return { state: isReady ? "ready" : "pending" };
}

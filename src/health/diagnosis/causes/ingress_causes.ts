/** Problems of an app's Ingresses: a rejected host, a backend port that does not exist, or no certificate. */

import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import type { DomainCheck } from "../../../wherry_api/networking/checks.ts";
import {
  rejectionReasons,
  rejectionRepeatMs,
  rulesAcceptedReason,
} from "../../../wherry_api/networking/host_record.ts";
import { relayWaitReason, tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import { wherryCommand } from "../command_text.ts";
import { isFromFuture, isWithinGracePeriod, lastSeenMs } from "../pod_view.ts";
import type { ReachabilityInput, ReachabilityProblem } from "../reachability.ts";
import { backendsOf, backendTargetsPort } from "../routing.ts";

/** The field selector for listing Ingress events. */
export const ingressEventSelector = "involvedObject.kind=Ingress";
/** The field selector for listing TLS Secrets. */
export const tlsSecretSelector = "type=kubernetes.io/tls";
/** The media type that requests only the metadata of the listed objects. */
export const metadataListMediaType = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io";

/** Whether the Ingress's annotations ask Wherry or cert-manager to issue a certificate. */
export function hasIssuerAnnotation({ metadata: { annotations = {} } }: Observed<Ingress>): boolean {
  return [tlsAnnotation, "cert-manager.io/issuer", "cert-manager.io/cluster-issuer"].some((key) => key in annotations);
}

/** Leaves out what `failedChecks` already show. */
export function ingressProblems(input: ReachabilityInput, failedChecks: readonly DomainCheck[]): ReachabilityProblem[] {
  return (input.ingresses ?? []).flatMap((ingress) => {
    const isShown = (wanted: DomainCheck["cause"]) =>
      failedChecks.some(
        ({ route, cause }) =>
          route.kind === (ingress.kind || "Ingress") && route.name === ingress.metadata.name && cause === wanted,
      );
    return [
      ...(isShown("refused") ? [] : rejectedHostProblems(input, ingress)),
      ...(isShown("missingPort") ? [] : backendPortProblems(input, ingress)),
      ...certificateProblems(input, ingress),
    ];
  });
}

/**
 * Reports Ingress hosts that the cluster refused to serve, for example because another namespace uses them. The result
 * comes from events, because the user may not be allowed to see the conflicting Ingress.
 */
function rejectedHostProblems(
  { events = [], nowMs, terms }: ReachabilityInput,
  { metadata, status }: Observed<Ingress>,
): ReachabilityProblem[] {
  const { name, namespace, uid } = metadata;
  const [latestEvent] = events
    .filter(({ involvedObject }) => involvedObject.uid === uid)
    .filter(({ reason = "" }) => reason === rulesAcceptedReason || rejectionReasons.includes(reason))
    .sort((a, b) => lastSeenMs(b) - lastSeenMs(a));
  if (latestEvent === undefined || latestEvent.reason === rulesAcceptedReason) return [];
  // While a rejection lasts, its event is repeated regularly. So if the last event is old, the rejection has ended.
  if (nowMs - lastSeenMs(latestEvent) > 2 * rejectionRepeatMs) return [];
  const isPartlyServed = (status?.loadBalancer?.ingress ?? []).length > 0;
  return [
    {
      impact: isPartlyServed ? "degraded" : "down",
      cause: {
        id: "RouteRefused",
        summary: `the ${terms.ingress} ${name} is ${isPartlyServed ? "served only for some of its hosts" : "not served"}`,
        evidence: latestEvent.message,
        remedy: { text: "Change the Ingress's rules", command: wherryCommand(["edit", "ingress", name], namespace) },
      },
    },
  ];
}

function backendPortProblems(
  { services, terms }: ReachabilityInput,
  ingress: Observed<Ingress>,
): ReachabilityProblem[] {
  const { name, namespace } = ingress.metadata;
  const backends = backendsOf(ingress).flatMap((backend) => {
    const service = services.find(({ metadata }) => metadata.name === backend.name);
    if (service === undefined || service.spec.type === "ExternalName") return [];
    const { ports = [] } = service.spec;
    return { backend, ports, isWrong: !ports.some((port) => backendTargetsPort(backend, port)) };
  });
  const wrongBackend = backends.find(({ isWrong }) => isWrong);
  if (wrongBackend === undefined) return [];
  const { backend, ports } = wrongBackend;
  return [
    {
      impact: backends.every(({ isWrong }) => isWrong) ? "down" : "degraded",
      cause: {
        id: "WrongPort",
        summary: `the ${terms.ingress} ${name} routes to port ${backend.port?.name || backend.port?.number} of the ${terms.service} ${backend.name}, which has no such port`,
        evidence: `the Service's ports: ${ports.map(({ port }) => port).join(", ") || "none"}`,
        remedy: {
          text: "Route to one of the Service's ports",
          command: wherryCommand(["edit", "ingress", name], namespace),
        },
      },
    },
  ];
}

const failureReasons = new Set(["CertificateWaits", "CertificateFailed", "CertificateRefused"]);
const successReasons = new Set(["CertificateMade", "CertificateKept", "CertificateNotManaged"]);

function certificateProblems(
  { events = [], tlsSecrets, nowMs, terms }: ReachabilityInput,
  ingress: Observed<Ingress>,
): ReachabilityProblem[] {
  if (!hasIssuerAnnotation(ingress)) return [];
  const { name, namespace, uid, annotations, creationTimestamp } = ingress.metadata;
  const { tls = [], rules = [] } = ingress.spec;
  const hosts = [...new Set(rules.flatMap(({ host }) => host || []))].join(", ");
  const isManagedByWherry = annotations?.[tlsAnnotation] !== undefined;
  if (hosts === "" || (!isManagedByWherry && tls.length === 0)) return [];
  const isFailure = (reason: string | undefined) => failureReasons.has(reason ?? "");
  // Event timestamps have a resolution of one second. If only some hosts get a certificate, a success and a failure
  // have the same timestamp. Sort the failure first, so that it is reported.
  const [latestEvent] = events
    .filter(
      ({ involvedObject, reason = "" }) =>
        involvedObject.uid === uid && (isFailure(reason) || successReasons.has(reason)),
    )
    .filter((event) => !isFromFuture(event, nowMs))
    .sort((a, b) => lastSeenMs(b) - lastSeenMs(a) || Number(isFailure(b.reason)) - Number(isFailure(a.reason)));
  const secretNames = (tls.length === 0 ? [undefined] : tls).map((one) => one?.secretName || `${name}-tls`);
  const exists = (secret: string) =>
    tlsSecrets?.some(({ metadata }) => metadata.name === secret && metadata.namespace === namespace);
  const areAllSecretsMissing = secretNames.every((secret) => exists(secret) === false);
  // Report a problem if the latest event is a failure. If there is no event, report a problem only if all Secrets are
  // missing.
  if (latestEvent === undefined ? !areAllSecretsMissing : !isFailure(latestEvent.reason)) return [];
  // The finding about the relay stands for every certificate that waits for it.
  const waitsForRelay = events.some(
    (event) =>
      event.involvedObject.uid === uid &&
      event.reason === relayWaitReason &&
      (latestEvent === undefined || lastSeenMs(event) >= lastSeenMs(latestEvent)),
  );
  if (waitsForRelay) return [];
  const isBeingIssued = latestEvent === undefined && isWithinGracePeriod(creationTimestamp, nowMs);
  return [
    {
      impact: isBeingIssued ? "starting" : areAllSecretsMissing ? "down" : "degraded",
      cause: {
        id: "CertificateNotIssued",
        summary: areAllSecretsMissing
          ? `the certificate for ${hosts} has not been issued${isBeingIssued ? " yet" : ", so HTTPS clients reject the connection"}`
          : `the certificate for ${hosts} cannot be issued or renewed`,
        evidence: latestEvent?.message,
        remedy: {
          text: `Check that the hostname resolves to ${terms.isForOwner ? "your server" : "the cluster"} (or to the relay, if it is relayed) and that port 80 is reachable. To ${terms.isForOwner ? "check again" : "see each attempt"}`,
          command: wherryCommand(
            isManagedByWherry
              ? ["describe", (ingress.kind || "Ingress").toLowerCase(), name]
              : ["describe", "certificates"],
            namespace,
          ),
        },
      },
    },
  ];
}

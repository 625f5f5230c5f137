/**
 * Selects the CA for an Ingress's hosts: "auto" for a public CA via ACME, or "internal" for the cluster's internal CA.
 */
export const tlsAnnotation = "wherry.io/tls";
export const tlsModes = ["auto", "internal"] as const;
export type TlsMode = (typeof tlsModes)[number];
/** The publicly readable ConfigMap that holds the internal CA's certificate, as ca.crt. */
export const internalCaConfigMap = { namespace: "kube-public", name: "wherry-internal-authority" };
/** On a certificate's Event: the hosts that it is about, separated by commas. Empty if it is about all of them. */
export const eventHostsAnnotation = "wherry.io/certificate-hosts";
/** On a certificate's Event: "true" if one of its hosts was published at the relay, so that its advice fits that. */
export const eventRelayedAnnotation = "wherry.io/certificate-relayed";
/** An Ingress annotation. Changing its value retries a failed certificate order without waiting for the back-off. */
export const tlsRetryAnnotation = "wherry.io/tls-retry";
/** The reason of an Event about a certificate that waits for the relay. The app has no fault then. */
export const relayWaitReason = "CertificateWaitsForRelay";
/** The reason of an Event that tells why an automatic relayed name still has the internal CA's certificate. */
export const interimReason = "CertificateInterim";

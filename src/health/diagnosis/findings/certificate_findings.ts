/** Reports certificates that have expired or will expire soon. */
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import type { Finding } from "../finding.ts";

export interface CertificateView {
  /** A name for messages, such as "the API's certificate" or "the certificate in the Secret shop/tls". */
  readonly name: string;
  readonly secret?: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly isRenewedAutomatically?: boolean;
  /** The command that renews the certificate. */
  readonly command: string;
}

type OptionalStringMap = Readonly<Record<string, string>> | undefined;

/**
 * Whether a TLS Secret is renewed automatically, which is the case if Wherry or cert-manager issued it. Wherry marks
 * its Secrets with a label that has the same key as `tlsAnnotation`.
 */
export function isRenewedAutomatically(metadata: {
  readonly labels?: OptionalStringMap;
  readonly annotations?: OptionalStringMap;
}): boolean {
  return (metadata.labels?.[tlsAnnotation] ?? metadata.annotations?.["cert-manager.io/certificate-name"]) !== undefined;
}

/**
 * The internal name of the cluster's CA certificate. It must not change, because it is part of stored alert keys, and
 * users match it with `ignore` in alerts.yaml.
 */
export const clusterCaName = "the authority of the cluster";

/** The text to show for a certificate's name. */
export const certificateLabel = (name: string) => (name === clusterCaName ? "Wherry's CA certificate" : name);

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;

/**
 * Returns how long before expiry the warnings start: a quarter of the certificate's lifetime, but at most 21 days. ACME
 * clients renew a certificate when a third of its lifetime remains. If only a quarter remains, renewal must be failing.
 * For a manually renewed certificate, the warnings start at least seven days before expiry.
 */
function warningPeriodMs({ notBeforeMs, notAfterMs, isRenewedAutomatically }: CertificateView): number {
  return Math.min(21 * dayMs, Math.max((notAfterMs - notBeforeMs) / 4, isRenewedAutomatically ? 0 : 7 * dayMs));
}

export function certificateFindings(certificate: CertificateView, nowMs: number): Finding[] {
  const { name, notAfterMs, notBeforeMs, command } = certificate;
  const common = {
    about: name,
    risk: "clients cannot connect with an invalid certificate",
    command,
    autoFixable: false,
  };
  const invalidFinding = (finding: string): Finding[] => [
    { id: "CertificateInvalid", severity: "high", finding, ...common },
  ];
  const date = new Date(notAfterMs).toISOString().slice(0, 10);
  const label = certificateLabel(name);
  const remainingMs = notAfterMs - nowMs;
  if (remainingMs <= 0) return invalidFinding(`${label} expired on ${date}`);
  if (notBeforeMs > nowMs) return invalidFinding(`${label} is not valid yet: this host's clock may be wrong`);
  if (remainingMs >= warningPeriodMs(certificate)) return [];
  const [count, unit] =
    remainingMs < dayMs ? [Math.floor(remainingMs / hourMs), "hour"] : [Math.floor(remainingMs / dayMs), "day"];
  const finding = `${label} expires on ${date}, in ${count} ${unit}${count === 1 ? "" : "s"}`;
  return [{ id: "CertificateEnds", severity: "medium", finding, ...common }];
}

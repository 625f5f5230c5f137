import { checkServerIdentity, type PeerCertificate } from "node:tls";
import type { BackendVerification } from "../../../../ingress/http_state.ts";

/**
 * Returns an error if a backend's certificate does not have the expected name. The caller must already have verified
 * the certificate chain.
 */
export function identityProblem(
  { name, altNames }: BackendVerification,
  certificate: PeerCertificate,
): Error | undefined {
  if (altNames === undefined) return checkServerIdentity(name, certificate);
  // Splitting on ", " is safe, because the runtime escapes any comma inside a name.
  const certificateNames = (certificate.subjectaltname ?? "").split(", ");
  const hasDnsNames = certificateNames.some((altName) => altName.startsWith("DNS:"));
  const isMatch = altNames.some(
    ({ type, value }) =>
      certificateNames.includes(`${type}:${value}`) ||
      (type === "DNS" && hasDnsNames && !checkServerIdentity(value, certificate)),
  );
  return isMatch ? undefined : new Error("the certificate has none of the expected subject alternative names");
}

import { checkServerIdentity, type PeerCertificate } from "node:tls";
import type { BackendVerification } from "../../../../ingress/http_state.ts";

/** Why a backend's certificate, whose chain is already verified, does not have the expected name. */
export function identityProblem(
  { name, altNames }: BackendVerification,
  certificate: PeerCertificate,
): Error | undefined {
  if (altNames === undefined) return checkServerIdentity(name, certificate);
  // The runtime writes a name that contains a comma as a JSON string, with the comma escaped.
  const present = (certificate.subjectaltname ?? "").split(", ");
  const hasDnsNames = present.some((altName) => altName.startsWith("DNS:"));
  const isMatch = altNames.some(
    ({ type, value }) =>
      present.includes(`${type}:${value}`) ||
      (type === "DNS" && hasDnsNames && !checkServerIdentity(value, certificate)),
  );
  return isMatch ? undefined : new Error("the certificate has none of the expected subject alternative names");
}

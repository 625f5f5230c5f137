/** Validation of the `clusterTrustBundle` and `podCertificate` sources of a projected volume. */
import {
  allowedLifetimeRange,
  bundleNameProblems,
  checkSignerName,
  checkUserAnnotations,
} from "../../certificates/signer_name.ts";
import { type Errors, validateLabelSelector } from "../../machinery/validation.ts";
import { invalidValue, notSupportedValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { ClusterTrustBundleProjection, PodCertificateProjection } from "./volume.ts";

export const podKeyTypes = ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"] as const;
export const certificatePathFields = ["credentialBundlePath", "keyPath", "certificateChainPath"] as const;

/**
 * Validates a `clusterTrustBundle` source. The caller validates its file path, together with the volume's other paths.
 */
export function validateBundleProjection(source: DeepReadonly<ClusterTrustBundleProjection>, path: string): Errors {
  const { name, signerName, labelSelector } = source;
  if (name !== undefined && signerName !== undefined)
    return [invalidValue(path, source, "only one of name and signerName may be used")];
  if (signerName !== undefined)
    return [
      ...checkSignerName(signerName, `${path}.signerName`),
      ...validateLabelSelector(labelSelector ?? {}, `${path}.labelSelector`),
    ];
  if (name === undefined) return [requiredValue(path, "either name or signerName must be specified")];
  if (name === "") return [requiredValue(`${path}.name`, "must be a valid object name")];
  const signer = name.split(":").slice(0, -1).join("/");
  const errors = bundleNameProblems(name, signer).map((problem) =>
    invalidValue(`${path}.name`, name, `not a valid clustertrustbundlename: ${problem}`),
  );
  if (labelSelector !== undefined)
    errors.push(
      invalidValue(`${path}.labelSelector`, labelSelector, "labelSelector must be unset if name is specified"),
    );
  return errors;
}

/**
 * Validates a `podCertificate` source. The caller validates the format of its file paths, together with the volume's
 * other paths.
 */
export function validateCertificateProjection(source: DeepReadonly<PodCertificateProjection>, path: string): Errors {
  const { signerName, keyType, maxExpirationSeconds: seconds } = source;
  const errors = [
    ...checkSignerName(signerName, `${path}.signerName`),
    ...checkUserAnnotations(source.userAnnotations, `${path}.userAnnotations`),
  ];
  if (!podKeyTypes.some((type) => type === keyType))
    errors.push(notSupportedValue(`${path}.keyType`, keyType, podKeyTypes));
  const { min, max } = allowedLifetimeRange(signerName);
  if (seconds !== undefined && (seconds < min || seconds > max)) {
    const limit = seconds < min ? `>= ${min}` : `<= ${max}`;
    errors.push(
      invalidValue(`${path}.maxExpirationSeconds`, seconds, `if provided, maxExpirationSeconds must be ${limit}`),
    );
  }
  if (!certificatePathFields.some((field) => source[field]))
    errors.push(requiredValue(path, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"));
  return errors;
}

/** Validation rules shared by the certificate kinds and by projected volume sources that use certificates. */
import { byteLength, dnsLabelProblems, dnsSubdomainProblems, nameProblems } from "../machinery/names.ts";
import { checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { invalidValue, requiredValue, tooLongValue } from "../meta/status_error.ts";

/**
 * The signer name of the API server's serving certificate. The leader publishes this signer's CA as a
 * ClusterTrustBundle.
 */
export const apiServerSigner = "kubernetes.io/kube-apiserver-serving";

const maxDomainLength = 253;
/** The maximum length of a signer name: enough for a domain, a slash and a "NAMESPACE.NAME" path. */
const maxSignerLength = 571;
const maxAnnotationBytes = 256 * 1024;

export function checkSignerName(name: string, path: string): Errors {
  if (name === "") return [requiredValue(path)];
  const [domain = "", signerPath, ...extraSegments] = name.split("/");
  if (signerPath === undefined || extraSegments.length > 0)
    return [
      invalidValue(path, name, "must be a fully qualified domain and path of the form 'example.com/signer-name'"),
    ];
  const checkLabels = (segment: string, check: (label: string) => string[]): Errors => {
    const label = segment.split(".").find((candidate) => check(candidate).length > 0);
    if (label === undefined) return [];
    return check(label).map((problem) =>
      invalidValue(path, segment, `validating label ${JSON.stringify(label)}: ${problem}`),
    );
  };
  const errors = domain.length > maxDomainLength ? [tooLongValue(path, maxDomainLength)] : [];
  errors.push(...checkLabels(domain, dnsLabelProblems));
  if (!domain.includes("."))
    errors.push(invalidValue(path, domain, "should be a domain with at least two segments separated by dots"));
  errors.push(...checkLabels(signerPath, dnsSubdomainProblems));
  if (name.length > maxSignerLength) errors.push(tooLongValue(path, maxSignerLength));
  return errors;
}

/** Returns the required name prefix for a signer's ClusterTrustBundles, such as "example.com:signer:". */
export const bundlePrefixOf = (signer: string): string => `${signer.replaceAll("/", ":")}:`;

/** Validates a ClusterTrustBundle's name. `signer` is "" if the bundle has no signer. */
export function bundleNameProblems(name: string, signer: string): string[] {
  if (signer === "")
    return name.includes(":")
      ? ['ClusterTrustBundle without signer name must not have ":" in its name']
      : nameProblems("subdomain", name);
  const prefix = bundlePrefixOf(signer);
  return name.startsWith(prefix)
    ? nameProblems("subdomain", name.slice(prefix.length))
    : [`ClusterTrustBundle for signerName ${signer} must be named with prefix ${prefix}`];
}

/**
 * Returns the allowed range of a pod certificate's `maxExpirationSeconds`. Signers under kubernetes.io are limited to
 * one day.
 */
export function allowedLifetimeRange(signer: string): { readonly min: number; readonly max: number } {
  return { min: 3600, max: (/^([^/]*\.)?kubernetes\.io(\/|$)/.test(signer) ? 1 : 91) * 86_400 };
}

/** Validates the annotations that a pod passes to its signer. */
export function checkUserAnnotations(annotations: Readonly<Record<string, string>> | undefined, path: string): Errors {
  const errors: Errors = [];
  let bytes = 0;
  for (const [key, value] of Object.entries(annotations ?? {})) {
    const lowerCaseKey = key.toLowerCase();
    const problems = checkQualifiedName(lowerCaseKey, path);
    if (problems.length === 0 && !lowerCaseKey.includes("/"))
      problems.push(invalidValue(path, lowerCaseKey, 'must be a domain-prefixed key (such as "acme.io/foo")'));
    errors.push(...problems);
    bytes += byteLength(key) + byteLength(value);
  }
  return bytes > maxAnnotationBytes ? [...errors, tooLongValue(path, maxAnnotationBytes)] : errors;
}

import { detectHashScheme, hashesByUser, htpasswdLines } from "../htpasswd_file.ts";
import type { BasicAuth } from "../http_access.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { crossNamespaceProblem, decodeBase64Text, type ObjectReference, parseReference } from "./references.ts";

const maxReportedUsers = 10;

/**
 * Returns the basic authentication filter, or undefined if none is configured. If the configuration cannot be enforced,
 * also returns undefined and marks the Ingress to return 503.
 */
export function basicAuthOf(annotations: Annotations, context: AnnotationContext): BasicAuth | undefined {
  const type = annotations.take("auth-type");
  const secretName = annotations.take("auth-secret");
  const secretType = annotations.take("auth-secret-type") ?? "auth-file";
  const realm = annotations.take("auth-realm") ?? "";
  const blockIngress = (name: string, reason: string) => void annotations.markUnenforceable(name, reason);
  if (type === undefined) {
    if (secretName !== undefined)
      annotations.ignore("auth-secret", 'no password is required unless auth-type is "basic"');
    return undefined;
  }
  if (type !== "basic") return blockIngress("auth-type", `${JSON.stringify(type)} is not supported; use "basic"`);
  if (secretType !== "auth-file" && secretType !== "auth-map")
    return blockIngress("auth-secret-type", `${JSON.stringify(secretType)} is neither "auth-file" nor "auth-map"`);
  if (secretName === undefined) return blockIngress("auth-type", "auth-secret is missing");
  const reference = parseReference(secretName, context);
  if ("problem" in reference) return blockIngress("auth-secret", reference.problem);
  // Reject an auth-map Secret from another namespace. Any Secret can serve as an auth-map, because its keys are read as
  // user names and its values as password hashes. The Ingress's author could then guess another namespace's secret
  // values by trying to sign in. For compatibility, an auth-file Secret from another namespace is still accepted.
  if (reference.isCrossNamespace && secretType === "auth-map")
    return blockIngress("auth-secret", crossNamespaceProblem("Secret", reference));
  const secretUse = secretType === "auth-map" ? "auth-map" : "auth-file";
  const secretObject = context.objects.secret(reference.namespace, reference.name, secretUse);
  if (secretObject === undefined) return blockIngress("auth-secret", `Secret "${secretName}" does not exist`);
  const { data = {} } = secretObject;
  const htpasswdText =
    secretType === "auth-map"
      ? authMapToHtpasswd(data)
      : data.auth === undefined
        ? undefined
        : decodeBase64Text(data.auth);
  if (htpasswdText === undefined)
    return blockIngress("auth-secret", `Secret "${secretName}" has no key "auth" with an htpasswd file`);
  const users = htpasswdLines(htpasswdText);
  reportSecretProblems(users, reference, context);
  return { type: "basicAuth", realm, users };
}

/**
 * Converts an auth-map Secret, in which each key is a user name and each value is a password hash, to an htpasswd file.
 */
function authMapToHtpasswd(data: Readonly<Record<string, string>>): string {
  const hashOf = (value: string) => /^([^\r\n]*)/.exec(decodeBase64Text(value))?.[1];
  return Object.entries(data)
    .map(([user, value]) => `${user}:${hashOf(value)}`)
    .sort()
    .join("\n");
}

function reportSecretProblems(
  lines: readonly string[],
  reference: ObjectReference,
  { report }: AnnotationContext,
): void {
  const { namespace, name, isCrossNamespace } = reference;
  const hashes = hashesByUser(lines);
  const userProblems = [...hashes].flatMap(([user, hash]) => {
    const scheme = detectHashScheme(hash);
    // Do not reveal another namespace's user names in this namespace's events.
    return typeof scheme === "string"
      ? []
      : [`${isCrossNamespace ? "a user" : JSON.stringify(user)} has ${scheme.problem}`];
  });
  if (isCrossNamespace)
    report(
      "SecretInOtherNamespace",
      `auth-secret ${namespace}/${name} is in another namespace. Wherry uses it, but ingress-nginx rejects this by default; copy the Secret into the namespace of the Ingress`,
    );
  if (hashes.size === 0)
    report("PasswordUnusable", `Secret "${name}" lists no user, so nobody can sign in. Add users with "htpasswd -B"`);
  if (userProblems.length === 0) return;
  const overflowNote =
    userProblems.length > maxReportedUsers ? ` (and ${userProblems.length - maxReportedUsers} more)` : "";
  const problemList = `${userProblems.slice(0, maxReportedUsers).join(", ")}${overflowNote}`;
  report("PasswordUnusable", `some users of Secret "${name}" cannot sign in: ${problemList}. Hash with "htpasswd -B"`);
}

import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { backupLimitCause } from "../../../wherry_api/access/limits.ts";
import { consoleTextOf } from "../../../wherry_api/deploy/wording.ts";
import type { FailureCode } from "../objects/failure_code.ts";
import { locationOf } from "../objects/location.ts";
import type { Manifest, Target } from "../objects/manifest.ts";
import { isComposeWorkloadKind, projectOf } from "../objects/workloads.ts";
import { DeployError, type ErrorEvent } from "./context.ts";
import { ApplyFailed } from "./objects.ts";

export const unwrapApplyFailure = (error: unknown): unknown => (error instanceof ApplyFailed ? error.cause : error);

/**
 * If the error is an RBAC denial, returns a message that names the missing permission. The message omits the object's
 * name, so that all objects that need the same permission produce one identical message.
 */
export function describeRbacDenial(error: unknown): string | undefined {
  const denial = /User "(.*?)" cannot (\w+) resource "(.*?)" in API group ".*?"(?: in the namespace "(.*?)")?/;
  const [, user, verb = "", resource = "", namespace] =
    (error instanceof StatusError && denial.exec(error.message)) || [];
  return user === undefined ? undefined : missingPermissionMessage(verb, resource, namespace);
}

/** Returns the message that tells the user which RBAC permission they lack. */
export const missingPermissionMessage = (verb: string, resource: string, namespace: string | undefined) =>
  `you do not have the right to ${verb} ${resource}${namespace === undefined ? "" : ` in the namespace ${namespace}`}. Ask an administrator for it`;

/** If the error refuses a change of what is backed up, returns its message, which names the service or the data. */
export const describeBackupLimit = (error: unknown): string | undefined =>
  error instanceof StatusError
    ? error.details?.causes?.find(({ reason }) => reason === backupLimitCause)?.message
    : undefined;

/** Converts an API error into one message per cause, each with the manifest's file and line if they are known. */
export function failureTexts(target: Target | Manifest, failure: unknown): string[] {
  const error = unwrapApplyFailure(failure);
  const permissionProblem = describeRbacDenial(error) ?? describeBackupLimit(error);
  if (permissionProblem !== undefined) return [permissionProblem];
  const isService = "object" in target && projectOf(target) !== undefined && isComposeWorkloadKind(target.kind);
  const withLocation = (field: string | undefined, text: string) =>
    `${"lines" in target && target.lines !== undefined ? `${locationOf(target, field)}: ` : ""}${isService ? "service" : target.kind.kind} ${target.name}: ${text}`;
  if (!(error instanceof StatusError)) return [withLocation("", describeError(error))];
  const [, reason] = error.reason === "Forbidden" ? error.message.split(`"${target.name}" is forbidden: `) : [];
  // The owner of a Compose app has written no Ingress, and the reason names the domain.
  if (reason)
    return [target.kind.kind === "Ingress" && !("lines" in target && target.lines) ? reason : withLocation("", reason)];
  const causes = error.reason === "Invalid" ? (error.details?.causes ?? []) : [];
  const unknownFields = Array.from(error.message.matchAll(/unknown field "([^"]+)"/g), ([, field]) => field);
  if (unknownFields.length > 0)
    return unknownFields.map((field) =>
      withLocation(field, `unknown field ${field}. Check its spelling and indentation`),
    );
  // Do not show the server's message for a Secret. If the server cannot decode a patch, it quotes the whole patch,
  // including the secret values.
  if (target.kind.kind === "Secret" && causes.some(({ field }) => field === "patch"))
    return [withLocation("", "a value has the wrong type. Quote numbers and booleans, and use base64 under data")];
  if (causes.length > 0)
    return causes.map(({ field, message = "" }) => withLocation(field, field ? `${field}: ${message}` : message));
  return [withLocation(/struct field \w*\.(\S+)/.exec(error.message)?.[1], error.message)];
}

/** By `Error.name`, because most of these classes belong to other modules. */
const codesByError: Readonly<Record<string, FailureCode>> = {
  ComposeError: "Invalid",
  UsageError: "Invalid",
  BuildFailed: "BuildFailed",
  RehearsalError: "RehearsalFailed",
  LockLostError: "Replaced",
  StoppedError: "Conflict",
  ConnectionFailed: "Unreachable",
  AbortError: "Interrupted",
  TimeoutError: "Interrupted",
};

/** The code of anything that a deploy throws. */
export function failureCodeOf(error: unknown, otherwise: FailureCode = "ApplyFailed"): FailureCode {
  if (error instanceof StatusError) {
    if (error.code === 401 || error.code === 403) return "Forbidden";
    return error.code === 409 ? "Conflict" : error.code < 429 ? "Invalid" : "Unreachable";
  }
  if (!(error instanceof Error)) return otherwise;
  return error instanceof DeployError
    ? error.code
    : (codesByError[error.name] ?? failureCodeOf(error.cause, otherwise));
}

export function errorEventOf(error: unknown, otherwise?: FailureCode): ErrorEvent {
  const consoleText = consoleTextOf(error);
  return {
    type: "error",
    code: failureCodeOf(error, otherwise),
    text: describeRbacDenial(error) ?? describeError(error),
    ...(consoleText !== undefined && { consoleText }),
  };
}

import { stringifyJson } from "../../lib/json/text.ts";
import type { Status } from "./meta.ts";

/**
 * Why a field is rejected. The wording and format match Kubernetes (apimachinery field.Error), because clients show
 * them verbatim.
 */
export interface FieldError {
  readonly reason:
    | "FieldValueRequired"
    | "FieldValueInvalid"
    | "FieldValueDuplicate"
    | "FieldValueNotSupported"
    | "FieldValueForbidden"
    | "FieldValueTooLong"
    | "FieldValueTooMany"
    | "FieldValueNotFound"
    | "FieldValueTypeInvalid";
  /** The field path, such as "spec.template.spec.containers[0].name". */
  readonly field: string;
  /** The message without the field path, such as "Required value: ...". */
  readonly message: string;
}

/**
 * The maximum length of a value quoted in a message. Without a limit, every error could repeat a large request body.
 */
const maxShownLength = 4096;

/** Formats a value as JSON, truncated to the limit. */
function formatValue(value: unknown): string {
  return formatWithinBudget(value, { remainingChars: maxShownLength });
}

function formatWithinBudget(value: unknown, budget: { remainingChars: number }): string {
  if (typeof value === "string") {
    const text =
      value.length > budget.remainingChars ? `${value.slice(0, Math.max(budget.remainingChars, 0))}...` : value;
    budget.remainingChars -= text.length;
    return JSON.stringify(text);
  }
  if (typeof value !== "object" || value === null) return stringifyJson(value) ?? "null";
  const isList = Array.isArray(value);
  const parts: string[] = [];
  for (const [key, member] of isList ? value.entries() : Object.entries(value)) {
    if (!isList && member === undefined) continue;
    budget.remainingChars -= isList ? 1 : String(key).length;
    if (budget.remainingChars <= 0) {
      parts.push("...");
      break;
    }
    parts.push(`${isList ? "" : `${JSON.stringify(key)}:`}${formatWithinBudget(member, budget)}`);
  }
  return isList ? `[${parts.join(",")}]` : `{${parts.join(",")}}`;
}

/**
 * The maximum number of errors per validation. A body of a few megabytes could produce a million errors, whose messages
 * would not fit in memory.
 */
const maxErrors = 1000;
/** The errors created so far in the current `validateWithErrorLimit` call, or undefined if no limit applies. */
let currentErrors: FieldError[] | undefined;

class ErrorLimitReached extends Error {}

function recordError(error: FieldError): FieldError {
  if (currentErrors === undefined) return error;
  currentErrors.push(error);
  if (currentErrors.length >= maxErrors) throw new ErrorLimitReached();
  return error;
}

/** Runs `validate`, which must be synchronous, and returns its errors. Validation is aborted after 1000 errors. */
export function validateWithErrorLimit(validate: () => readonly FieldError[]): readonly FieldError[] {
  const outerErrors = currentErrors;
  const collected: FieldError[] = [];
  currentErrors = collected;
  try {
    return validate();
  } catch (error) {
    if (error instanceof ErrorLimitReached) return collected;
    throw error;
  } finally {
    currentErrors = outerErrors;
  }
}

/**
 * Runs `attempt` without counting the field errors that it creates towards `maxErrors`. Use this if the errors may be
 * discarded, for example while trying anyOf alternatives. `attempt` itself must limit how many errors it creates.
 */
export function withoutErrorLimit<T>(attempt: () => T): T {
  const outerErrors = currentErrors;
  currentErrors = undefined;
  try {
    return attempt();
  } finally {
    currentErrors = outerErrors;
  }
}

/** `detail` is appended after a colon when it is not empty. */
function withDetail(head: string, detail: string): string {
  return detail === "" ? head : `${head}: ${detail}`;
}

export function requiredValue(field: string, detail = ""): FieldError {
  return recordError({ reason: "FieldValueRequired", field, message: withDetail("Required value", detail) });
}
export function invalidValue(field: string, value: unknown, detail: string): FieldError {
  return recordError({
    reason: "FieldValueInvalid",
    field,
    message: withDetail(`Invalid value: ${formatValue(value)}`, detail),
  });
}
/** Like `invalidValue`, but omits the value from the message. Use it if `detail` already explains the problem. */
export function invalidField(field: string, detail: string): FieldError {
  return recordError({ reason: "FieldValueInvalid", field, message: `Invalid value: ${detail}` });
}
export function duplicateValue(field: string, value: unknown): FieldError {
  return recordError({ reason: "FieldValueDuplicate", field, message: `Duplicate value: ${formatValue(value)}` });
}
export function forbiddenValue(field: string, detail: string): FieldError {
  return recordError({ reason: "FieldValueForbidden", field, message: withDetail("Forbidden", detail) });
}
/**
 * Creates an "Unsupported value" error. The supported values are sorted by default. Set `keepOrder` to keep the given
 * order, as a few of Kubernetes' messages do.
 */
export function notSupportedValue(
  field: string,
  value: unknown,
  supported: readonly string[],
  keepOrder = false,
): FieldError {
  const list = (keepOrder ? supported : [...supported].sort()).map(formatValue).join(", ");
  return recordError({
    reason: "FieldValueNotSupported",
    field,
    message: `Unsupported value: ${formatValue(value)}: supported values: ${list}`,
  });
}
export function tooLongValue(field: string, maxLength: number): FieldError {
  return recordError({
    reason: "FieldValueTooLong",
    field,
    message: `Too long: may not be more than ${maxLength} bytes`,
  });
}
export function notFoundValue(field: string, value: unknown): FieldError {
  return recordError({ reason: "FieldValueNotFound", field, message: `Not found: ${formatValue(value)}` });
}

/** The object that an error is about. As in Kubernetes, `kind` is the plural resource name in most errors. */
export interface StatusDetails {
  readonly name?: string;
  readonly group?: string;
  readonly kind?: string;
  readonly uid?: string;
  readonly causes?: readonly { readonly reason?: string; readonly message?: string; readonly field?: string }[];
  readonly retryAfterSeconds?: number;
}

/**
 * Omits fields that are empty strings, such as `group` for a core resource. Kubernetes omits them too, and some clients
 * compare the serialized Status.
 */
function withoutEmpty<T extends object>(fields: T): Partial<T> {
  const result: Partial<T> = { ...fields };
  for (const key in result) if (result[key] === "") delete result[key];
  return result;
}

/**
 * Kubernetes' metav1.Status as an exception. It is the only exception that the HTTP layer translates to a response.
 * In-process clients get the same error as remote clients.
 */
export class StatusError extends Error {
  override readonly name = "StatusError";
  readonly code: number;
  readonly reason: string;
  readonly details: StatusDetails | undefined;
  /** `continue` is a token with which a list can be resumed despite the error. */
  readonly metadata: { readonly continue?: string };

  constructor(
    code: number,
    reason: string,
    message: string,
    details?: StatusDetails,
    cause?: unknown,
    metadata: StatusError["metadata"] = {},
  ) {
    super(message, { cause });
    this.code = code;
    this.reason = reason;
    this.details = details;
    this.metadata = metadata;
  }

  toStatus(): Status {
    const { metadata, message } = this;
    const status: Status = { kind: "Status", apiVersion: "v1", metadata: { ...metadata }, status: "Failure", message };
    if (this.reason !== "") status.reason = this.reason;
    if (this.details) {
      const { causes = [], ...rest } = this.details;
      status.details = withoutEmpty(rest);
      if (causes.length > 0) status.details.causes = causes.map(withoutEmpty);
    }
    status.code = this.code;
    return status;
  }
}

export interface ResourceName {
  readonly group: string;
  readonly plural: string;
  /**
   * Set only if the resource is served in several API versions. It holds the one group and plural that errors report
   * for all of those versions, in place of `group` and `plural` above.
   */
  readonly versions?: ResourceName;
}

/** Formats a resource name with its group, such as "pods" or "deployments.apps". */
export function qualifiedResource({ group, plural, versions }: ResourceName): string {
  if (versions !== undefined) return qualifiedResource(versions);
  return group === "" ? plural : `${plural}.${group}`;
}

function detailsOf({ group, plural, versions }: ResourceName, name: string): StatusDetails {
  return { name, group: versions?.group ?? group, kind: versions?.plural ?? plural };
}

export function notFound(resource: ResourceName, name: string): StatusError {
  return new StatusError(
    404,
    "NotFound",
    `${qualifiedResource(resource)} ${formatValue(name)} not found`,
    detailsOf(resource, name),
  );
}
export function alreadyExists(resource: ResourceName, name: string): StatusError {
  return new StatusError(
    409,
    "AlreadyExists",
    `${qualifiedResource(resource)} ${formatValue(name)} already exists`,
    detailsOf(resource, name),
  );
}
export function conflict(resource: ResourceName, name: string, detail: string): StatusError {
  return new StatusError(
    409,
    "Conflict",
    `Operation cannot be fulfilled on ${qualifiedResource(resource)} ${formatValue(name)}: ${detail}`,
    detailsOf(resource, name),
  );
}
export function badRequest(message: string, cause?: unknown): StatusError {
  return new StatusError(400, "BadRequest", message, undefined, cause);
}
export function invalid(
  kind: { readonly group: string; readonly kind: string },
  name: string,
  errors: readonly FieldError[],
): StatusError {
  const texts = errors.map((error) => `${error.field}: ${error.message}`);
  const qualified = kind.group === "" ? kind.kind : `${kind.kind}.${kind.group}`;
  const message = `${qualified} ${formatValue(name)} is invalid: ${texts.length === 1 ? texts[0] : `[${texts.join(", ")}]`}`;
  return new StatusError(422, "Invalid", message, { name, group: kind.group, kind: kind.kind, causes: errors });
}
export function isNotFound(error: unknown): boolean {
  return error instanceof StatusError && error.code === 404;
}
export function isForbidden(error: unknown): boolean {
  return error instanceof StatusError && error.code === 403;
}
export function isConflict(error: unknown): boolean {
  return error instanceof StatusError && error.reason === "Conflict";
}
/** Whether a create failed because its namespace is being deleted. */
export function isNamespaceTerminating(error: unknown): boolean {
  return (
    error instanceof StatusError &&
    error.details?.causes?.some(({ reason }) => reason === "NamespaceTerminating") === true
  );
}
export function isAlreadyExists(error: unknown): boolean {
  return error instanceof StatusError && error.reason === "AlreadyExists";
}

// Callbacks for `catch`, which throw every other error again.
export function ignoreNotFound(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
}
export function ignoreNotFoundOrConflict(error: unknown): undefined {
  if (!isNotFound(error) && !isConflict(error)) throw error;
}
export function ignoreAlreadyExists(error: unknown): undefined {
  if (!isAlreadyExists(error)) throw error;
}

import { ConnectionFailed } from "../client/rest/errors.ts";
import { describeError } from "../env/log.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import type { ErrorCode } from "./event_schema.ts";

/**
 * A usage error, which makes the CLI exit with code 2. The message should state the invalid value, the reason and the
 * next step.
 */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/**
 * Makes the CLI exit with `code` without printing anything. Used to pass on a container's exit code, or if the failure
 * was already printed.
 */
export class ExitError extends Error {
  override readonly name = "ExitError";
  readonly code: number;

  constructor(code: number) {
    super(`exit with ${code}`);
    this.code = code;
  }
}

/** What `-o json` says about a failure, where the error's class and message do not tell. */
export interface FailureFacts {
  readonly code?: ErrorCode | undefined;
  /** The message without the log lines and the flags. */
  readonly cause?: string | undefined;
  readonly logs?: readonly string[] | undefined;
  readonly flags?: readonly string[] | undefined;
}

/** Refuses what a person's command does without a flag, but a tool of `wherry mcp` must not. */
export const leftToPerson = (cause: string): Error =>
  withFailure(new Error(`nothing was changed, because ${cause}`), { code: "ConfirmationNeeded" });

export const needsYes: FailureFacts = { code: "ConfirmationNeeded", flags: ["--yes"] };

const failureFacts = new WeakMap<Error, FailureFacts>();

export const failureFactsOf = (error: unknown): FailureFacts =>
  (error instanceof Error && failureFacts.get(error)) || {};

/** Adds facts to `error`, and returns it. Its text and its exit code stay the same. */
export function withFailure<T>(error: T, facts: FailureFacts): T {
  if (error instanceof Error) failureFacts.set(error, { ...failureFactsOf(error), ...facts });
  return error;
}

/** Formats an error as kubectl does, without a trailing newline. `context` is put before the message. */
export function formatError(error: unknown, context = ""): string {
  const prefix = context === "" ? "" : `${context}: `;
  if (error instanceof StatusError) return statusText(error, prefix);
  if (error instanceof ConnectionFailed) return error.message;
  if (error instanceof TypeError || error instanceof ReferenceError)
    return `error: ${prefix}the command failed unexpectedly. This is a bug in Wherry, or the server sent something unexpected; please report it with the command and this detail: ${error.message}`;
  return `error: ${prefix}${describeError(error)}`;
}

function statusText(error: StatusError, prefix: string): string {
  if (error.reason === "Invalid" && error.details?.kind !== undefined && error.details.name !== undefined) {
    const causes = (error.details.causes ?? []).map(({ field = "", message = "" }) =>
      field === "" ? message : `${field}: ${message}`,
    );
    const head = `The ${error.details.kind} "${error.details.name}" is invalid`;
    if (causes.length === 1) return `${head}: ${causes[0]}`;
    if (causes.length > 1) return `${head}: \n${causes.map((cause) => `* ${cause}`).join("\n")}`;
  }
  if (error.reason === "Invalid" && !error.details?.kind && !error.details?.name)
    return `The request is invalid: ${error.message}`;
  if (error.reason === "AccessEnded") return `error: ${error.message}`;
  if (error.code === 401)
    return `error: You must be logged in to the server (${error.message || "Unauthorized"}): the server rejected the credentials in your kubeconfig`;
  const reason = error.reason === "" || error.reason === "Unknown" ? "" : ` (${error.reason})`;
  return `Error from server${reason}: ${prefix}${error.message}`;
}

export type LogFields = Readonly<Record<string, unknown>>;
export type LogLevel = "debug" | "info" | "warn" | "error";

/**
 * A structured logger. Each record has a fixed message and fields. Never put secrets, tokens or object bodies in a
 * field.
 */
export interface Log {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** Returns a log that adds `fields` to every record, by convention `{ area: "store" }`. */
  with(fields: LogFields): Log;
}

/** An error's message followed by its causes, for a log field or for display. */
export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.cause === undefined) return error.message;
  const cause = describeError(error.cause);
  // Many messages already end with their cause's message.
  return error.message.endsWith(cause) ? error.message : `${error.message}: ${cause}`;
}

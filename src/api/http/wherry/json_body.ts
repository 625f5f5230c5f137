/** Reads the JSON bodies of Wherry's own routes. */
import type { z } from "zod";
import { type StatusDetails, StatusError } from "../../../kinds/meta/status_error.ts";
import { readBody } from "../codec/body.ts";

type Issues = readonly z.core.$ZodIssue[];

/** A schema of zod or of zod/mini. */
interface Schema<T> {
  safeParse(value: unknown): { success: true; data: T } | { success: false; error: { readonly issues: Issues } };
}

/** A route's body size limit, and how it reports an invalid body. */
export interface JsonBodyOptions {
  readonly maxBytes: number;
  /** The `details` field of the Status that is returned if the body is not JSON. */
  readonly details?: StatusDetails;
  /** Creates the error for a body that does not match the schema. */
  createError(issues: Issues): Error;
}

/** Formats validation errors as "path: message". `rootName` is used as the path for errors about the whole body. */
export const describeIssues = (issues: Issues, rootName = "body"): string =>
  issues.map(({ path, message }) => `${path.join(".") || rootName}: ${message}`).join("; ");

const defaults: JsonBodyOptions = {
  maxBytes: 64 * 1024,
  details: {},
  createError: (issues) =>
    new StatusError(400, "BadRequest", `The request body is invalid: ${describeIssues(issues, "")}`, {}),
};

export async function readJson<T>(request: Request, schema: Schema<T>, options = defaults): Promise<T> {
  const text = new TextDecoder().decode(await readBody(request, options.maxBytes));
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // Omit the parser's message, because it would quote the body, which may contain credentials.
    throw new StatusError(400, "BadRequest", "The request body is not valid JSON", options.details);
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw options.createError(parsed.error.issues);
}

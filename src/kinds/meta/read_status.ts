import { z } from "zod";
import { tryParseJson } from "../../lib/json/try_parse.ts";
import { type StatusDetails, StatusError } from "./status_error.ts";

const lenientString = z.string().optional().catch(undefined);
const lenientNumber = z.number().optional().catch(undefined);

/** A Status response from any server. A field of an unexpected type is treated as absent. */
const StatusBody = z.object({
  kind: lenientString,
  status: lenientString,
  message: lenientString,
  reason: lenientString,
  code: lenientNumber,
  details: z.record(z.string(), z.unknown()).optional().catch(undefined),
});

/**
 * Parses the Status in a response body. If the body is not a Status, such as a proxy's error page, builds a Status from
 * the HTTP code and the body text.
 */
export function parseStatusError(code: number, body: string): StatusError {
  const status = StatusBody.safeParse(tryParseJson(body)).data;
  // The Status at the end of an exec stream has no `kind`.
  if (status !== undefined && (status.kind === "Status" || status.status === "Failure"))
    return new StatusError(status.code ?? code, status.reason ?? "", status.message ?? "", detailsOf(status.details));
  const detail = body.trim() === "" ? "the server gave no reason" : body.trim().slice(0, 1024);
  return new StatusError(code, "", `the server responded with HTTP status ${code}: ${detail}`);
}

function detailsOf(details: Readonly<Record<string, unknown>> | undefined): StatusDetails | undefined {
  if (details === undefined) return undefined;
  const { retryAfterSeconds, causes } = details;
  return {
    ...pickStrings(details, "name", "group", "kind", "uid"),
    ...(typeof retryAfterSeconds === "number" ? { retryAfterSeconds } : {}),
    ...(Array.isArray(causes)
      ? { causes: causes.map((cause: unknown) => pickStrings(cause, "reason", "message", "field")) }
      : {}),
  };
}

/** Picks the given fields whose values are strings. */
function pickStrings<K extends string>(value: unknown, ...keys: readonly K[]): { readonly [key in K]?: string } {
  const found: { [key in K]?: string } = {};
  if (typeof value !== "object" || value === null) return found;
  for (const key of keys) {
    const text: unknown = Reflect.get(value, key);
    if (typeof text === "string") found[key] = text;
  }
  return found;
}

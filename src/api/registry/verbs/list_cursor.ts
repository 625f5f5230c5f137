import {
  badRequest,
  type FieldError,
  forbiddenValue,
  invalid,
  notSupportedValue,
  StatusError,
} from "../../../kinds/meta/status_error.ts";
import { isRecord } from "../../../lib/record.ts";
import type { Query } from "./query.ts";
import { parseIntegerParameter, parseRevision } from "./query.ts";

/** The start key and revision of a list. */
export interface ListCursor {
  /** The exact revision to list at. 0 means the newest revision. */
  readonly revision: number;
  /** The first key, without the collection's prefix. */
  readonly start: string;
  /** The list must be served at this revision or a newer revision (resourceVersionMatch=NotOlderThan). */
  readonly minRevision: number;
  /** True if a stale read is acceptable (resourceVersion=0). */
  readonly allowsStale: boolean;
  /**
   * When the first page was served, in seconds since the epoch. Set only for a continue token that refers to a fixed
   * revision.
   */
  readonly issuedAt?: number;
}

/** How long a continue token is valid. In Kubernetes, tokens expire when etcd compacts, after five to ten minutes. */
const tokenLifetimeSeconds = 300;

/**
 * Whether the continue token has reached its maximum age. Kubernetes relies on compaction to expire tokens. That is not
 * enough here, because an idle store skips compaction to avoid disk writes.
 */
export function isTokenExpired({ issuedAt }: ListCursor, nowMs: number): boolean {
  return issuedAt !== undefined && Math.floor(nowMs / 1000) - issuedAt > tokenLifetimeSeconds;
}

function throwIfInvalid(errors: readonly FieldError[]): void {
  if (errors.length > 0) throw invalid({ group: "meta.k8s.io", kind: "ListOptions" }, "", errors);
}

/** Reads resourceVersion, resourceVersionMatch, limit and continue of a list; throws StatusError 400 or 422. */
export function parseListCursor(query: Query): ListCursor {
  const match = query.resourceVersionMatch ?? "";
  const token = query.continue ?? "";
  const errors: FieldError[] = [];
  const forbid = (detail: string) => errors.push(forbiddenValue("resourceVersionMatch", detail));
  if (match !== "") {
    if ((query.resourceVersion ?? "") === "")
      forbid("resourceVersionMatch is forbidden unless resourceVersion is provided");
    if (token !== "") forbid("resourceVersionMatch is forbidden when continue is provided");
    if (match !== "Exact" && match !== "NotOlderThan")
      errors.push(notSupportedValue("resourceVersionMatch", match, ["Exact", "NotOlderThan", ""]));
    if (match === "Exact" && query.resourceVersion === "0")
      forbid('resourceVersionMatch "exact" is forbidden for resourceVersion "0"');
  }
  if (query.sendInitialEvents !== undefined)
    errors.push(forbiddenValue("sendInitialEvents", "sendInitialEvents is forbidden for list"));
  throwIfInvalid(errors);

  const resourceVersion = parseRevision(query.resourceVersion) ?? 0;
  if (token !== "") {
    if (resourceVersion !== 0) throw badRequest("specifying resource version is not allowed when using continue");
    return { ...readToken(token), minRevision: 0, allowsStale: false };
  }
  // As in Kubernetes, a limit with a resourceVersion implies an exact match, so that the pages are consistent.
  const exact =
    match === "Exact" || (match === "" && resourceVersion > 0 && (parseIntegerParameter(query, "limit") ?? 0) > 0);
  if (exact) return { revision: resourceVersion, start: "", minRevision: 0, allowsStale: false };
  return { revision: 0, start: "", minRevision: resourceVersion, allowsStale: query.resourceVersion === "0" };
}

/** Checks resourceVersionMatch and sendInitialEvents of a watch; throws StatusError 422. */
export function checkWatchOptions({ resourceVersionMatch: match = "", sendInitialEvents, ...query }: Query): void {
  const errors: FieldError[] = [];
  const forbid = (detail: string) => errors.push(forbiddenValue("resourceVersionMatch", detail));
  if (sendInitialEvents !== undefined && match !== "NotOlderThan")
    forbid("sendInitialEvents requires setting resourceVersionMatch to NotOlderThan");
  if (match !== "") {
    if (sendInitialEvents === undefined)
      forbid("resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided");
    if (match !== "NotOlderThan") errors.push(notSupportedValue("resourceVersionMatch", match, ["NotOlderThan"]));
    if ((query.continue ?? "") !== "") forbid("resourceVersionMatch is forbidden when continue is provided");
  }
  throwIfInvalid(errors);
}

/** The placeholder revision in a token that continues an expired list. It means "use the newest revision". */
const newestRevision = -1;

export function continueToken(revision: number, start: string, issuedAt?: number): string {
  const json = JSON.stringify({ v: "meta.k8s.io/v1", rv: revision, start, issuedAt });
  return new TextEncoder().encode(json).toBase64({ alphabet: "base64url", omitPadding: true });
}

function readToken(token: string): Pick<ListCursor, "revision" | "start" | "issuedAt"> {
  let parsed: unknown;
  try {
    parsed = JSON.parse(new TextDecoder().decode(Uint8Array.fromBase64(token, { alphabet: "base64url" })));
  } catch (error) {
    throw badRequest(`continue key is not valid: ${String(error)}`, error);
  }
  const { v, rv, start, issuedAt } = isRecord(parsed) ? parsed : {};
  if (v !== "meta.k8s.io/v1")
    throw badRequest(`continue key is not valid: server does not recognize this encoded version ${JSON.stringify(v)}`);
  if (
    typeof rv !== "number" ||
    !Number.isSafeInteger(rv) ||
    rv === 0 ||
    rv < newestRevision ||
    typeof start !== "string"
  )
    throw badRequest("continue key is not valid: incorrect encoded start resourceVersion (version meta.k8s.io/v1)");
  if (rv === newestRevision) return { revision: 0, start };
  return { revision: rv, start, ...(typeof issuedAt === "number" ? { issuedAt } : {}) };
}

/**
 * Builds the 410 for a compacted revision or an expired continue token. For a paginated list, it includes a new token
 * that fetches the remaining items at the newest revision.
 */
export function resourceVersionTooOld(cursor: ListCursor, cause?: unknown): StatusError {
  if (cursor.start === "")
    return new StatusError(410, "Expired", "The resourceVersion for the provided list is too old.", undefined, cause);
  const text =
    "The provided continue parameter is too old to display a consistent list result. You can start a new list without the " +
    "continue parameter, or use the continue token in this response to retrieve the remainder of the results. Continuing with " +
    "the provided token results in an inconsistent list - objects that were created, modified, or deleted between the time the " +
    "first chunk was returned and now may show up in the list.";
  return new StatusError(410, "Expired", text, undefined, cause, {
    continue: continueToken(newestRevision, cursor.start),
  });
}

/**
 * Builds the error for a resourceVersion that the server has not reached yet. Clients conclude that the server is
 * lagging, and retry.
 */
export function resourceVersionTooLarge(requested: number, current: number): StatusError {
  return new StatusError(504, "Timeout", `Too large resource version: ${requested}, current: ${current}`, {
    causes: [{ reason: "ResourceVersionTooLarge", message: "Too large resource version" }],
    retryAfterSeconds: 1,
  });
}

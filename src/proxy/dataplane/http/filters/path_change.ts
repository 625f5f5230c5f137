import type { HttpPathChange } from "../../../../ingress/http_state.ts";
import {
  encodePath,
  encodeUnprintable,
  normalisePath,
  pathOf,
  queryOf,
  utf8ByteString,
} from "../routing/request_path.ts";
import type { Match } from "../routing/route_table.ts";

/** Applies a Gateway API path modifier to a request target. The client's query and percent-encoding are preserved. */
export function rewriteTarget(change: HttpPathChange, target: string, match: Match<unknown>): string {
  const value = encodeUnprintable(utf8ByteString(change.value)).replace(/#|%(?![0-9a-f]{2})/gi, encodePath);
  const changed = rewritePath(change.type, pathOf(value), pathOf(target), match);
  const path = changed.startsWith("/") ? changed : `/${changed}`;
  if (!value.includes("?")) return path + target.slice(pathOf(target).length);
  const modifierQuery = change.type === "regex" ? substituteCaptures(queryOf(value), match) : queryOf(value);
  return `${path}?${[modifierQuery, queryOf(target)].filter((query) => query !== "").join("&")}`;
}

function rewritePath(type: HttpPathChange["type"], value: string, rawPath: string, match: Match<unknown>): string {
  if (type === "full") return value;
  if (type === "regex") return substituteCaptures(value, match);
  const suffix = pathAfterPrefix(rawPath, match);
  return suffix === "" ? value : value.replace(/\/+$/, "") + suffix;
}

function substituteCaptures(value: string, { captures }: Match<unknown>): string {
  return value.replace(/\$(\d)/g, (_, digit: string) => encodePath(captures[Number(digit)] ?? ""));
}

/**
 * Returns the part of the path after the route's prefix. This suffix is normally cut from the raw path, to preserve the
 * client's percent-encoding. In two cases, it is cut from the normalized path and re-encoded instead:
 * - The prefix matches only after the whole path is normalized, as with the path "/v1%2Fa" and the prefix "/v1".
 * - The raw suffix has a "." or ".." segment.
 */
function pathAfterPrefix(rawPath: string, { route, path }: Match<unknown>): string {
  const prefix =
    route.path.type === "prefix" ? (normalisePath(utf8ByteString(route.path.value)) ?? "").replace(/\/$/, "") : "";
  let end = 0;
  for (let segments = prefix.split("/").length - 1; segments > 0; segments--)
    end += /^\/*[^/]*/.exec(rawPath.slice(end))?.[0].length ?? 0;
  const suffix = rawPath.slice(end);
  const canUseRawSuffix =
    (end === 0 || normalisePath(rawPath.slice(0, end)) === prefix) && !dotSegmentPattern.test(suffix);
  return canUseRawSuffix ? suffix : encodePath(path.slice(prefix.length));
}

const dotSegmentPattern = /(?:\/|%2f)(?:\.|%2e){1,2}(?:\/|%2f|$)/i;

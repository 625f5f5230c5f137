import { percentDecoded } from "./request_path.ts";

const ambiguousSyntax = /[%\\;]|\/\/|\/\./;
/**
 * Limits on the number and total length of a path's interpretations, to bound the work per request. Ordinary URLs have
 * only a few interpretations.
 */
const maxInterpretations = 64;
const maxTotalLength = 32_768;

const withoutParameters = (path: string) => path.replace(/;[^/]*/g, "");
const withSingleSlashes = (path: string) => path.replace(/\/{2,}/g, "/");
/**
 * Decodes the percent escapes that cannot change the structure of a path. The characters `. / \ ; ? # %` stay escaped.
 */
const decodeNonStructuralEscapes = (path: string) => path.replace(/%(?!2[35ef]|3[bf]|5c)[0-9a-f]{2}/gi, percentDecoded);

/**
 * The stages in which a backend server may process a path, in order. Each stage lists alternative transformations. A
 * server applies at most one transformation per stage.
 */
const stages: readonly (readonly ((path: string) => string)[])[] = [
  // Servlet containers remove ";name=value" before they decode.
  [withoutParameters],
  // A WHATWG URL parser decodes only dots. Other servers decode every escape. If the backend runs its own reverse
  // proxy, the path may be decoded twice.
  [(path) => path.replace(/%2e/gi, "."), percentDecoded, (path) => percentDecoded(percentDecoded(path))],
  [(path) => path.replace(/[?#].*/s, "")],
  [(path) => path.replaceAll("\\", "/")],
  [withoutParameters],
  // A server that parses the target as a URL reference reads "//name" as a host.
  [(path) => path.replace(/^\/{2,}[^/]*\/?/, "/")],
  [withSingleSlashes],
  [withoutDotSegments],
  // An application decodes the path that its URL parser returns, and may then resolve it like a file name.
  [percentDecoded, (path) => withoutDotSegments(withSingleSlashes(percentDecoded(path)))],
];

/**
 * Returns the ways in which a backend may interpret a request path. Returns an empty list if the path is unambiguous,
 * and undefined if there are too many interpretations to check.
 */
export function pathInterpretations(rawPath: string): Iterable<string> | undefined {
  if (!ambiguousSyntax.test(rawPath)) return [];
  const path = decodeNonStructuralEscapes(rawPath);
  if (!ambiguousSyntax.test(path)) return [];
  const interpretations = new Set([path]);
  for (const transforms of stages) {
    for (const interpretation of [...interpretations])
      for (const transform of transforms) interpretations.add(transform(interpretation));
    if (interpretations.size > maxInterpretations || interpretations.size * path.length > maxTotalLength)
      return undefined;
  }
  return interpretations;
}

/** Removes dot segments as in RFC 3986, 5.2.4. Empty segments are preserved, and ".." stops at the root. */
function withoutDotSegments(path: string): string {
  if (!path.includes("/.")) return path;
  const segments = path.split("/").slice(1);
  const keptSegments: string[] = [];
  for (const segment of segments) {
    if (segment === "..") keptSegments.pop();
    else if (segment !== ".") keptSegments.push(segment);
  }
  if (segments.at(-1) === "." || segments.at(-1) === "..") keptSegments.push("");
  return `/${keptSegments.join("/")}`;
}

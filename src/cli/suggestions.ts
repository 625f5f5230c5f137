import { suggestionsFor } from "../lib/suggestions.ts";

export { suggestionsFor };

/** Returns a suffix for an error message, such as `; did you mean "pods"?`, or "" if no candidate is close. */
export function didYouMean(input: string, candidates: Iterable<string>): string {
  const suggestions = suggestionsFor(input, candidates);
  return suggestions.length === 0
    ? ""
    : `; did you mean ${suggestions.map((candidate) => `"${candidate}"`).join(" or ")}?`;
}

/** Picks the lines of a log that a diagnosis shows. */

import { checkUserAgent } from "../../wherry_api/networking/checks.ts";
import { withShortStacks } from "./stack_frames.ts";

/** How many lines to read. Most of a failing app's log can be repeats and stack frames. */
export const linesToRead = 500;
const maxLines = 10;
const timesAndIds = /\d+(?:[:./-]\d+)+|[\da-f-]{8,}|\d{4,}|\d+ ?[mµn]?s\b/gi;

/** The last lines, without Wherry's own checks. Of lines that differ only in times and IDs, the last one stays. */
export function logExcerpt(lines: readonly string[]): string[] {
  const own = withShortStacks(lines.filter((line) => !line.includes(checkUserAgent)));
  const patterns = own.map((line) => line.replace(timesAndIds, "#"));
  return own.filter((_, at) => !patterns.includes(patterns[at] ?? "", at + 1)).slice(-maxLines);
}

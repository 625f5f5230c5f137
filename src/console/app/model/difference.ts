/** A line-based diff of two values as YAML. The functions here are pure. */
import { type DiffLine, lineDiff } from "../../../lib/line_diff.ts";
import { yamlOf } from "./manifest.ts";

/** The diff, with `contextLines` unchanged lines before and after each change. */
export const yamlDiff = (from: unknown, to: unknown, contextLines = 2): DiffLine[] =>
  lineDiff(yamlLines(from), yamlLines(to), contextLines);

const yamlLines = (value: unknown) =>
  yamlOf(value ?? null)
    .trimEnd()
    .split("\n");

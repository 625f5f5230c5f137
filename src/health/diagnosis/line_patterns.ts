/** Counts log lines by their pattern, which is the line without what varies. The functions here are pure. */
import { checkUserAgent } from "../../wherry_api/networking/checks.ts";
import { isStackFrame } from "./stack_frames.ts";

/** A longer line is compared and shown only up to here. */
export const maxLineLength = 500;

/** Words with a digit cover numbers, IDs, times and IP addresses. The others are dates, paths and email addresses. */
const variable =
  /\b(?:[a-z_]*\d\w*|[a-f]{8,}|mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec|[ap]m)\b|(?<![\w/])\/[^\s"',)]+|[\w.+-]{1,64}@[\w.-]+/gi;

const patternOf = (line: string) =>
  line
    .slice(0, maxLineLength)
    .replace(variable, "#")
    .replace(/#[\s#.,:+/-]*(?:[a-f]{1,4}[:-][#:-]+)*/g, "# ");

/** They rank lines, and never select one alone. A field such as `"error": null` or `failed=0` does not count. */
export const errorWords =
  /(?:error|fatal|exception|panic|critical|\bfail|timeout|timed out|denied|refused|killed|deadlock|too many|out of memory|no space|cannot|could not|unable)(?!\w*["']?\s?[:=]\s?(?:null|nil|<nil>|none|false|0\b|""|\[]))/i;

/** Access logs, the lines of Python that only frame the one with the exception, and gunicorn's ordinary shutdown. */
const neverExplains =
  /\b(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) \S+ HTTP\/[\d.]+\\?" \d{3}|^\W*$|^(?:Traceback \(most|During handling of|The above exception)|\] (?:Handling signal: term|Worker exiting \(|Shutting down: Master|Worker \(pid:\d+\) was sent SIGTERM)/;

export interface CountedLine {
  /** The first of the lines, and its time. */
  readonly text: string;
  readonly firstMs: number;
  readonly lastMs: number;
  readonly count: number;
}

/** Beyond this many patterns, only lines with error words add one, up to twice as many. */
const maxPatterns = 400;

/** The patterns of one service's lines. Those that never explain anything share the pattern "". */
export class LinePatterns<Line extends CountedLine> {
  readonly #lines = new Map<string, Line>();

  /** `log[at]` is the line among its neighbours, which tell whether it is a part of a stack trace. */
  add(line: Line, log: readonly string[] = [line.text], at = 0): void {
    const pattern = neverExplains.test(line.text) || line.text.includes(checkUserAgent) ? "" : patternOf(line.text);
    const known = this.#lines.get(pattern);
    if (known !== undefined) {
      const count = known.count + line.count;
      const lastMs = Math.max(known.lastMs, line.lastMs);
      this.#lines.set(pattern, { ...(known.firstMs <= line.firstMs ? known : line), count, lastMs });
    } else if (this.#lines.size < maxPatterns * (errorWords.test(line.text) ? 2 : 1) && !isStackFrame(log, at))
      this.#lines.set(pattern, line);
  }

  get byPattern(): ReadonlyMap<string, Line> {
    return this.#lines;
  }
}

/** Merges the lines of several logs by time, up to a maximum number of lines. */
export interface LogLine {
  /** A unique sequence number. */
  readonly number: number;
  readonly pod: string;
  readonly text: string;
  readonly atMs: number;
}

/**
 * The maximum length of a line, in characters. Longer lines are truncated, so that output without newlines cannot
 * exhaust memory.
 */
const maxLineLength = 4000;

export class LogLines {
  readonly #maxLines: number;
  #lines: LogLine[] = [];
  #nextLineNumber = 0;
  #dropped = 0;

  constructor(maxLines: number) {
    this.#maxLines = maxLines;
  }

  /** The number of old lines that were dropped to stay within the limit. */
  get dropped(): number {
    return this.#dropped;
  }

  add(pod: string, text: string, atMs = 0): void {
    const line = {
      number: this.#nextLineNumber++,
      pod,
      text: text.length > maxLineLength ? `${text.slice(0, maxLineLength)}...` : text,
      atMs,
    };
    this.#lines.splice(this.#lines.findLastIndex((other) => other.atMs <= atMs) + 1, 0, line);
    // Drop old lines in batches, because each removal copies the array.
    if (this.#lines.length < this.#maxLines * 1.1) return;
    this.#dropped += this.#lines.length - this.#maxLines;
    this.#lines = this.#lines.slice(-this.#maxLines);
  }

  /** The newest `limit` lines that contain `search`, ignoring case. */
  newest(limit: number, search: string): readonly LogLine[] {
    const lowerCaseSearch = search.toLowerCase();
    if (lowerCaseSearch === "") return this.#lines.slice(-limit);
    const matches: LogLine[] = [];
    for (let index = this.#lines.length - 1; index >= 0 && matches.length < limit; index--) {
      const line = this.#lines[index];
      if (line?.text.toLowerCase().includes(lowerCaseSearch)) matches.push(line);
    }
    return matches.reverse();
  }
}

/**
 * Splits a log line (requested with `timestamps=true`) into its time and text. `time` can be sorted as a string.
 * Returns undefined if the line has no timestamp. Such lines come from the server, not from the container.
 */
export function parseTimestampedLine(line: string): { readonly time: string; readonly text: string } | undefined {
  const [timestampPrefix, seconds, fraction = ""] = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?Z ?/.exec(line) ?? [];
  return timestampPrefix === undefined
    ? undefined
    : { time: `${seconds}.${fraction.padEnd(9, "0")}Z`, text: line.slice(timestampPrefix.length) };
}

/** The page shows this many characters from the end of a build log. */
export const maxShownLogLength = 200_000;

/** Removes terminal escape sequences, such as colours, and the other control characters except tabs and newlines. */
export const withoutEscapes = (text: string): string =>
  // biome-ignore lint/suspicious/noControlCharactersInRegex: an escape sequence starts with ESC
  text.replace(/\r\n?/g, "\n").replace(/\x1b\[[0-?]*[ -/]*[@-~]|[^\P{Cc}\t\n]/gu, "");

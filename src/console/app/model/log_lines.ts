/** Merges the lines of several logs by time, up to a maximum number of lines. */
export interface LogLine {
  /** No two are the same. */
  readonly number: number;
  readonly pod: string;
  readonly text: string;
  readonly atMs: number;
}

/** Characters: a program that writes megabytes without a line's end does not fill the page's memory. */
const longest = 4000;

export class LogLines {
  readonly #most: number;
  #lines: LogLine[] = [];
  #count = 0;
  #dropped = 0;

  constructor(most: number) {
    this.#most = most;
  }

  get dropped(): number {
    return this.#dropped;
  }

  add(pod: string, text: string, atMs = 0): void {
    const line = {
      number: this.#count++,
      pod,
      text: text.length > longest ? `${text.slice(0, longest)}...` : text,
      atMs,
    };
    this.#lines.splice(this.#lines.findLastIndex((other) => other.atMs <= atMs) + 1, 0, line);
    // Not one by one: that would move all others each time.
    if (this.#lines.length < this.#most * 1.1) return;
    this.#dropped += this.#lines.length - this.#most;
    this.#lines = this.#lines.slice(-this.#most);
  }

  /** The newest `most` that hold `search`, in any case. */
  newest(most: number, search: string): readonly LogLine[] {
    const wanted = search.toLowerCase();
    if (wanted === "") return this.#lines.slice(-most);
    const found: LogLine[] = [];
    for (let at = this.#lines.length - 1; at >= 0 && found.length < most; at--) {
      const line = this.#lines[at];
      if (line?.text.toLowerCase().includes(wanted)) found.push(line);
    }
    return found.reverse();
  }
}

/** Of a line as `timestamps=true` gives it; `time` sorts as text. undefined: the server's own words. */
export function stamped(line: string): { readonly time: string; readonly text: string } | undefined {
  const [all, seconds, fraction = ""] = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?Z ?/.exec(line) ?? [];
  return all === undefined
    ? undefined
    : { time: `${seconds}.${fraction.padEnd(9, "0")}Z`, text: line.slice(all.length) };
}

/** Converts the log files of Docker and the proxy to lines of plain text. */
import { parseDockerLog } from "../../protocols/docker_log.ts";
import type { LogGap } from "../../wherry_api/metrics/logs.ts";
import type { LineOrigin } from "./node_logs.ts";

export interface Lines {
  readonly origin: LineOrigin;
  readonly timesUs: number[];
  readonly texts: string[];
}

export interface Period {
  readonly fromUs: number;
  readonly toUs: number;
}

/** A period whose lines never reached the archive. */
export interface Loss extends Period, Pick<LogGap, "cause"> {}

export const maxLineLength = 65_536;

// biome-ignore lint/suspicious/noControlCharactersInRegex: it finds them
const controls = /[\x00-\x08\n-\x1f\x7f-\x9f]/g;
// biome-ignore lint/suspicious/noControlCharactersInRegex: an escape sequence starts with ESC
const escapes = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|\(B)|\r$/g;

export const plainText = (text: string): string =>
  text.search(controls) < 0 ? text : text.replace(escapes, "").replace(controls, (one) => (one === "\r" ? " " : "�"));

let lastSecond = { text: "", us: 0 };

/** Reads a time such as "2026-12-23T03:31:15.895998857Z". Docker omits a fraction's trailing zeros. */
export function dockerTimeUs(time: string): number {
  const text = time.slice(0, 19);
  if (text !== lastSecond.text) lastSecond = { text, us: Date.parse(`${text}Z`) * 1000 };
  return lastSecond.us + Number(time.slice(20, -1).padEnd(6, "0").slice(0, 6));
}

/** Joins the pieces into which Docker splits a long line, across the chunks and files of one container. */
export class DockerLines {
  /** The streams ("stdout", "stderr") that are within a line that was cut. */
  readonly cutStreams: Set<string>;
  /** The time of the last entry that was read. */
  lastUs: number;
  readonly #origin: LineOrigin;
  readonly #unfinished = new Map<string, { readonly atUs: number; readonly text: string }>();
  readonly #onLoss: (loss: Loss) => void;

  constructor(origin: LineOrigin, lastUs: number, cutStreams: readonly string[], onLoss: (loss: Loss) => void) {
    this.#origin = origin;
    this.lastUs = lastUs;
    this.cutStreams = new Set(cutStreams);
    this.#onLoss = onLoss;
  }

  /** `chunk` has whole lines of Docker's JSON. `writtenUs` is the time of its file's last change. */
  read(chunk: string, writtenUs: number): Lines {
    const lines: Lines = { origin: this.#origin, timesUs: [], texts: [] };
    let isTorn = false;
    for (const entry of parseDockerLog(chunk)) {
      if (entry === "torn") {
        isTorn = true;
        // The ends of the lines that have begun are lost, and the next entry is not theirs.
        this.cutStreams.clear();
        this.finish(lines);
        continue;
      }
      const { log, stream } = entry;
      const entryUs = dockerTimeUs(entry.time) || this.lastUs;
      if (isTorn) this.#onLoss({ fromUs: this.lastUs, toUs: entryUs, cause: "torn" });
      isTorn = false;
      this.lastUs = entryUs;
      const isEnd = log.endsWith("\n");
      if (this.cutStreams.has(stream)) {
        if (isEnd) this.cutStreams.delete(stream);
        continue;
      }
      const start = this.#unfinished.get(stream);
      if (start !== undefined) this.#unfinished.delete(stream);
      const atUs = start?.atUs ?? entryUs;
      const text = (start?.text ?? "") + (isEnd ? log.slice(0, -1) : log);
      const isTooLong = text.length > maxLineLength;
      if (isEnd || isTooLong) {
        lines.timesUs.push(atUs);
        lines.texts.push(plainText(isTooLong ? `${text.slice(0, maxLineLength)} [truncated]` : text));
        if (!isEnd) this.cutStreams.add(stream);
      } else this.#unfinished.set(stream, { atUs, text });
    }
    if (isTorn) this.#onLoss({ fromUs: this.lastUs, toUs: Math.max(this.lastUs, writtenUs), cause: "torn" });
    return lines;
  }

  /** Adds the lines that have no end so far. */
  finish(lines: Lines = { origin: this.#origin, timesUs: [], texts: [] }): Lines {
    for (const { atUs, text } of this.#unfinished.values()) {
      lines.timesUs.push(atUs);
      lines.texts.push(plainText(text));
    }
    this.#unfinished.clear();
    return lines;
  }
}

/** Reads whole lines of the proxy's files, and returns them by service. */
export function readRequestLines(app: string, chunk: string): { lines: Lines[]; dropped: Loss[] } {
  const byService = new Map<string, Lines>();
  const dropped: Loss[] = [];
  for (const line of chunk.split("\n")) {
    const timeEnd = line.indexOf(" ");
    const serviceEnd = line.indexOf(" ", timeEnd + 1);
    const atUs = Math.round(Number(line.slice(0, timeEnd)) * 1000);
    if (serviceEnd < 0 || !(atUs > 0)) continue;
    const service = line.slice(timeEnd + 1, serviceEnd);
    const text = line.slice(serviceEnd + 1);
    if (service === "!") {
      const [fromMs, cause] = text.split(" ");
      dropped.push({ fromUs: Number(fromMs) * 1000 || atUs, toUs: atUs, ...(cause === "diskFull" && { cause }) });
      continue;
    }
    const lines = byService.get(service) ?? { origin: { app, service }, timesUs: [], texts: [] };
    if (lines.texts.length === 0) byService.set(service, lines);
    lines.timesUs.push(atUs);
    lines.texts.push(plainText(text));
  }
  return { lines: [...byService.values()], dropped };
}

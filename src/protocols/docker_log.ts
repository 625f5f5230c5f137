/** Parses the files of Docker's `json-file` log driver. */
import { tryParseJson } from "../lib/json/try_parse.ts";
import { isRecord } from "../lib/record.ts";

export interface DockerEntry {
  /** A line with its newline, or a piece of a long line. */
  readonly log: string;
  readonly stream: "stdout" | "stderr";
  readonly time: string;
}

/** Docker rotates its file through these names, and then deletes it. See `LogConfig` in node/docker/requests.ts. */
export const rotationSuffixes = ["", ".1", ".2", ".3", ".4"] as const;

function parseEntry(json: string): DockerEntry | undefined {
  const entry = tryParseJson(json);
  if (!isRecord(entry) || typeof entry.time !== "string") return undefined;
  return { log: String(entry.log ?? ""), stream: entry.stream === "stderr" ? "stderr" : "stdout", time: entry.time };
}

/**
 * `chunk` has whole lines. "torn" stands for what a full disk or a power cut has left of an entry. Docker appends its
 * next entry to the same line. JSON escapes quotes, so an app's text never looks like the start of an entry.
 */
export const parseDockerLog = (chunk: string): (DockerEntry | "torn")[] =>
  chunk
    .split("\n")
    .flatMap((line) =>
      line === "" ? [] : (parseEntry(line) ?? line.split(/(?=\{"log":)/).map((part) => parseEntry(part) ?? "torn")),
    );

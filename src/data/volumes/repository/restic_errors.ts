/**
 * Turns restic's error output into an error code and a message. The text must be parsed, because restic has distinct
 * exit codes only since 0.17.
 */
import { z } from "zod";
import { ResticError, type ResticErrorCode } from "./restic.ts";

const JsonError = z.object({
  message: z.string().optional(),
  item: z.string().optional(),
  error: z.object({ message: z.string().optional() }).optional(),
});

/** Returns the message in an output line. With --json, some restic versions print errors as JSON. */
function messageOfLine(line: string): string {
  try {
    const { message, item, error } = JsonError.parse(JSON.parse(line));
    return message ?? `${item}: ${error?.message ?? "cannot be read"}`;
  } catch {
    return line;
  }
}

export function errorLines(stderr: string): string[] {
  const lines = stderr.split("\n").flatMap((line) => messageOfLine(line).split("\n"));
  return lines.map((line) => line.trim()).filter((line) => line !== "");
}

const knownErrors: readonly (readonly [ResticErrorCode, RegExp, (location: string) => string])[] = [
  [
    "Full",
    /no space left on device|disk quota exceeded|QuotaExceeded|StorageFull|cap exceeded/i,
    (location) => `there is no space left: free some in ${location}, or on this node's disk`,
  ],
  [
    "WrongPassword",
    /wrong password or no key found/,
    (location) => `the password does not open ${location}, or its keys directory is damaged: use another copy`,
  ],
  [
    "Locked",
    /repository is already locked/,
    (location) => `another process has locked ${location}: try again when it has finished, or in 30 minutes`,
  ],
  [
    "NoRepository",
    /unable to open config file.*(no such file|does not exist)|repository does not exist/,
    (location) =>
      `there is no repository at ${location}${location.startsWith("/") ? " on this node: mount the backup directory at that path on every node, or use an S3 bucket" : ""}`,
  ],
  [
    "Damaged",
    /repository contains errors|ciphertext verification failed|is damaged|invalid data returned|not found in (repository|index)|Pack ID does not match|<data\/\w+>.*(no such file|does not exist|EOF)/,
    (location) =>
      `the repository ${location} is damaged: back up to a new destination, and run restic check on this one`,
  ],
];

export function parseResticError(command: string, location: string, stderr: string): ResticError {
  const lines = errorLines(stderr);
  for (const [code, pattern, explain] of knownErrors) {
    const line = lines.find((each) => pattern.test(each));
    if (line !== undefined) return new ResticError(code, `${explain(location)} (restic: ${line.slice(0, 300)})`);
  }
  const fatal = lines.findLast((line) => line.startsWith("Fatal:"));
  const detail = [...new Set([lines[0], fatal])].filter((line) => line !== undefined).join("; ");
  return new ResticError(
    "Failed",
    `restic ${command} failed on ${location}: ${detail.slice(0, 600) || "no reason given"}`,
  );
}

/**
 * Keeps the tail of a build's log. Clients follow the log by passing the offset that they have reached. This module
 * does no I/O.
 */
import { z } from "zod";
import type { BuildLogPage } from "./source.ts";

export const BuildLog = z.object({
  // The build's ID.
  build: z.string(),
  /** The number of characters that were dropped before `text`. */
  start: z.number(),
  text: z.string(),
  isRunning: z.boolean(),
});
export type BuildLog = z.infer<typeof BuildLog>;

/** The ID of the log of a source that builds nothing, but has a release command. */
export const withoutBuild = "none";

export interface LogPosition {
  readonly build: string;
  readonly offset: number;
}

const maxRunningLength = 500_000;
/**
 * The length limit for the log of a finished build. It is small because that log is stored in the Git source's Secret,
 * and the Secret is rewritten on every status change.
 */
const maxFinishedLength = 60_000;

function lastLines(log: BuildLog, maxLength: number): BuildLog {
  const excess = log.text.length - maxLength;
  if (excess <= 0) return log;
  const dropped = log.text.indexOf("\n", excess - 1) + 1 || excess;
  return { ...log, start: log.start + dropped, text: log.text.slice(dropped) };
}

export function appendToLog(log: BuildLog, lines: string): BuildLog {
  const longer = { ...log, text: log.text + lines };
  // Cut the log to half the limit, so that it does not have to be cut again for every new line.
  return longer.text.length > maxRunningLength ? lastLines(longer, maxRunningLength / 2) : longer;
}

export const finishLog = (log: BuildLog, lines: string): BuildLog =>
  lastLines({ ...log, text: log.text + lines, isRunning: false }, maxFinishedLength);

/** Returns the text after `position`, or all text if the position is in another build's log. */
export function logPage(log: BuildLog | undefined, position?: LogPosition): BuildLogPage {
  if (log === undefined) return { build: "", text: "", offset: 0, isRunning: false };
  const { build, start, text, isRunning } = log;
  const offset = position?.build === build ? position.offset : 0;
  const rest = offset < start ? `[${start - offset} characters are omitted]\n${text}` : text.slice(offset - start);
  return { build, text: rest, offset: start + text.length, isRunning };
}

/** Parses the commands that an owner gives for a release or a schedule. The web console imports this file. */
import { z } from "zod/mini";
import { type CalendarSchedule, parseSchedule } from "../../../kinds/batch/cron_schedule.ts";

/** Returns the arguments of a shell command, or of a JSON array as in a Dockerfile. Returns a string on error. */
export function parseCommand(text: string): string[] | string {
  if (text.trim() === "") return "has no command";
  if (!/^\s*\[\s*["\]]/.test(text)) return ["/bin/sh", "-c", text];
  try {
    return z.tuple([z.string().check(z.minLength(1))], z.string()).parse(JSON.parse(text));
  } catch {
    return 'is neither a shell command nor a JSON array such as ["/app", "migrate"]';
  }
}

export interface ScheduledCommand {
  readonly schedule: string;
  readonly timeZone: string;
  readonly command: readonly string[];
}

const advice =
  'Write the minute, hour, day, month and weekday before the command, as in "30 3 * * * ./cleanup" or "@daily ./cleanup"';

/** Checks nothing. `schedule` is undefined if the line has too few fields. */
export function splitScheduleLine(line: string) {
  const [, timeZone = "UTC", rest = ""] = /^\s*(?:(?:CRON_)?TZ=(\S+)\s+)?(.*)$/s.exec(line) ?? [];
  const [, times, command = ""] = /^(@every\s+\S+|@\S+|\S+(?:\s+\S+){4})\s*(.*)$/s.exec(rest) ?? [];
  return { timeZone, schedule: times?.replaceAll(/\s+/g, " "), command };
}

/** Parses a line of a crontab, which may start with TZ=ZONE. Returns a string on error, without the command. */
export function parseScheduledCommand(name: string, line: string): ScheduledCommand | string {
  if (!/^[a-z0-9]([a-z0-9-]{0,28}[a-z0-9])?$/.test(name))
    return "needs a name of at most 30 lower-case letters, digits and hyphens";
  if (/[\r\n]/.test(line.trim())) return "must be a single line. Join commands with &&";
  const { timeZone, schedule, command: commandText } = splitScheduleLine(line);
  if (schedule === undefined) return `has fewer than five fields. ${advice}`;
  const parsed = parseSchedule(`TZ=${timeZone} ${schedule}`);
  if (typeof parsed === "string") {
    // A missing field makes the command's first word the weekday, and the parser's error for that is Go's.
    const cause = parsed.replace(
      /^failed to parse int from (\S*): .*/,
      'a schedule has five fields, and "$1" is not valid in one',
    );
    return `has an invalid schedule: ${cause}. ${advice}`;
  }
  if (/^[*?]\S*(\s|$)|^[\d,/-]+\s/.test(commandText)) return `has more than five fields. ${advice}`;
  if ("days" in parsed.times && !hasDate(parsed.times)) return `would never run, because "${schedule}" matches no date`;
  const command = parseCommand(commandText);
  return typeof command === "string" ? command : { schedule, timeZone, command };
}

const daysInMonth = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

const hasDate = ({ days, months, hasWildcardDay }: CalendarSchedule) =>
  !hasWildcardDay || [...months].some((month) => Math.min(...days) <= (daysInMonth[month - 1] ?? 0));

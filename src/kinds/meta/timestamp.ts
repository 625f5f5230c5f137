/**
 * Parses and formats metav1.Time (second precision) and metav1.MicroTime (microsecond precision) as RFC 3339 in UTC.
 */

/** Parses an RFC 3339 time. `fraction` holds the digits after the decimal point. Throws TimeError with Go's message. */
function parse(text: string): { readonly seconds: number; readonly fraction: string } {
  const match = /^(\d{4})-(\d\d)-(\d\d)T(\d\d):(\d\d):(\d\d)(?:[.,](\d+))?(?:Z|([+-])(\d\d):(\d\d))$/.exec(text);
  if (match === null) throw new TimeError(text, layoutError(text));
  const [, year, month, day, hour, minute, second, fraction = "", sign, zoneHour = "0", zoneMinute = "0"] = match;
  const y = Number(year);
  const mo = Number(month);
  const d = Number(day);
  const h = Number(hour);
  const mi = Number(minute);
  const s = Number(second);
  if (mo < 1 || mo > 12) throw new TimeError(text, "month out of range");
  if (d < 1 || d > daysInMonth(y, mo)) throw new TimeError(text, "day out of range");
  if (h > 23) throw new TimeError(text, "hour out of range");
  if (mi > 59) throw new TimeError(text, "minute out of range");
  if (s > 59) throw new TimeError(text, "second out of range");
  const date = new Date(0);
  date.setUTCFullYear(y, mo - 1, d);
  date.setUTCHours(h, mi, s);
  const offset = (Number(zoneHour) * 60 + Number(zoneMinute)) * 60 * (sign === "-" ? -1 : 1);
  return { seconds: date.getTime() / 1000 - offset, fraction };
}

function daysInMonth(year: number, month: number): number {
  if (month === 2) return (year % 4 === 0 && year % 100 !== 0) || year % 400 === 0 ? 29 : 28;
  return month === 4 || month === 6 || month === 9 || month === 11 ? 30 : 31;
}

const goTimeLayout = "2006-01-02T15:04:05Z07:00";

/** The error message of Go's time.Parse for a text that does not match the layout. */
function layoutError(text: string): string {
  const elements: [RegExp, string][] = [
    [/^\d{4}/, "2006"],
    [/^-/, "-"],
    [/^\d\d/, "01"],
    [/^-/, "-"],
    [/^\d\d/, "02"],
    [/^T/, "T"],
    [/^\d\d/, "15"],
    [/^:/, ":"],
    [/^\d\d/, "04"],
    [/^:/, ":"],
    [/^\d\d(?:[.,]\d+)?/, "05"],
    [/^(?:Z|[+-]\d\d:\d\d)/, "Z07:00"],
  ];
  let rest = text;
  for (const [pattern, element] of elements) {
    const found = pattern.exec(rest);
    if (found === null)
      return `as ${JSON.stringify(goTimeLayout)}: cannot parse ${JSON.stringify(rest)} as "${element}"`;
    rest = rest.slice(found[0].length);
  }
  return `extra text: ${JSON.stringify(rest)}`;
}

export class TimeError extends Error {
  override readonly name = "TimeError";
  constructor(text: string, detail: string) {
    super(`parsing time ${JSON.stringify(text)}${detail.startsWith("as ") ? " " : ": "}${detail}`);
  }
}

/** Formats a time with second precision, such as "2026-11-23T21:44:00Z". */
export function formatTime(milliseconds: number): string {
  return `${new Date(Math.floor(milliseconds / 1000) * 1000).toISOString().slice(0, 19)}Z`;
}

/**
 * Matches a time that is already canonical and needs no parsing. Days 29 to 31 do not match, because `parse` must check
 * that the month has that day.
 */
const canonicalTimePattern = /^\d{4}-(0[1-9]|1[0-2])-(0[1-9]|1\d|2[0-8])T([01]\d|2[0-3]):[0-5]\d:[0-5]\dZ$/;

/** Converts a time to UTC with second precision. Throws TimeError if it is invalid. */
export function canonicalTime(text: string): string {
  return canonicalTimePattern.test(text) ? text : formatTime(parse(text).seconds * 1000);
}

/** Converts a time to UTC, truncated to microsecond precision. Throws TimeError if it is invalid. */
export function canonicalMicroTime(text: string): string {
  const { seconds, fraction } = parse(text);
  return `${formatTime(seconds * 1000).slice(0, 19)}.${fraction.slice(0, 6).padEnd(6, "0")}Z`;
}

/** Milliseconds since the epoch, possibly fractional. Returns undefined if the text is not an RFC 3339 time. */
export function timeMs(text: string | undefined): number | undefined {
  if (text === undefined || text === "") return undefined;
  try {
    const { seconds, fraction } = parse(text);
    return seconds * 1000 + (fraction === "" ? 0 : Number(`0.${fraction}`) * 1000);
  } catch (error) {
    if (error instanceof TimeError) return undefined;
    throw error;
  }
}

const unitMs: ReadonlyMap<string, number> = new Map([
  ["ns", 1e-6],
  ["us", 1e-3],
  ["µs", 1e-3],
  ["μs", 1e-3],
  ["ms", 1],
  ["s", 1000],
  ["m", 60_000],
  ["h", 3_600_000],
]);

/** Matches a Go duration's sign and terms. The pattern is unambiguous, to avoid exponential backtracking. */
export const goDurationPattern = /^([+-]?)((?:(?:\d+(?:\.\d*)?|\.\d+)(?:ns|us|µs|μs|ms|s|m|h))+)$/;

/** Converts a Go duration ("1h30m", "1.5s", "-2m") to milliseconds. Returns undefined if it is invalid. */
export function parseGoDurationMs(text: string): number | undefined {
  if (/^[+-]?0$/.test(text)) return 0;
  const match = goDurationPattern.exec(text);
  if (match === null) return undefined;
  const [, sign, terms = ""] = match;
  let total = 0;
  for (const [, amount, unit = ""] of terms.matchAll(/(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|μs|ms|s|m|h)/g))
    total += Number(amount) * (unitMs.get(unit) ?? 0);
  return sign === "-" ? -total : total;
}

/** Formats milliseconds as a Go duration, such as "1m30s", "2h0m0s" or "500ms". */
export function formatGoDuration(milliseconds: number): string {
  if (milliseconds > 0 && milliseconds < 1000) return `${milliseconds}ms`;
  const minutes = Math.floor(milliseconds / 60_000);
  const seconds = `${(milliseconds % 60_000) / 1000}s`;
  if (minutes === 0) return seconds;
  return minutes < 60 ? `${minutes}m${seconds}` : `${Math.floor(minutes / 60)}h${minutes % 60}m${seconds}`;
}

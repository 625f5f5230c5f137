/** Reads a time as people type it, and as Wherry prints it. */

export const typedTimeExamples = '12h, 2d, 23:15, "yesterday 23:15", "monday 9am" or "2026-01-02 13:23"';

const unitsMs: readonly (readonly [RegExp, number])[] = [
  [/^ms$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 7 * 86_400_000],
  [/^(y|years?)$/, 365 * 86_400_000],
];
const weekdays = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];
const months = "january february march april may june july august september october november december".split(" ");
/** Hours ahead of UTC. Abbreviations that several zones share, such as IST and CST, are left out. */
const zoneHours: Readonly<Record<string, number>> = {
  z: 0,
  utc: 0,
  gmt: 0,
  wet: 0,
  west: 1,
  bst: 1,
  cet: 1,
  cest: 2,
  eet: 2,
  eest: 3,
  msk: 3,
  jst: 9,
  aest: 10,
  aedt: 11,
  nzst: 12,
  nzdt: 13,
  est: -5,
  edt: -4,
  cdt: -5,
  mst: -7,
  mdt: -6,
  pst: -8,
  pdt: -7,
};
const clockPattern = /(?<![\d:+-])t?(\d\d?)(?=:| ?[ap]m\b)(?::([0-5]\d)(?::([0-5]\d(?:\.\d+)?))?)? ?([ap]m\b)?/;
const zonePattern =
  /(?:(?:utc|gmt|(?<=:[\d.]+ ?|[ap]m ?))([+-])(\d\d?):?(\d\d)?|\(?(\w+\/[\w/+-]+|(?<![a-z])[a-z]+)\)?)$/;
const dayMs = 86_400_000;

function durationMs(text: string): number {
  // As for kubectl's flags, a number alone is in seconds.
  if (/^\d+$/.test(text)) return Number(text) * 1000;
  const amounts = text.replace(/ ago$/, "").replaceAll(" ", "");
  if (!/^(\d+(\.\d+)?[a-z]+)+$/.test(amounts)) return Number.NaN;
  return [...amounts.matchAll(/([\d.]+)([a-z]+)/g)].reduce(
    (sum, [, amount, unit = ""]) =>
      sum + Number(amount) * (unitsMs.find(([name]) => name.test(unit))?.[1] ?? Number.NaN),
    0,
  );
}

/** Splits off the zone at the end. `offsetMs` tells how far its clocks are ahead of UTC at a time. */
function splitZone(text: string): { readonly rest: string; readonly offsetMs: (atMs: number) => number } {
  const [zone = "", sign, hours, minutes = 0, name = ""] = zonePattern.exec(text) ?? [];
  const rest = text.slice(0, text.length - zone.length);
  const fixedHours = sign ? Number(`${sign}1`) * (Number(hours) + Number(minutes) / 60) : zoneHours[name];
  if (fixedHours !== undefined) return { rest, offsetMs: () => fixedHours * 3_600_000 };
  if (!name.includes("/")) return { rest: text, offsetMs: (atMs) => -new Date(atMs).getTimezoneOffset() * 60_000 };
  const offsetMs = (atMs: number) => {
    try {
      return splitZone(
        new Date(atMs).toLocaleString("en", { timeZone: name, timeZoneName: "longOffset" }).toLowerCase(),
      ).offsetMs(atMs);
    } catch {
      return Number.NaN;
    }
  };
  return { rest, offsetMs };
}

/** The days that the words can mean, the latest first, each as its midnight in UTC. */
function daysOf(words: readonly string[], todayMs: number): number[] {
  const [first = ""] = words;
  const indexIn = (names: readonly string[], word: string) =>
    names.findIndex((name) => word.length >= 3 && name.startsWith(word));
  const lastDays = Array.from({ length: 8 }, (_, ago) => todayMs - ago * dayMs);
  if (words.length === 0) return lastDays;
  if (words.length === 1 && /^\d{4}-\d\d-\d\d$/.test(first)) return [Date.parse(first)];
  if (words.length === 1 && /^(today|yesterday)$/.test(first)) return [first === "today" ? todayMs : todayMs - dayMs];
  const weekday = indexIn(weekdays, first);
  const isOnWeekday = (ms: number) => weekday < 0 || new Date(ms).getUTCDay() === weekday;
  const date = words.slice(weekday < 0 ? 0 : 1);
  if (date.length === 0) return lastDays.filter(isOnWeekday);
  const month = Math.max(...date.map((word) => indexIn(months, word)));
  const [, day, year] = /^(?:(?:\D+ )?(\d\d?)(?: \D+)?)(?: (\d{4}))?$/.exec(date.join(" ")) ?? [];
  if (month < 0 || date.length !== (year ? 3 : 2)) return [];
  const thisYear = new Date(todayMs).getUTCFullYear();
  return (year ? [Number(year)] : [thisYear, thisYear - 1])
    .map((one) => Date.UTC(one, month, Number(day)))
    .filter((ms) => new Date(ms).getUTCMonth() === month && isOnWeekday(ms));
}

/**
 * Returns milliseconds since the epoch, or undefined if `typed` is no time. A duration is that long ago. A time without
 * a zone is local. One without a date is the last that has passed, or the first after `afterMs`.
 */
export function parseTypedTime(typed: string, nowMs: number, afterMs?: number): number | undefined {
  const text = normalized(typed);
  if (text === "now") return nowMs;
  if (/^\d{10}(\.\d+)?$/.test(text)) return Number(text) * 1000;
  if (!Number.isNaN(durationMs(text))) return nowMs - durationMs(text);
  const { rest, offsetMs } = splitZone(text);
  const [clock = "", hours, minutes = 0, seconds = 0, half] = clockPattern.exec(rest) ?? [];
  const words = rest
    .replace(clock, " ")
    .split(/[ ,]+/)
    .filter((word) => !/^(at|on|last|)$/.test(word));
  if ((words.length === 0 && hours === undefined) || Number(hours) > (half ? 12 : 23)) return undefined;
  const hour = half ? (Number(hours) % 12) + (half === "pm" ? 12 : 0) : Number(hours ?? 0);
  const timeMs = ((hour * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000;
  const dayOf = (atMs: number) => Math.floor((atMs + offsetMs(atMs)) / dayMs) * dayMs;
  const on = (day: number) => day + timeMs - offsetMs(day + timeMs - offsetMs(day + timeMs));
  if (words.length === 0 && afterMs !== undefined)
    return [0, dayMs].map((later) => on(dayOf(afterMs) + later)).find((atMs) => atMs >= afterMs);
  const times = daysOf(words, dayOf(nowMs)).map(on).filter(Number.isFinite);
  return times.find((atMs) => atMs <= nowMs) ?? times[0];
}

/** 0930 is a time of day. 1330 is not, because scripts pass seconds. */
const normalized = (typed: string) =>
  typed
    .trim()
    .toLowerCase()
    .replace(/(?<=\d)t(?=\d)|\s+/g, " ")
    .replace(/\bnoon\b/, "12:00")
    .replace(/\bmidnight\b/, "0:00")
    .replace(/^(0\d)([0-5]\d)$/, "$1:$2");

/**
 * Reads the two ends of a period. `since` may have both, as in "Mon 4 Jan 02:10 to 02:15". If it names a time of day,
 * an end without a date is the next one after it. An end that is no time is NaN.
 */
export function parseTypedPeriod(since: string | undefined, until: string | undefined, nowMs: number) {
  const [start, end = until] = until === undefined ? (since?.split(/ to (?!.* to )/) ?? []) : [since];
  const sinceMs = start === undefined ? undefined : (parseTypedTime(start, nowMs) ?? Number.NaN);
  const afterMs = clockPattern.test(normalized(start ?? "")) ? sinceMs || undefined : undefined;
  const untilMs = end === undefined ? undefined : (parseTypedTime(end, nowMs, afterMs) ?? Number.NaN);
  // The same time twice means that minute.
  return { sinceMs, untilMs: untilMs !== undefined && untilMs === afterMs ? untilMs + 60_000 : untilMs };
}

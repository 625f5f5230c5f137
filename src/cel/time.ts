import { goDurationPattern } from "../kinds/meta/timestamp.ts";
import { CelError, Duration, maxInt, minInt, Timestamp } from "./values.ts";

const nanosPerSecond = 1_000_000_000n;
/** The range of valid timestamps: from 0001-01-01T00:00:00Z to the last nanosecond of the year 9999. */
const minTimestamp = -62_135_596_800n * nanosPerSecond;
const maxTimestamp = 253_402_300_800n * nanosPerSecond - 1n;

export function timestampOf(nanos: bigint): Timestamp | CelError {
  return nanos < minTimestamp || nanos > maxTimestamp ? new CelError("timestamp overflow") : new Timestamp(nanos);
}

export function durationOf(nanos: bigint): Duration | CelError {
  return nanos < minInt || nanos > maxInt ? new CelError("duration overflow") : new Duration(nanos);
}

const rfc3339 = /^(\d{4})-(\d\d)-(\d\d)[Tt](\d\d):(\d\d):(\d\d)(?:[.,](\d{1,9})\d*)?(?:[Zz]|([+-])(\d\d):(\d\d))$/;

/** Parses RFC 3339. Returns undefined if the text is invalid. */
export function parseTimestamp(text: string): Timestamp | undefined {
  const match = rfc3339.exec(text);
  if (match === null) return undefined;
  const part = (index: number) => Number(match[index] ?? "0");
  const date = new Date(0);
  date.setUTCFullYear(part(1), part(2) - 1, part(3));
  date.setUTCHours(part(4), part(5), part(6));
  // Reject an impossible day or hour, such as 30 February. Date rolls it over, so the formatted date differs from the
  // input.
  if (date.toISOString().slice(-24, -5) !== text.slice(0, 19).toUpperCase()) return undefined;
  const offsetSeconds = BigInt((part(9) * 60 + part(10)) * 60 * (match[8] === "-" ? -1 : 1));
  const nanos = BigInt((match[7] ?? "").padEnd(9, "0"));
  const time = timestampOf((BigInt(date.getTime()) / 1000n - offsetSeconds) * nanosPerSecond + nanos);
  return time instanceof Timestamp ? time : undefined;
}

const units: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n,
  μs: 1_000n,
  ms: 1_000_000n,
  s: nanosPerSecond,
  m: 60n * nanosPerSecond,
  h: 3_600n * nanosPerSecond,
};

/**
 * Parses Go's notation, such as "1h30m" or "-1.5s". Returns undefined if it is invalid or exceeds 64 bits of
 * nanoseconds.
 */
export function parseDuration(text: string): Duration | undefined {
  if (/^[+-]?0$/.test(text)) return new Duration(0n);
  if (text.length > 200) return undefined;
  const match = goDurationPattern.exec(text);
  if (match === null) return undefined;
  let nanos = 0n;
  for (const [, amount = "", unit = ""] of (match[2] ?? "").matchAll(/([\d.]+)(ns|us|µs|μs|ms|s|m|h)/g)) {
    const [whole = "", fraction = ""] = amount.split(".");
    const nanosPerUnit = units[unit] ?? 0n;
    nanos +=
      BigInt(whole || "0") * nanosPerUnit + (BigInt(fraction || "0") * nanosPerUnit) / 10n ** BigInt(fraction.length);
  }
  const duration = durationOf(match[1] === "-" ? -nanos : nanos);
  return duration instanceof Duration ? duration : undefined;
}

function fractionText(nanos: bigint): string {
  return nanos === 0n ? "" : `.${String(nanos).padStart(9, "0").replace(/0+$/, "")}`;
}

/** Converts nanoseconds to seconds, rounding towards negative infinity. */
export const floorSeconds = (nanos: bigint) =>
  (nanos - (((nanos % nanosPerSecond) + nanosPerSecond) % nanosPerSecond)) / nanosPerSecond;

/** Formats a timestamp as RFC 3339, without trailing zeros in the fraction. */
export function timestampText({ nanos }: Timestamp): string {
  const seconds = floorSeconds(nanos);
  const date = new Date(Number(seconds) * 1000).toISOString().slice(0, 19);
  return `${date}${fractionText(nanos - seconds * nanosPerSecond)}Z`;
}

/** Formats a duration in seconds, such as "3600s" or "1.5s". */
export function durationText({ nanos }: Duration): string {
  const magnitude = nanos < 0n ? -nanos : nanos;
  return `${nanos < 0n ? "-" : ""}${magnitude / nanosPerSecond}${fractionText(magnitude % nanosPerSecond)}s`;
}

/**
 * Converts a timestamp to the local time in `zone`, such as "America/New_York", "+05:30", or "" for UTC. Read the local
 * time from the returned Date with its getUTC* methods.
 */
export function localTimeIn({ nanos }: Timestamp, zone: string): Date | CelError {
  const milliseconds =
    Number(floorSeconds(nanos)) * 1000 +
    Number((((nanos % nanosPerSecond) + nanosPerSecond) % nanosPerSecond) / 1_000_000n);
  if (zone === "" || zone === "UTC") return new Date(milliseconds);
  const offset = /^([+-]?)(\d{1,2}):(\d\d)$/.exec(zone);
  if (offset) {
    const minutes = Number(offset[2]) * 60 + Number(offset[3]);
    return new Date(milliseconds + (offset[1] === "-" ? -minutes : minutes) * 60_000);
  }
  if (!/^[A-Za-z][\w+/-]*$/.test(zone)) return new CelError(`unknown time zone ${zone}`);
  try {
    const parts = new Intl.DateTimeFormat("en-US", {
      timeZone: zone,
      hourCycle: "h23",
      year: "numeric",
      month: "numeric",
      day: "numeric",
      hour: "numeric",
      minute: "numeric",
      second: "numeric",
    }).formatToParts(milliseconds);
    const part = (type: Intl.DateTimeFormatPartTypes) => Number(parts.find((found) => found.type === type)?.value);
    const date = new Date(0);
    date.setUTCFullYear(part("year"), part("month") - 1, part("day"));
    date.setUTCHours(part("hour"), part("minute"), part("second"), ((milliseconds % 1000) + 1000) % 1000);
    return date;
  } catch (error) {
    if (error instanceof RangeError) return new CelError(`unknown time zone ${zone}`);
    throw error;
  }
}

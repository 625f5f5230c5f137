import { cidrFamily, ipFamily } from "../../lib/ip.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../machinery/names.ts";
import { parseGoDurationMs } from "../meta/timestamp.ts";

type FormatValidator = (text: string) => boolean;

const uuidPattern = (version: string, variant = "[0-9a-f]") =>
  new RegExp(`^[0-9a-f]{8}-?[0-9a-f]{4}-?${version}[0-9a-f]{3}-?${variant}[0-9a-f]{3}-?[0-9a-f]{12}$`, "i");

const matches =
  (pattern: RegExp): FormatValidator =>
  (text) =>
    pattern.test(text);

/** The string formats that Kubernetes validates in custom resources. Other formats are ignored. */
const formats: Readonly<Record<string, FormatValidator>> = {
  bsonobjectid: matches(/^[0-9a-f]{24}$/i),
  uri: (text) => !/[\s\p{Cc}]/u.test(text) && (text.startsWith("/") || URL.canParse(text)),
  email: (text) => text.length <= 1000 && /^(?:[^<>@]*<[^\s<>@]+@[^\s<>@]+>|[^\s<>@]+@[^\s<>@]+)$/.test(text),
  hostname: isHostname,
  ipv4: (text) => ipFamily(text) === "IPv4",
  ipv6: (text) => ipFamily(text) === "IPv6",
  cidr: (text) => cidrFamily(text) !== undefined,
  mac: matches(
    /^(?:[0-9a-f]{2}([:-])(?:[0-9a-f]{2}\1){4}(?:[0-9a-f]{2}\1){0,2}[0-9a-f]{2}|(?:[0-9a-f]{4}\.){2,3}[0-9a-f]{4})$/i,
  ),
  uuid: matches(uuidPattern("[0-9a-f]")),
  uuid3: matches(uuidPattern("3")),
  uuid4: matches(uuidPattern("4", "[89ab]")),
  uuid5: matches(uuidPattern("5", "[89ab]")),
  isbn: (text) => isIsbn10(text) || isIsbn13(text),
  isbn10: isIsbn10,
  isbn13: isIsbn13,
  creditcard: isCreditCard,
  ssn: matches(/^\d{3}[- ]?\d{2}[- ]?\d{4}$/),
  hexcolor: matches(/^#?(?:[0-9a-f]{3}|[0-9a-f]{6})$/i),
  rgbcolor: (text) => {
    const parts = /^rgb\(\s*(\d{1,3})\s*,\s*(\d{1,3})\s*,\s*(\d{1,3})\s*\)$/.exec(text);
    return (parts?.slice(1) ?? ["none"]).every((part) => Number(part) <= 255);
  },
  byte: (text) => text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text),
  password: () => true,
  date: isDate,
  duration: (text) =>
    parseGoDurationMs(text) !== undefined ||
    /^-?\d+(?:\.\d+)?\s*(?:ns|nano|us|µs|micro|ms|milli|s|sec|m|min|h|hr|hour|d|day|w|wk|week)s?$/.test(text),
  datetime: isDateTime,
  "k8s-short-name": (text) => dnsLabelProblems(text).length === 0,
  "k8s-long-name": (text) => dnsSubdomainProblems(text).length === 0,
};

/**
 * Returns the validator for a string format, or undefined if the format is not validated. "date-time" and "datetime"
 * are the same format.
 */
export function formatValidatorOf(name: string): FormatValidator | undefined {
  if (Object.hasOwn(formats, name)) return formats[name];
  const nameWithoutHyphens = name.replaceAll("-", "");
  return Object.hasOwn(formats, nameWithoutHyphens) ? formats[nameWithoutHyphens] : undefined;
}

function isHostname(text: string): boolean {
  if (text.length === 0 || text.length > 255) return false;
  const labels = text.split(".");
  const last = labels.at(-1) ?? "";
  if (labels.length > 1 && !/^\p{L}{2,63}$/u.test(last)) return false;
  return labels.every((label) => /^[\p{L}\p{S}0-9](?:[\p{L}\p{S}0-9-]{0,61}[\p{L}\p{S}0-9])?$/u.test(label));
}

function isDate(text: string): boolean {
  const parts = /^(\d{4})-(\d\d)-(\d\d)$/.exec(text);
  if (parts === null) return false;
  const date = new Date(`${text}T00:00:00Z`);
  // Compare with the input, because Date rolls an invalid day such as February 30 over into March.
  return !Number.isNaN(date.getTime()) && date.toISOString().startsWith(text);
}

function isDateTime(text: string): boolean {
  const parts = /^(\d{4}-\d\d-\d\d)[Tt ]([01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,9})?(?:[Zz]|[+-]\d\d:?\d\d)$/.exec(
    text,
  );
  return parts !== null && isDate(parts[1] ?? "");
}

function isIsbn10(text: string): boolean {
  const digits = text.replace(/[\s-]/g, "");
  if (!/^\d{9}[\dX]$/.test(digits)) return false;
  const sum = [...digits].reduce((total, digit, at) => total + (at + 1) * (digit === "X" ? 10 : Number(digit)), 0);
  return sum % 11 === 0;
}

function isIsbn13(text: string): boolean {
  const digits = text.replace(/[\s-]/g, "");
  if (!/^\d{13}$/.test(digits)) return false;
  return [...digits].reduce((total, digit, at) => total + (at % 2 === 0 ? 1 : 3) * Number(digit), 0) % 10 === 0;
}

function isCreditCard(text: string): boolean {
  const digits = text.replace(/\D/g, "");
  if (digits.length < 12 || digits.length > 19) return false;
  const sum = [...digits].reverse().reduce((total, digit, at) => {
    const value = Number(digit) * (at % 2 === 0 ? 1 : 2);
    return total + (value > 9 ? value - 9 : value);
  }, 0);
  return sum % 10 === 0;
}

/** Parses a record in a CoreDNS `template` directive: one zone file line, with a subset of Go's template actions. */
import { ipFamily } from "../lib/ip.ts";
import { DirectiveError } from "./directives.ts";
import { isValidName, normalizeDomainName } from "./domain_name.ts";
import { type ResourceRecord, recordType } from "./message.ts";
import type { NamePattern } from "./name_pattern.ts";

/** The values that a template can refer to. `name` and `zone` have a trailing dot. */
export interface TemplateValues {
  readonly name: string;
  readonly zone: string;
  readonly type: string;
  readonly pattern: NamePattern | undefined;
  readonly groups: readonly string[];
}

/** Renders a record. Throws DirectiveError if the result is not a valid record. */
export type RecordTemplate = (values: TemplateValues) => ResourceRecord;

type TemplateAction = (values: TemplateValues) => string;

/** The TTL of a record that specifies none. Matches CoreDNS's zone file parser. */
const defaultTtl = 3600;
const recordTypes = ["A", "AAAA", "CNAME", "MX", "NS", "PTR", "SOA", "SRV", "TXT"];
const actionPattern = /\{\{(.*?)\}\}/s;
const fieldPattern = /"((?:[^"\\]|\\.)*)"|;.*|[^\s"();]+/gs;
const maxTemplateLength = 4096;

/**
 * Parses a record template. Throws DirectiveError if it is invalid.
 *
 * The line is split into fields before values are substituted, so a query name cannot inject fields. A template that
 * uses no capture groups is validated by rendering it with `sample`.
 */
export function parseRecordTemplate(
  text: string,
  patterns: readonly NamePattern[],
  sample: TemplateValues,
): RecordTemplate {
  if (text.length > maxTemplateLength) throw new DirectiveError(`a record has over ${maxTemplateLength} characters`);
  const fieldTexts = splitFields(text);
  const fields = fieldTexts.map((source) =>
    source.split(actionPattern).map((part, at) => (at % 2 === 0 ? part : parseAction(part.trim(), patterns))),
  );
  const render: RecordTemplate = (values) =>
    parseRecord(fields.map((parts) => parts.map((part) => (typeof part === "string" ? part : part(values))).join("")));
  if (!/\.(Group|Match)\b/.test(text)) render(sample);
  else if (
    !fieldTexts.slice(1, 4).some((field) => recordTypes.includes(field.toUpperCase()) || field.includes(".Type"))
  )
    throw unsupportedTypeError();
  return render;
}

/** Splits a zone file line into fields. Template actions are masked first, because they contain spaces and quotes. */
function splitFields(text: string): string[] {
  const masked = text.replace(/\{\{[^{}]*\}\}/g, (found) => "x".repeat(found.length));
  if (masked.includes("{{")) throw new DirectiveError('a "{{" is not closed');
  return [...masked.matchAll(fieldPattern)].flatMap(({ 0: found, 1: quoted, index }) => {
    if (found.startsWith(";")) return [];
    const field = text.slice(index, index + found.length);
    return quoted === undefined ? field : field.slice(1, -1).replace(/\\(["\\])/g, "$1");
  });
}

function parseAction(text: string, patterns: readonly NamePattern[]): TemplateAction {
  if (text === ".Name" || text === ".Question.Name") return ({ name }) => name;
  if (text === ".Zone") return ({ zone }) => zone;
  if (text === ".Class") return () => "IN";
  if (text === ".Type") return ({ type }) => type;
  const group = /^(?:\.Group\.(\w+)|index\s+\.Group\s+"(\w+)"|index\s+\.Match\s+(\d+))$/.exec(text);
  if (group !== null) return groupAction(group[1] ?? group[2] ?? group[3] ?? "", patterns);
  const [, inner, base, bits] = /^parseInt\s+(\.Group\.\w+|\([^()]*\))\s+(2|8|10|16)\s+(8|16|32)$/.exec(text) ?? [];
  if (inner === undefined) throw new DirectiveError(`the template action {{ ${text} }} is not supported`);
  const digitsAction = parseAction(inner.replace(/[()]/g, "").trim(), patterns);
  return (values) => {
    const digitText = digitsAction(values);
    const value = Number.parseInt(digitText, Number(base));
    if ([...digitText].some((digit) => !(Number.parseInt(digit, 36) < Number(base))) || !(value < 2 ** Number(bits)))
      throw new DirectiveError(`"${digitText}" is not a ${bits}-bit number in base ${base}`);
    return String(value);
  };
}

function groupAction(key: string, patterns: readonly NamePattern[]): TemplateAction {
  const indexIn = (pattern: NamePattern | undefined) =>
    /^\d+$/.test(key) ? Number(key) : (pattern?.namedGroups.get(key) ?? Number.NaN);
  if (key !== "0" && !patterns.some((pattern) => indexIn(pattern) <= pattern.groupCount))
    throw new DirectiveError(`no "match" expression has a group ${key}`);
  return ({ pattern, groups }) => groups[indexIn(pattern)] ?? "";
}

const unsupportedTypeError = () => new DirectiveError(`a record must have one of the types ${recordTypes.join(", ")}`);

/** Parses the fields "NAME [TTL] [IN] TYPE DATA...". The origin is the root, so every name is absolute. */
function parseRecord([owner = "", ...rest]: readonly string[]): ResourceRecord {
  let ttl = defaultTtl;
  while (/^(\d|IN$)/i.test(rest[0] ?? "")) {
    const word = rest.shift() ?? "";
    if (word.toUpperCase() !== "IN") ttl = parseSeconds(word);
  }
  const type = rest.shift()?.toUpperCase();
  const head = { name: domainName(owner), ttl };
  const [first = "", second = ""] = rest;
  const expectFields = (count: number) => {
    if (rest.length !== count) throw new DirectiveError(`a record of type ${type} has ${count} data field(s)`);
  };
  // Builds a record from raw data: `leadingBytes`, then the domain `names`, then `trailingBytes`.
  const genericRecord = (
    code: number,
    leadingBytes: readonly number[],
    names: readonly string[],
    trailingBytes: readonly number[] = [],
  ) => ({ ...head, type: "other", code, leadingBytes, names: names.map(domainName), trailingBytes }) as const;
  switch (type) {
    case "A":
    case "AAAA": {
      const family = type === "A" ? "IPv4" : "IPv6";
      expectFields(1);
      if (ipFamily(first) !== family) throw new DirectiveError(`"${first}" is not an ${family} address`);
      return { ...head, type, address: first };
    }
    case "CNAME":
    case "NS":
    case "PTR":
      expectFields(1);
      return { ...head, type, target: domainName(first) };
    case "MX":
      expectFields(2);
      return genericRecord(recordType.MX, encodeInteger(first, 2), [second]);
    case "SRV": {
      expectFields(4);
      const numbers = rest.slice(0, 3).flatMap((field) => encodeInteger(field, 2));
      return genericRecord(recordType.SRV, numbers, rest.slice(3));
    }
    case "SOA": {
      expectFields(7);
      const numbers = rest.slice(2).flatMap((field) => encodeInteger(String(parseSeconds(field)), 4));
      return genericRecord(recordType.SOA, [], [first, second], numbers);
    }
    case "TXT":
      return genericRecord(recordType.TXT, (rest.length > 0 ? rest : [""]).flatMap(characterStrings), []);
    default:
      throw unsupportedTypeError();
  }
}

function domainName(text: string): string {
  const name = text === "@" ? "" : normalizeDomainName(text);
  if (text === "" || !isValidName(name)) throw new DirectiveError(`"${text}" is not a domain name`);
  return name;
}

const unitSeconds: Readonly<Record<string, number>> = { m: 60, h: 3600, d: 86_400, w: 604_800 };

/** Parses a duration such as "60" or "1h30m" into seconds. */
function parseSeconds(text: string): number {
  let total = 0;
  const rest = text.toLowerCase().replace(/(\d+)([smhdw]?)/g, (_, count: string, unit: string) => {
    total += Number(count) * (unitSeconds[unit] ?? 1);
    return "";
  });
  if (text === "" || rest !== "" || total >= 2 ** 32) throw new DirectiveError(`"${text}" is not a number of seconds`);
  return total;
}

/** Encodes a decimal number as `bytes` bytes in network byte order. */
function encodeInteger(text: string, bytes: number): number[] {
  if (!/^\d+$/.test(text) || Number(text) >= 256 ** bytes)
    throw new DirectiveError(`"${text}" is not a ${8 * bytes}-bit number`);
  return Array.from({ length: bytes }, (_, at) => (Number(text) >>> (8 * (bytes - 1 - at))) & 255);
}

/** Encodes text as length-prefixed strings of at most 255 bytes each (RFC 1035, 3.3). */
function characterStrings(text: string): number[] {
  const bytes = new TextEncoder().encode(text);
  const strings: number[] = [];
  for (let at = 0; at === 0 || at < bytes.length; at += 255) {
    const part = bytes.subarray(at, at + 255);
    strings.push(part.length, ...part);
  }
  return strings;
}

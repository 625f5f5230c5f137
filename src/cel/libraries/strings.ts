import { type CostRule, costs, exactly, plus, type Range, scaled, times, traversalCost, unknownSize } from "../cost.ts";
import { Library } from "../functions.ts";
import { CelError, costSize, type ListValue, PlainList, type WorkCounter } from "../values.ts";
import { formatText } from "./string_format.ts";

/** Implements cel-go's strings extension, version 2. String positions are counted in code points. */

/** Returns a value that can be indexed by code point: the string itself if it has no surrogates, otherwise an array. */
function codePoints(text: string, meter: WorkCounter): string | readonly string[] {
  meter.addWork(text.length / 16);
  if (!/[\ud800-\udfff]/.test(text)) return text;
  meter.addWork(text.length);
  return [...text];
}

const outOfRange = (index: bigint) => new CelError(`index out of range: ${index}`);

function indexOf(text: string, part: string, from: bigint, meter: WorkCounter): bigint | CelError {
  const characters = codePoints(text, meter);
  if (from < 0n || from > characters.length) return outOfRange(from);
  if (typeof characters === "string") return BigInt(characters.indexOf(part, Number(from)));
  const start = characters.slice(0, Number(from)).join("").length;
  const found = text.indexOf(part, start);
  return BigInt(found < 0 ? -1 : [...text.slice(0, found)].length);
}

function lastIndexOf(text: string, part: string, from: bigint | undefined, meter: WorkCounter): bigint | CelError {
  const characters = codePoints(text, meter);
  if (from !== undefined && (from < 0n || from > characters.length)) return outOfRange(from);
  if (part === "") return from ?? BigInt(characters.length);
  const start = from === undefined ? text.length : [...characters.slice(0, Number(from))].join("").length;
  const found = text.lastIndexOf(part, start);
  return BigInt(found < 0 ? -1 : [...text.slice(0, found)].length);
}

function substring(text: string, from: bigint, to: bigint | undefined, meter: WorkCounter): string | CelError {
  const characters = codePoints(text, meter);
  const end = to ?? BigInt(characters.length);
  if (from < 0n || from > characters.length) return outOfRange(from);
  if (end < 0n || end > characters.length) return outOfRange(end);
  if (from > end) return new CelError(`invalid substring range. start: ${from}, end: ${end}`);
  const part = characters.slice(Number(from), Number(end));
  return typeof part === "string" ? part : part.join("");
}

/**
 * Replaces up to `limit` occurrences, or all of them if `limit` is negative. Counts the result's size against the work
 * limit first, so that an oversized result is never built.
 */
function replace(text: string, old: string, replacement: string, limit: bigint, meter: WorkCounter): string {
  if (limit === 0n) return text;
  const pieces = old === "" ? ["", ...text, ""] : text.split(old);
  const separatorCount = pieces.length - 1;
  const count = limit < 0n || limit > separatorCount ? separatorCount : Number(limit);
  meter.addWork(text.length + count * replacement.length);
  return (
    pieces.slice(0, count + 1).join(replacement) +
    pieces
      .slice(count + 1)
      .map((piece) => old + piece)
      .join("")
  );
}

function split(text: string, separator: string, limit: bigint, meter: WorkCounter): PlainList {
  meter.addWork(text.length);
  const pieces = separator === "" ? [...text] : text.split(separator);
  if (limit < 0n || limit >= pieces.length) return new PlainList(pieces);
  if (limit === 0n) return new PlainList([]);
  const splitCount = Number(limit) - 1;
  return new PlainList([...pieces.slice(0, splitCount), pieces.slice(splitCount).join(separator)]);
}

function join(list: ListValue, separator: string, meter: WorkCounter): string | CelError {
  const pieces: string[] = [];
  for (let index = 0; index < list.size; index++) {
    const piece = list.at(index);
    if (typeof piece !== "string") return new CelError("no such overload");
    meter.addWork(1 + piece.length + separator.length);
    pieces.push(piece);
  }
  return pieces.join(separator);
}

/** Matches Unicode whitespace, like Go's strings.TrimSpace. */
const space = /[\s\x85]/;

/** Trims whitespace. Uses loops, because a regex for trailing spaces takes quadratic time on long strings. */
function trimSpace(text: string): string {
  let from = 0;
  let to = text.length;
  while (from < to && space.test(text.charAt(from))) from++;
  while (to > from && space.test(text.charAt(to - 1))) to--;
  return text.slice(from, to);
}

const convertAsciiCase = (text: string, pattern: RegExp, convert: (char: string) => string) =>
  text.replace(pattern, convert);

/** The cost of a function that traverses a string once. Its result is at most as long as its input. */
const singlePassCost: CostRule = traversalCost(0, costs.perCharacter, ([text = unknownSize]) => text);
const twoPassFactor = 2 * costs.perCharacter;

const splitCost: CostRule = traversalCost(0, twoPassFactor, ([text = unknownSize, , limit]) => ({
  min: 0,
  max: limit?.literal ?? text.max,
}));
const joinCost: CostRule = {
  estimate: ([list = unknownSize, separator = exactly(0)]) => {
    const separatorCount = { min: Math.max(0, list.min - 1), max: Math.max(0, list.max - 1) };
    const size = plus(times(list, list.items ?? unknownSize), times(separator, separatorCount));
    return { cost: scaled(size, costs.perCharacter), size };
  },
  actual: (_, result) => Math.ceil(costSize(result) * twoPassFactor),
};

/** Estimates the result's minimum and maximum size from the possible number of replacements. */
const replaceCost: CostRule = {
  estimate: ([text = unknownSize, old = unknownSize, replacement = unknownSize]) => {
    const size: Range = {
      min: sizeAfterReplace(text.min, old.max, replacement.min, "shortest"),
      max: sizeAfterReplace(text.max, old.min, replacement.max, "longest"),
    };
    return { cost: scaled(text, twoPassFactor), size };
  },
  actual: ([text]) => Math.ceil(costSize(text ?? null) * twoPassFactor),
};

function sizeAfterReplace(
  textSize: number,
  oldSize: number,
  replacementSize: number,
  bound: "shortest" | "longest",
): number {
  // The empty string matches before and after every character.
  if (oldSize === 0) return times(exactly(textSize + 1), exactly(replacementSize)).max + textSize;
  if (bound === "longest" ? replacementSize <= oldSize : oldSize <= replacementSize) return textSize;
  return times(exactly(Math.ceil(textSize / oldSize)), exactly(replacementSize)).max;
}

const searchCost: CostRule = traversalCost(0);

export const stringsLibrary = new Library()
  .add("string.charAt(int) -> string", (text: string, index: bigint, meter: WorkCounter) => {
    const characters = codePoints(text, meter);
    return index < 0n || index > characters.length ? outOfRange(index) : (characters[Number(index)] ?? "");
  })
  .add(
    "string.indexOf(string) -> int",
    (text: string, part: string, meter: WorkCounter) => indexOf(text, part, 0n, meter),
    searchCost,
  )
  .add("string.indexOf(string, int) -> int", indexOf, searchCost)
  .add(
    "string.lastIndexOf(string) -> int",
    (text: string, part: string, meter: WorkCounter) => lastIndexOf(text, part, undefined, meter),
    searchCost,
  )
  .add("string.lastIndexOf(string, int) -> int", lastIndexOf, searchCost)
  .add(
    "string.lowerAscii() -> string",
    (text: string) => convertAsciiCase(text, /[A-Z]+/g, (part) => part.toLowerCase()),
    singlePassCost,
  )
  .add(
    "string.upperAscii() -> string",
    (text: string) => convertAsciiCase(text, /[a-z]+/g, (part) => part.toUpperCase()),
    singlePassCost,
  )
  .add("string.trim() -> string", trimSpace, singlePassCost)
  .add(
    "string.substring(int) -> string",
    (text: string, from: bigint, meter: WorkCounter) => substring(text, from, undefined, meter),
    singlePassCost,
  )
  .add("string.substring(int, int) -> string", substring, singlePassCost)
  .add(
    "string.replace(string, string) -> string",
    (text: string, old: string, replacement: string, meter: WorkCounter) => replace(text, old, replacement, -1n, meter),
    replaceCost,
  )
  .add("string.replace(string, string, int) -> string", replace, replaceCost)
  .add(
    "string.split(string) -> list(string)",
    (text: string, separator: string, meter: WorkCounter) => split(text, separator, -1n, meter),
    splitCost,
  )
  .add("string.split(string, int) -> list(string)", split, splitCost)
  .add("list(string).join() -> string", (list: ListValue, meter: WorkCounter) => join(list, "", meter), joinCost)
  .add("list(string).join(string) -> string", join, joinCost)
  .add("string.format(list(dyn)) -> string", formatText, traversalCost(0))
  .add(
    "global strings.quote(string) -> string",
    quote,
    traversalCost(0, costs.perCharacter, ([text = unknownSize]) => ({ min: text.min + 2, max: text.max * 2 + 2 })),
  );

const quoteEscapes: Readonly<Record<string, string>> = {
  "\x07": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
  "\\": "\\\\",
  '"': '\\"',
};

function quote(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters must be escaped.
  return `"${text.replace(/[\x07-\r\\"]/g, (char) => quoteEscapes[char] ?? char)}"`;
}

import type { ScalarTag, Tags } from "yaml";
import { narrowInteger } from "../json/text.ts";

/**
 * Adjusts the yaml package's tags so that it reads YAML 1.1 scalars (`yes`, `0755`) as Kubernetes does. The package
 * would read dates and times as timestamps, and `1:30`, `.` and `e5` as numbers. Kubernetes reads all of these as
 * strings. The timestamp tag is therefore removed, and the number tags are replaced.
 */
export function kubernetesTags(tags: Tags): Tags {
  const kept = tags.filter((tag) => typeof tag === "string" || !replacedTags.has(tag.tag) || isInfinityTag(tag));
  return [...kept, numberTag("int"), numberTag("float")];
}

const replacedTags = new Set(["int", "float", "timestamp"].map((name) => `tag:yaml.org,2002:${name}`));

/** Whether this is the yaml package's tag for `.inf` and `.nan`, which is not replaced. */
function isInfinityTag(tag: object): boolean {
  return "test" in tag && tag.test instanceof RegExp && tag.test.test(".inf");
}

function numberTag(name: "int" | "float"): ScalarTag {
  return {
    tag: `tag:yaml.org,2002:${name}`,
    default: true,
    test: /^[-+.\d]/,
    resolve: (text) => parseYamlNumber(text) ?? text,
  };
}

/**
 * Parses an unquoted scalar as a number, as go-yaml does. Returns undefined if go-yaml would read it as a string.
 * 64-bit integers keep their full precision.
 */
export function parseYamlNumber(text: string): number | bigint | undefined {
  const withoutUnderscores = text.startsWith(".") ? text : text.replaceAll("_", "");
  const [, sign = "", digits = ""] = /^([-+]?)(\d[\da-zA-Z]*)$/.exec(withoutUnderscores) ?? [];
  const integer = digits === "" ? undefined : integerOf(digits);
  if (integer !== undefined) {
    const signed = sign === "-" ? -integer : integer;
    if (BigInt.asIntN(64, signed) === signed || BigInt.asUintN(64, signed) === signed) return narrowInteger(signed);
  }
  if (!/^[-+]?(?:\.\d+|\d+(?:\.\d*)?)(?:[eE][-+]?\d+)?$/.test(withoutUnderscores)) return undefined;
  const value = Number(withoutUnderscores);
  return Number.isFinite(value) ? value : undefined;
}

/** Parses Go's integer syntax: 10, 0x1f, 0b11, 0o17, 017. */
function integerOf(digits: string): bigint | undefined {
  if (/^(?:0|[1-9]\d*|0[xX][\da-fA-F]+|0[bB][01]+|0[oO][0-7]+)$/.test(digits)) return BigInt(digits.toLowerCase());
  return /^0[0-7]+$/.test(digits) ? BigInt(`0o${digits.slice(1)}`) : undefined;
}

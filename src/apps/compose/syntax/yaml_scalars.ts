/**
 * Parses unquoted YAML numbers as Compose's YAML library does. A leading zero means octal, as in YAML 1.1, and integers
 * have 64 bits.
 */

export class YamlNumber {
  /** The original text in the file. */
  readonly source: string;
  /** The normalized form that Compose passes to a container, such as "1.1" for 1.10. */
  readonly text: string;

  constructor(source: string, text: string) {
    this.source = source;
    this.text = text;
  }

  toString(): string {
    return this.text;
  }
}

const integer = /^([-+]?)(0[xX][\da-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9]\d*)$/;
const float = /^[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?$/;

/**
 * Parses an unquoted scalar as a number. Returns undefined if it should stay text. Integers beyond 64 bits stay text,
 * because Compose would round them.
 */
export function parseYamlNumber(source: string): YamlNumber | undefined {
  if (!/^[-+.\d]/.test(source)) return undefined;
  if (source.startsWith(".") && /(?<!\d)_|_(?!\d)/.test(source)) return undefined;
  if (source === "-0") return new YamlNumber(source, source);
  const withoutUnderscores = source.replaceAll("_", "");
  const [, sign, digits] = integer.exec(withoutUnderscores) ?? [];
  if (digits !== undefined) {
    const magnitude = BigInt(digits.replace(/^0(?=\d)/, "0o"));
    const value = sign === "-" ? -magnitude : magnitude;
    return value >= -(2n ** 63n) && value < 2n ** 64n ? new YamlNumber(source, String(value)) : undefined;
  }
  const value = float.test(withoutUnderscores) ? Number(withoutUnderscores) : Number.NaN;
  return Number.isFinite(value) ? new YamlNumber(source, goFloat(value)) : undefined;
}

/**
 * Formats a float as Go does, with the fewest digits. Values below 0.0001, or of a million and above, use exponent
 * notation.
 */
function goFloat(value: number): string {
  if (Object.is(value, -0)) return "-0";
  const [digits = "", exponent = ""] = value.toExponential().split("e");
  if (Number(exponent) >= -4 && Number(exponent) < 6) return String(value);
  return `${digits}e${exponent[0]}${exponent.slice(1).padStart(2, "0")}`;
}

import { ComposeError } from "./compose_error.ts";

const unitSeconds: Readonly<Record<string, number>> = { us: 1e-6, ms: 1e-3, s: 1, m: 60, h: 3600 };

/**
 * Converts a duration such as "1m30s" to whole seconds, with a minimum of 1. Returns undefined if `text` is unset or
 * "0".
 */
export function durationSeconds(text: string | number | undefined, fieldPath: string): number | undefined {
  if (text === undefined) return undefined;
  const parts = [...String(text).matchAll(/(\d+(?:\.\d+)?)(us|ms|s|m|h)/g)];
  if (parts.map(([part]) => part).join("") !== String(text) || parts.length === 0) {
    if (/^0+$/.test(String(text))) return undefined;
    throw ComposeError.at(fieldPath, `: "${text}" is not a duration such as 30s or 1m30s`);
  }
  const sum = parts.reduce((all, [, amount, unit = ""]) => all + Number(amount) * (unitSeconds[unit] ?? 0), 0);
  return Math.max(1, Math.round(sum));
}

const sizeSuffixes: readonly (readonly [RegExp, string])[] = [
  [/^b?$/, ""],
  [/^k(i?b)?$/, "Ki"],
  [/^m(i?b)?$/, "Mi"],
  [/^g(i?b)?$/, "Gi"],
  [/^t(i?b)?$/, "Ti"],
];

/** Converts a Compose size to a Kubernetes quantity, such as "512m" to "512Mi". Compose uses powers of 1024. */
export function sizeQuantity(text: string | number, fieldPath: string): string {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(String(text).trim()) ?? [];
  const suffix = sizeSuffixes.find(([pattern]) => pattern.test(unit.toLowerCase()))?.[1];
  if (amount === undefined || suffix === undefined)
    throw ComposeError.at(fieldPath, `: "${text}" is not a size such as 512m or 1gb`);
  return `${amount}${suffix}`;
}

/** Converts "0.5" CPUs to 500m. */
export function cpuQuantity(text: string | number, fieldPath: string): string {
  const amount = Number(text);
  if (!(amount > 0)) throw ComposeError.at(fieldPath, `: "${text}" is not a number of CPUs such as 0.5`);
  return Number.isInteger(amount) ? String(amount) : `${Math.round(amount * 1000)}m`;
}

/** Converts "1.5m" to a number of bytes. */
export function byteCount(text: string | number, fieldPath: string): number {
  const quantity = sizeQuantity(text, fieldPath);
  const power = ["Ki", "Mi", "Gi", "Ti"].indexOf(quantity.slice(-2)) + 1;
  return Math.ceil(Number.parseFloat(quantity) * 1024 ** power);
}

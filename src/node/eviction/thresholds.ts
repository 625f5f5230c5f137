/**
 * Parses eviction thresholds. The signals and the flag syntax are the kubelet's, as in
 * "memory.available<100Mi,nodefs.available<10%". This module does no I/O.
 */
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { parseGoDurationMs } from "../../kinds/meta/timestamp.ts";

export const signals = [
  "memory.available",
  "nodefs.available",
  "nodefs.inodesFree",
  "imagefs.available",
  "imagefs.inodesFree",
  "pid.available",
] as const;
export type Signal = (typeof signals)[number];

export type Amount = { readonly percent: number; readonly maxQuantity?: number } | { readonly quantity: number };

export interface Threshold {
  readonly signal: Signal;
  /** The threshold is met if less than this is available. */
  readonly minAvailable: Amount;
  /** How long the threshold may be met before pods are evicted; 0 for a hard threshold. */
  readonly graceMs: number;
  /** How much must be free in addition to `minAvailable` before eviction stops. */
  readonly minimumReclaim?: Amount;
  /** True unless the owner has set the threshold. DESIGN.md lists how the defaults differ from Kubernetes. */
  readonly isDefault?: boolean;
}

export interface Observation {
  readonly available: number;
  readonly capacity: number;
}
/** Signals that could not be measured are absent. */
export type Observations = Readonly<Partial<Record<Signal, Observation>>>;

export function absoluteAmount(amount: Amount, capacity: number): number {
  if ("quantity" in amount) return amount.quantity;
  return Math.min(Math.floor((capacity * amount.percent) / 100), amount.maxQuantity ?? Number.POSITIVE_INFINITY);
}

export function highestThreshold(thresholds: readonly Threshold[], signal: Signal, capacity: number): number {
  const matching = thresholds.filter((threshold) => threshold.signal === signal);
  return Math.max(0, ...matching.map(({ minAvailable }) => absoluteAmount(minAvailable, capacity)));
}

export interface ThresholdFlags {
  /** For example "memory.available<100Mi,nodefs.available<10%". */
  readonly hard: string;
  /** Has the same syntax as `hard`. Each signal needs an entry in `softGracePeriod`. */
  readonly soft: string;
  /** For example "memory.available=1m30s". */
  readonly softGracePeriod: string;
  /** For example "nodefs.available=1Gi". */
  readonly minimumReclaim: string;
}

/** Throws an Error with the Kubernetes kubelet's message if a flag is invalid. */
export function parseThresholds(flags: ThresholdFlags): Threshold[] {
  const gracePeriods = parseValuesBySignal(flags.softGracePeriod, "=");
  const minimumReclaims = parseValuesBySignal(flags.minimumReclaim, "=");
  const parseThresholdList = (text: string, graceOf: (signal: Signal) => number) =>
    [...parseValuesBySignal(text, "<")].map(([signal, value]): Threshold => {
      const reclaim = minimumReclaims.get(signal);
      return {
        signal,
        minAvailable: parseAmount(`eviction threshold ${signal}`, value),
        graceMs: graceOf(signal),
        ...(reclaim === undefined
          ? {}
          : { minimumReclaim: parseAmount(`eviction minimum reclaim ${signal}`, reclaim) }),
      };
    });
  const graceOf = (signal: Signal) => {
    const text = gracePeriods.get(signal);
    if (text === undefined) throw new Error(`grace period must be specified for the soft eviction threshold ${signal}`);
    const graceMs = parseGoDurationMs(text);
    if (graceMs === undefined || graceMs < 0)
      throw new Error(`invalid eviction grace period specified: ${text}, must be a positive value`);
    return graceMs;
  };
  return [...parseThresholdList(flags.hard, () => 0), ...parseThresholdList(flags.soft, graceOf)];
}

function parseValuesBySignal(text: string, separator: "<" | "="): Map<Signal, string> {
  const pairs = new Map<Signal, string>();
  for (const part of text.split(",").filter((each) => each.trim() !== "")) {
    const at = part.indexOf(separator);
    if (at < 0) throw new Error(`invalid eviction threshold ${JSON.stringify(part)}: must be SIGNAL${separator}VALUE`);
    const name = part.slice(0, at).trim();
    const signal = signals.find((known) => known === name);
    if (signal === undefined) throw new Error(`unsupported eviction signal ${name}`);
    pairs.set(signal, part.slice(at + 1).trim());
  }
  return pairs;
}

function parseAmount(description: string, text: string): Amount {
  const percent = /^(\d+(?:\.\d+)?)%$/.exec(text)?.[1];
  const quantity = tryParseQuantity(text);
  const amount =
    percent === undefined ? quantity && { quantity: integerValue(quantity) } : { percent: Number(percent) };
  const value = amount === undefined ? 0 : "percent" in amount ? amount.percent : amount.quantity;
  if (amount === undefined || value <= 0) throw new Error(`${description} must be positive: ${text}`);
  return amount;
}

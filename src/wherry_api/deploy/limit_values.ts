/** The values of `--memory` and `--cpus`, and their bounds. It imports nothing, so that the console can load it. */

/** Docker starts a container in 6 MiB, but hardly a program runs in it. */
export const minMemoryMib = 16;
export const minCpus = 0.01;

/** In powers of 1024, as in Docker. Undefined if `text` is not a number with the unit M or G. */
export function mebibytesOf(text: string): number | undefined {
  const [, amount, unit = ""] = /^(\d{1,9}(?:\.\d+)?) ?([mg])i?b?$/i.exec(text) ?? [];
  return amount === undefined ? undefined : Math.floor(Number(amount) * (/g/i.test(unit) ? 1024 : 1));
}

export const cpusOf = (text: string): number | undefined =>
  /^(\d{1,6}|\d{0,6}\.\d{1,3})$/.test(text) ? Number(text) : undefined;

export const isMemoryLimit = (text: string): boolean => (mebibytesOf(text) ?? 0) >= minMemoryMib;
export const isCpuLimit = (text: string): boolean => (cpusOf(text) ?? 0) >= minCpus;

/** GET returns `LimitBounds` to every user. A server that lacks the route does not know the two settings. */
export const limitBoundsPath = "/wherry/v1/limit-bounds";

export interface LimitBounds {
  /** The most cores that one node has, or zero. */
  readonly cpus: number;
  /** The most memory that one node has. It bounds only reservations, because a limit covers swap. Absent in 0.6.0. */
  readonly memoryBytes?: number | undefined;
}

import type * as z from "zod/mini";
import { isRecord } from "../../lib/record.ts";

export interface SpecProblem {
  readonly problem: string;
  /** True if Traefik rejects the value too. Otherwise Wherry only lacks the feature. */
  readonly isMalformed: boolean;
}

export const malformed = (problem: string): SpecProblem => ({ problem, isMalformed: true });
export const unsupported = (problem: string): SpecProblem => ({ problem, isMalformed: false });

/** Whether the value is one of Go's zero values, which Traefik cannot tell from an absent one. */
export const isUnset = (value: unknown): boolean =>
  typeof value === "object" && value !== null ? Object.values(value).every(isUnset) : !value;

/** Parses options. One that the schema lacks is a problem unless it is unset, because it may restrict access. */
export function readOptions<T extends z.ZodMiniObject>(
  schema: T,
  value: unknown,
  at: string,
): { readonly options: z.infer<T> } | SpecProblem {
  if (!isRecord(value)) return malformed(`${at} must be a map`);
  const entries = Object.entries(value).filter(([, option]) => option !== null);
  const parsed = schema.safeParse(Object.fromEntries(entries), { reportInput: true });
  if (!parsed.success) {
    const { path = [], input, message } = parsed.error.issues[0] ?? {};
    const field = [at, ...path.map(String)].join(".");
    return malformed(input === undefined ? `${field} is missing` : `${field} ${message}`);
  }
  const [unknown] = entries.find(([name, option]) => !Object.hasOwn(schema.shape, name) && !isUnset(option)) ?? [];
  return unknown === undefined ? { options: parsed.data } : unsupported(`${at}.${unknown} is not supported`);
}

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { z } from "zod";

const KnownFailure = z.strictObject({
  cause: z.enum(["limit", "difference", "machine"]),
  reason: z.string(),
  /** False if the tests cannot even start, and would only wait for their timeouts. */
  run: z.boolean().default(true),
  /** Parts of test names. */
  tests: z.string().min(1).array().min(1),
});
export type KnownFailure = z.infer<typeof KnownFailure>;

export const readKnownFailures = (): KnownFailure[] =>
  KnownFailure.array().parse(parse(readFileSync(join(import.meta.dirname, "known_failures.yaml"), "utf8")));

/** No entry excuses a test of the conformance set. */
export function knownFailureOf(name: string, known: readonly KnownFailure[]): KnownFailure | undefined {
  if (name.includes("[Conformance]")) return undefined;
  return known.find(({ tests }) => tests.some((part) => name.includes(part)));
}

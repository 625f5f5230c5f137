import { expect, test } from "bun:test";
import type { Secret } from "../../kinds/core/secret.ts";
import {
  bootstrapTokenSecret,
  caHash,
  formatJoinToken,
  joinTokenProblem,
  parseJoinToken,
  randomTokenCharacters,
} from "./bootstrap_token.ts";

const nowMs = Date.UTC(2026, 0, 1);
const tokenSecret = (id: string, secret: string, expiresAt: string, overrides: Partial<Secret> = {}): Secret => {
  const { stringData = {}, ...rest } = bootstrapTokenSecret(id, secret, expiresAt, "a test");
  return {
    ...rest,
    data: Object.fromEntries(Object.entries(stringData).map(([key, text]) => [key, btoa(text)])),
    ...overrides,
  };
};

test("a join token round-trips through its text form, and malformed text is rejected", () => {
  const token = { caSha256: caHash("PEM\n"), id: "abc123", secret: "0123456789abcdef" };
  const text = formatJoinToken(token);
  expect(parseJoinToken(` ${text}\n`)).toEqual(token);
  expect(caHash("PEM")).toBe(token.caSha256);
  for (const malformedText of ["", text.slice(1), `${text}0`, text.replace("w1", "w2"), text.toUpperCase()])
    expect(parseJoinToken(malformedText)).toBeUndefined();
});

test("accepts only an unexpired join token with the correct secret", () => {
  const secret = "0123456789abcdef";
  const valid = tokenSecret("abc123", secret, "2026-01-02T00:00:00Z");
  expect(joinTokenProblem(valid, secret, nowMs)).toBeUndefined();
  expect(joinTokenProblem(valid, "0123456789abcdee", nowMs)).toContain("is unknown");
  expect(joinTokenProblem(undefined, secret, nowMs)).toContain("is unknown");
  expect(joinTokenProblem(undefined, "", nowMs)).toContain("is unknown");
  expect(joinTokenProblem(tokenSecret("abc123", secret, "2026-01-01T00:00:00Z"), secret, nowMs)).toContain("expired");
  expect(joinTokenProblem(tokenSecret("abc123", secret, "soon"), secret, nowMs)).toContain("expired");
  expect(joinTokenProblem(tokenSecret("abc123", secret, "", { type: "Opaque" }), secret, nowMs)).toContain(
    "is unknown",
  );
  const { "usage-bootstrap-wherry-join": _, ...data } = valid.data ?? {};
  expect(joinTokenProblem({ ...valid, data }, secret, nowMs)).toContain("not a join token");
});

test("token characters are drawn evenly from the alphabet", () => {
  let next = 0;
  const text = randomTokenCharacters(252, (count) => Uint8Array.from({ length: count }, () => next++ % 256));
  const counts = new Map<string, number>();
  for (const char of text) counts.set(char, (counts.get(char) ?? 0) + 1);
  expect([...counts.values()]).toEqual(Array.from({ length: 36 }, () => 7));
});

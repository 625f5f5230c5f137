import { expect, test } from "bun:test";
import { describeError } from "./log.ts";

test("describeError includes each cause exactly once", () => {
  const cause = new Error("connect ECONNREFUSED 192.0.2.7:2379");
  expect(describeError(new Error("Cannot read the keys", { cause }))).toBe(
    "Cannot read the keys: connect ECONNREFUSED 192.0.2.7:2379",
  );
  const wrapped = new Error(`Cannot connect: ${cause.message}`, { cause });
  expect(describeError(wrapped)).toBe("Cannot connect: connect ECONNREFUSED 192.0.2.7:2379");
  expect(describeError(new Error(`Cannot start: ${wrapped.message}`, { cause: wrapped }))).toBe(
    "Cannot start: Cannot connect: connect ECONNREFUSED 192.0.2.7:2379",
  );
  expect(describeError("text")).toBe("text");
});

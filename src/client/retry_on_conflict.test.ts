import { expect, test } from "bun:test";
import { ApiFailure } from "../console/app/api.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { retryOnConflict } from "./retry_on_conflict.ts";

test.each([
  ["a conflict", new StatusError(409, "Conflict", "changed"), [1, 2, 3]],
  ["an object that was created meanwhile", new StatusError(409, "AlreadyExists", "exists"), [1, 2, 3]],
  ["a conflict in the web console", new ApiFailure(409, "changed", [], "Conflict"), [1, 2, 3]],
  ["a 409 with another reason", new StatusError(409, "VersionTooOld", "too old"), [1]],
  ["any other error", new Error("Conflict"), [1]],
])("only a lost race is retried, and the last error is thrown: %s", async (_, error, expected) => {
  const attempts: number[] = [];
  const write = async (attempt: number) => {
    attempts.push(attempt);
    throw error;
  };
  await expect(retryOnConflict(write, 3)).rejects.toBe(error);
  expect(attempts).toEqual(expected);
});

test("the result of the first attempt that succeeds is returned", async () => {
  const write = async (attempt: number) => {
    if (attempt < 2) throw new StatusError(409, "Conflict", "changed");
    return attempt;
  };
  expect(await retryOnConflict(write)).toBe(2);
});

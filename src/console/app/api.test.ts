import { expect, test } from "bun:test";
import { ApiFailure, withRetries } from "./api.ts";

test("temporary failures are retried, and other errors are not", async () => {
  const attemptsAfterFailures = (...statuses: readonly number[]) => {
    let attempts = 0;
    const request = async () => {
      const status = statuses[attempts++];
      if (status !== undefined) throw new ApiFailure(status, `HTTP ${status}`);
      return attempts;
    };
    return withRetries(request);
  };
  // Status 0 means that the server is unreachable.
  expect(await attemptsAfterFailures(0, 503)).toBe(3);
  await expect(attemptsAfterFailures(0, 401)).rejects.toThrow("HTTP 401");
});

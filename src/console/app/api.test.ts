import { expect, test } from "bun:test";
import { ApiFailure, withRetries } from "./api.ts";

test("what the server cannot answer for a moment is asked again, what it refuses is not", async () => {
  const answers = (...statuses: readonly number[]) => {
    let asked = 0;
    const ask = async () => {
      const status = statuses[asked++];
      if (status !== undefined) throw new ApiFailure(status, `HTTP ${status}`);
      return asked;
    };
    return withRetries(ask);
  };
  expect(await answers(0, 503)).toBe(3);
  await expect(answers(0, 401)).rejects.toThrow("HTTP 401");
});

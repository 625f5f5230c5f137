import { expect, test } from "bun:test";
import { webhookDeniedError } from "./webhook_review.ts";

test("a denial is reported even if its status contains an integer above 2^53", () => {
  const error = webhookDeniedError("guard.example.com", {
    message: "too many",
    details: { retryAfterSeconds: 9007199254740993n },
  });
  expect(error.message).toBe('admission webhook "guard.example.com" denied the request: too many');
});

import { expect, test } from "bun:test";
import { webhookDenied } from "./webhook_review.ts";

test("a refusal is told though its status holds an integer beyond 2^53", () => {
  const error = webhookDenied("guard.example.com", {
    message: "too many",
    details: { retryAfterSeconds: 9007199254740993n },
  });
  expect(error.message).toBe('admission webhook "guard.example.com" denied the request: too many');
});

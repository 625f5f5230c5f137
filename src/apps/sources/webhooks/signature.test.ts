import { expect, test } from "bun:test";
import type { Provider } from "../definition/webhook.ts";
import { createVerifier } from "./signature.ts";

/** Returns a fingerprint that identifies the webhook delivery, or undefined if the delivery is not authentic. */
function verify(provider: Provider, headers: Record<string, string>, secret: string, body: string) {
  const verifier = createVerifier(provider, new Headers(headers), secret);
  for (const byte of Buffer.from(body)) verifier.update(Uint8Array.of(byte));
  return verifier.finish();
}

// Test vectors from GitHub's page "Validating webhook deliveries" and from the Standard Webhooks test suite.
const digest = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
const githubSecretAndBody = ["It's a Secret to Everybody", "Hello, World!"] as const;
const standardHeaders = {
  "webhook-id": "msg_p5jXN8AQM9LWM0D4loKWxJek",
  "webhook-timestamp": "1614265330",
  "webhook-signature": "v1,b3RoZXI= v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
};

test.each<[Provider, Record<string, string>, string, string]>([
  ["github", { "x-hub-signature-256": `sha256=${digest}` }, ...githubSecretAndBody],
  ["gitea", { "x-gitea-signature": digest }, ...githubSecretAndBody],
  ["gitea", { "x-forgejo-signature": digest }, ...githubSecretAndBody],
  ["gitlab", standardHeaders, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", '{"test": 2432232314}'],
])("a signature of %s is valid only for its secret and body (%#)", (provider, headers, secret, body) => {
  expect(verify(provider, headers, secret, body)).toBeString();
  expect(verify(provider, headers, secret, `${body} `)).toBeUndefined();
  expect(verify(provider, headers, `${secret}abcd`, body)).toBeUndefined();
  expect(verify(provider, {}, secret, body)).toBeUndefined();
});

test("GitLab's secret token must match, and deliveries with the same idempotency key get the same fingerprint", () => {
  const send = (token: string, key: string) =>
    verify("gitlab", { "x-gitlab-token": token, "idempotency-key": key }, "secret", "{}");
  expect(send("secre", "1")).toBeUndefined();
  expect(send("secret", "1")).toBe(send("secret", "1"));
  expect(send("secret", "2")).not.toBe(send("secret", "1"));
});

test("a correct GitLab secret token is accepted even if the request is also signed with an unknown key", () => {
  const secret = `whsec_${"a".repeat(32)}`;
  expect(verify("gitlab", { ...standardHeaders, "x-gitlab-token": secret }, secret, "{}")).toBeString();
});

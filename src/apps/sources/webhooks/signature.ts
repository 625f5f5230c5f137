/** Authenticates a webhook delivery while its body arrives, so that the body does not have to be held in memory. */
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { Provider } from "../definition/webhook.ts";

export interface Verifier {
  update(chunk: Uint8Array): void;
  /**
   * Returns the delivery's fingerprint, or undefined if the delivery is not authentic. A repeated delivery has the same
   * fingerprint, so the caller can detect replays.
   */
  finish(): string | undefined;
}

const sha256 = (text: string) => createHash("sha256").update(text).digest();

/** Compares in constant time. */
export const equalSecrets = (a: string, b: string): boolean => timingSafeEqual(sha256(a), sha256(b));

export function createVerifier(provider: Provider, headers: Headers, secret: string): Verifier {
  const header = (name: string) => headers.get(name) ?? "";
  if (provider !== "gitlab") {
    // The fingerprint depends only on the signed body. The delivery ID is left out because it is not signed, so an
    // attacker could change it to make a replay look new.
    const giteaSignature = header("x-forgejo-signature") || header("x-gitea-signature");
    const signature = provider === "github" ? header("x-hub-signature-256") : `sha256=${giteaSignature}`;
    return hmacVerifier(secret, "", (digest) => equalSecrets(signature, `sha256=${digest.toString("hex")}`));
  }
  const hasSecretToken = equalSecrets(header("x-gitlab-token"), secret);
  if (!hasSecretToken && headers.has("webhook-signature") && secret.startsWith("whsec_")) {
    // GitLab's "signing token" follows the Standard Webhooks specification.
    const key = Buffer.from(secret.slice("whsec_".length), "base64");
    const signatures = key.length < 16 ? [] : header("webhook-signature").split(" ", 10);
    const verifier = hmacVerifier(key, `${header("webhook-id")}.${header("webhook-timestamp")}.`, (digest) =>
      signatures.some((signature) => equalSecrets(signature, `v1,${digest.toString("base64")}`)),
    );
    // Use the webhook ID as the fingerprint, because a retry keeps its ID but gets a new timestamp and signature.
    return { ...verifier, finish: () => verifier.finish() && fingerprintOf(sha256(header("webhook-id"))) };
  }
  // With GitLab's "secret token", the body is not signed: the header contains the secret itself, so `hasSecretToken`
  // decides whether the delivery is authentic. The HMAC only provides the fingerprint.
  const id = header("idempotency-key") || header("x-gitlab-event-uuid");
  return hmacVerifier(secret, id, () => hasSecretToken);
}

const fingerprintOf = (digest: Buffer) => digest.toString("base64url", 0, 9);

function hmacVerifier(key: string | Buffer, prefix: string, isAuthentic: (digest: Buffer) => boolean): Verifier {
  const hmac = createHmac("sha256", key).update(prefix);
  return {
    update: (chunk) => void hmac.update(chunk),
    finish() {
      const digest = hmac.digest();
      return isAuthentic(digest) ? fingerprintOf(digest) : undefined;
    },
  };
}

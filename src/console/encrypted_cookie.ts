/** An encrypted cookie that scripts cannot read, and that only the cluster's servers can decrypt or create. */
import { createCipheriv, createDecipheriv, hkdfSync } from "node:crypto";
import { z } from "zod";
import type { Clock } from "../env/clock.ts";
import type { Random } from "../env/random.ts";

export interface CookieKeyOptions {
  /**
   * The cluster CA's private key in PEM format. All servers have this key, so the cookie's encryption key is derived
   * from it.
   */
  readonly caKeyPem: string;
  readonly clock: Clock;
  readonly random: Random;
}

export interface CookieSpec<T> {
  /**
   * The cookie's name. Browsers accept a cookie with the `__Host-` prefix only from the host itself, and only over
   * HTTPS.
   */
  readonly name: `__Host-${string}`;
  /** A label for key derivation, so that each kind of cookie has a separate encryption key. */
  readonly purpose: string;
  readonly maxAgeSeconds: number;
  readonly sameSite: "Strict" | "Lax";
  /** The schema that validates the decrypted content. */
  readonly contentSchema: z.ZodType<T>;
}

const nonceBytes = 12;
const tagBytes = 16;
/** `endsMs` is the expiry time in Unix milliseconds. It is encrypted together with the content. */
const Expiry = z.object({ endsMs: z.number() });

export class EncryptedCookie<T extends object> {
  readonly #spec: CookieSpec<T>;
  readonly #key: Uint8Array;
  readonly #options: CookieKeyOptions;

  constructor(spec: CookieSpec<T>, options: CookieKeyOptions) {
    this.#spec = spec;
    this.#options = options;
    this.#key = new Uint8Array(hkdfSync("sha256", options.caKeyPem, "", spec.purpose, 32));
  }

  /** Returns the Set-Cookie value that stores `content`. */
  creationHeader(content: T, maxAgeSeconds = this.#spec.maxAgeSeconds): string {
    const { clock, random } = this.#options;
    const nonce = random.bytes(nonceBytes);
    const cipher = createCipheriv("aes-256-gcm", this.#key, nonce);
    const text = JSON.stringify({ ...content, endsMs: clock.now() + maxAgeSeconds * 1000 });
    const encrypted = Buffer.concat([cipher.update(text), cipher.final()]);
    return this.#setCookieHeader(
      Buffer.concat([nonce, cipher.getAuthTag(), encrypted]).toString("base64url"),
      maxAgeSeconds,
    );
  }

  /** The Set-Cookie value that deletes the cookie. */
  get deletionHeader(): string {
    return this.#setCookieHeader("", 0);
  }

  /** Returns the cookie's decrypted content, or undefined if the cookie is missing, invalid or expired. */
  read(request: Request): (T & z.infer<typeof Expiry>) | undefined {
    const { name, contentSchema } = this.#spec;
    const header = request.headers.get("cookie") ?? "";
    const ownCookie = header.split(/; */).find((cookie) => cookie.startsWith(`${name}=`));
    if (ownCookie === undefined) return undefined;
    const bytes = Buffer.from(ownCookie.slice(name.length + 1), "base64url");
    if (bytes.length <= nonceBytes + tagBytes) return undefined;
    try {
      const decipher = createDecipheriv("aes-256-gcm", this.#key, bytes.subarray(0, nonceBytes));
      decipher.setAuthTag(bytes.subarray(nonceBytes, nonceBytes + tagBytes));
      const text = Buffer.concat([decipher.update(bytes.subarray(nonceBytes + tagBytes)), decipher.final()]);
      const decrypted: unknown = JSON.parse(text.toString());
      const { endsMs } = Expiry.parse(decrypted);
      return endsMs > this.#options.clock.now() ? { ...contentSchema.parse(decrypted), endsMs } : undefined;
    } catch {
      // The cookie belongs to another cluster, or was modified.
      return undefined;
    }
  }

  #setCookieHeader(value: string, seconds: number): string {
    const { name, sameSite } = this.#spec;
    return `${name}=${value}; Max-Age=${seconds}; Path=/; Secure; HttpOnly; SameSite=${sameSite}`;
  }
}

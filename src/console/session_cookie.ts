/**
 * The session cookie of a signed-in user. Browsers send a cookie to every port of a host, so any other HTTPS
 * application at the console's address receives it too. The cookie is therefore valid only together with a session key,
 * which the page keeps in localStorage.
 */
import { hash, timingSafeEqual } from "node:crypto";
import { z } from "zod";
import type { Random } from "../env/random.ts";
import { type CookieKeyOptions, EncryptedCookie } from "./encrypted_cookie.ts";

const Content = z.object({ token: z.string(), key: z.string() });

export interface Session {
  /** A hash of the session key. */
  readonly id: string;
  readonly token: string;
  /** When the cookie expires, in Unix milliseconds. */
  readonly endsMs: number;
}

export class SessionCookie {
  readonly #cookie: EncryptedCookie<z.infer<typeof Content>>;
  readonly #random: Random;

  constructor(options: CookieKeyOptions) {
    // Versions before 0.2.1 do not check the session key, so they must not be able to decrypt this cookie. The "2" in
    // `purpose` ensures that, because the encryption key is derived from `purpose`.
    const spec = { purpose: "wherry console session 2", maxAgeSeconds: 12 * 3600, contentSchema: Content };
    this.#cookie = new EncryptedCookie({ ...spec, name: "__Host-wherry", sameSite: "Strict" }, options);
    this.#random = options.random;
  }

  /** Creates a session, by default of twelve hours. Returns the Set-Cookie value, and the key that goes with it. */
  create(token: string, maxAgeSeconds?: number): { readonly cookie: string; readonly key: string } {
    const key = this.#random.bytes(16).toHex();
    return { cookie: this.#cookie.creationHeader({ token, key }, maxAgeSeconds), key };
  }

  /** The value of Set-Cookie that signs out. */
  get deletionHeader(): string {
    return this.#cookie.deletionHeader;
  }

  /** The session of a valid cookie. That alone does not authenticate the request, which also needs the session key. */
  read(request: Request): Session | undefined {
    const content = this.#cookie.read(request);
    return (
      content && { id: hash("sha256", content.key, "hex").slice(0, 32), token: content.token, endsMs: content.endsMs }
    );
  }

  /** The user's token, if the request has a valid cookie and `key` belongs to that cookie. */
  tokenOf(request: Request, key: string | undefined): string | undefined {
    if (key === undefined) return undefined;
    const session = this.#cookie.read(request);
    if (session === undefined) return undefined;
    const actual = Buffer.from(key);
    const expected = Buffer.from(session.key);
    return actual.length === expected.length && timingSafeEqual(actual, expected) ? session.token : undefined;
  }
}

export const createSessionCookie = (options: CookieKeyOptions): SessionCookie => new SessionCookie(options);

/** Whether browsers accept the cookie. They silently drop one that is longer than 4096 bytes (RFC 6265, 6.1). */
export const fitsCookieSizeLimit = (setCookie: string) => setCookie.length <= 4096;

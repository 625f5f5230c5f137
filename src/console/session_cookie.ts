/** The session of a signed-in user. */
import { z } from "zod";
import { type CookieKeyOptions, EncryptedCookie } from "./encrypted_cookie.ts";

const Session = z.object({ token: z.string() });

export type SessionCookie = EncryptedCookie<z.infer<typeof Session>>;

export function sessionCookie(options: CookieKeyOptions): SessionCookie {
  const form = { purpose: "wherry console session 1", lastsSeconds: 12 * 3600, content: Session };
  return new EncryptedCookie({ ...form, name: "__Host-wherry", sameSite: "Strict" }, options);
}

/** Browsers drop a longer one without a word (RFC 6265, 6.1). */
export const fitsBrowsers = (setCookie: string) => setCookie.length <= 4096;

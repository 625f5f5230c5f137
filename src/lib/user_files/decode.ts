import { legacyHookDecode } from "@exodus/bytes/encoding-browser.js";

/**
 * Turns a user's file into text, by the WHATWG's "decode": UTF-8, unless a byte order mark names UTF-16, as after
 * PowerShell's `>`. The mark is dropped, and an invalid byte becomes U+FFFD.
 */
export const decodeFile = (bytes: Uint8Array): string => legacyHookDecode(bytes);

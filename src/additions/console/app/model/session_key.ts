/**
 * Where the page stores and sends the session key. The session cookie is valid only together with this key: see
 * ../../session_cookie.ts.
 */

/** The item in localStorage, which is separate for each port and shared by all tabs. */
export const keyItem = "wherry-session-key";

export const keyHeader = "x-wherry-console";

/** A WebSocket cannot have headers, so it offers a subprotocol that consists of this prefix and the key. */
export const keyProtocol = "wherry-session-key.";

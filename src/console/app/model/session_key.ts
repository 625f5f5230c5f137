/**
 * Constants for storing and sending the session key, a secret that the page sends with every request. The session
 * cookie is valid only together with this key. See ../../session_cookie.ts.
 */

/**
 * The name of the localStorage item that holds the session key. All tabs of the console share localStorage. Unlike a
 * cookie, it is not visible to other ports of the same host.
 */
export const sessionKeyStorageName = "wherry-session-key";

export const sessionKeyHeader = "x-wherry-console";

/**
 * The session key is appended to this prefix and sent as a WebSocket subprotocol, because a browser cannot set headers
 * on a WebSocket.
 */
export const sessionKeyProtocolPrefix = "wherry-session-key.";

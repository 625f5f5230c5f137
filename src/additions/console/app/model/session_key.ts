/**
 * Constants for storing and sending the session key, a secret that the page sends with every request. The session
 * cookie is valid only together with this key. See ../../session_cookie.ts.
 */

/**
 * The name of the localStorage item that holds the key. localStorage is separate for each port and shared by all tabs.
 */
export const keyItem = "wherry-session-key";

export const keyHeader = "x-wherry-console";

/**
 * The prefix of the WebSocket subprotocol that carries the key, because a browser cannot set headers on a WebSocket.
 */
export const keyProtocol = "wherry-session-key.";

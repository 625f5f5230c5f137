/** The real WebSocket clients. */

import { WebSocket } from "ws";
import { toNodeHeader, type WebSocketClient, type WebSocketClientConnection, WebSocketRejected } from "../../http.ts";
import { caOptions } from "../pki/trust.ts";
import { proxyFor } from "./proxy_from_env.ts";

/** The number of buffered bytes above which backpressure applies, for both sending and receiving. */
const maxBufferedBytes = 1 << 20;

/**
 * The WebSocket client for direct connections. It uses the ws package, which accepts PEM certificates and custom
 * headers on both Bun and Deno.
 */
export const realWebSocketClient: WebSocketClient = {
  async connect(url, options) {
    const { protocols, headers = {}, tls = {} } = options;
    const headerEntries = Object.entries(headers).map(([name, value]) => [name, toNodeHeader(value)] as const);
    // On Bun, use Wherry's own WebSocket client if a header is repeated. Bun's client joins the values with commas,
    // which would merge two impersonated groups into one.
    const repeatsHeader = "Bun" in globalThis && headerEntries.some(([, value]) => Array.isArray(value));
    if (repeatsHeader || tls.serverName !== undefined)
      return (await import("./websocket_upgrade.ts")).connectWebSocketViaRelay(url, options);
    return new Promise((resolve, reject) => {
      const socket = new WebSocket(url, [...protocols], {
        headers: Object.fromEntries(headerEntries),
        ...caOptions(tls.caPem),
        ...(tls.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
        ...(tls.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
        ...(tls.insecureSkipVerify === true ? { rejectUnauthorized: false } : {}),
      });
      // Attach the listeners before "open", because the first frames may arrive with the handshake response.
      const connection = connectionOf(socket);
      socket.once("open", () => resolve(connection));
      socket.once("error", reject);
      socket.once("unexpected-response", (_request, response) => {
        let body = "";
        response.on("data", (chunk: Buffer) => {
          body += chunk.toString();
        });
        response.on("end", () => reject(new WebSocketRejected(url, response.statusCode ?? 0, body)));
      });
    });
  },
};

/** The WebSocket client for CLI commands. It honours the proxy environment variables (see proxy_from_env.ts). */
export const cliWebSocketClient: WebSocketClient = {
  async connect(url, options) {
    if (proxyFor(url.replace(/^ws/, "http"), process.env) === undefined)
      return realWebSocketClient.connect(url, options);
    const { cliHttpRelay: httpRelay } = await import("./relay.ts");
    return (await import("./websocket_upgrade.ts")).connectWebSocketViaRelay(url, options, httpRelay);
  },
};

function connectionOf(socket: WebSocket): WebSocketClientConnection {
  const unreadFrames: Uint8Array[] = [];
  let unreadBytes = 0;
  let closing = false;
  let ended = false;
  let wake: () => void = () => undefined;
  const closed = new Promise<{ code: number; reason: string }>((resolve) => {
    socket.on("close", (code, reason) => {
      ended = true;
      wake();
      resolve({ code, reason: reason?.toString() ?? "" });
    });
  });
  socket.on("error", () => undefined);
  socket.on("message", (frame) => {
    const bytes = Array.isArray(frame) ? Buffer.concat(frame) : new Uint8Array(frame);
    unreadFrames.push(bytes);
    unreadBytes += bytes.length;
    if (unreadBytes > maxBufferedBytes && !closing) socket.pause();
    wake();
  });
  return {
    get protocol() {
      return socket.protocol;
    },
    closed,
    send: (frame) =>
      new Promise((resolve) => {
        const done = () => resolve();
        if (socket.readyState !== WebSocket.OPEN) return done();
        // A send error is ignored, because `messages` reports that the connection closed.
        socket.send(frame, done);
        if (socket.bufferedAmount < maxBufferedBytes) done();
      }),
    messages: (async function* () {
      for (;;) {
        const frame = unreadFrames.shift();
        if (frame !== undefined) {
          unreadBytes -= frame.length;
          if (socket.isPaused && unreadBytes <= maxBufferedBytes / 2) socket.resume();
          yield frame;
        } else if (ended) return;
        else
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
    })(),
    close(code, reason) {
      // Keep reading, because the peer's close frame arrives only after all the data that the peer has already sent.
      closing = true;
      socket.resume();
      socket.close(code, reason);
    },
  };
}

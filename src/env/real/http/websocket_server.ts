/** Accepts WebSocket connections on the HTTP server. */

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type RawData, type WebSocket, WebSocketServer } from "ws";
import type { WebSocketAccept, WebSocketConnection } from "../../http.ts";

/** The maximum size of an incoming message. Real messages are much smaller: kubectl sends at most 32 KiB. */
const maxMessageBytes = 4 * 1024 * 1024;
/**
 * The number of unread bytes above which the connection is paused, so that a slow consumer applies backpressure to the
 * client.
 */
const highWaterBytes = 256 * 1024;

const negotiatedProtocols = new WeakMap<IncomingMessage, string>();
const server = new WebSocketServer({ noServer: true, maxPayload: maxMessageBytes, perMessageDeflate: false });
server.on("headers", (headers, request) => {
  const protocol = negotiatedProtocols.get(request);
  if (protocol !== undefined && protocol !== "") headers.push(`Sec-WebSocket-Protocol: ${protocol}`);
});

/** Completes the handshake and calls `accept.serve`. Resolves when that call finishes or the socket closes. */
export function acceptWebSocket(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  accept: WebSocketAccept,
): Promise<void> {
  negotiatedProtocols.set(request, accept.protocol);
  // The ws library cannot parse the subprotocol "SPDY/3.1+portforward.k8s.io", because it contains a slash. Delete the
  // request header so that ws does not see it. The "headers" listener above adds the negotiated subprotocol to the
  // response instead.
  delete request.headers["sec-websocket-protocol"];
  return new Promise((resolve, reject) => {
    socket.once("close", resolve);
    server.handleUpgrade(request, socket, head, (webSocket) => {
      const connection = connectionOf(webSocket, accept);
      accept.serve(connection).then(
        () => resolve(),
        (error) => {
          connection.close(1011, "internal error");
          reject(error);
        },
      );
    });
  });
}

function connectionOf(webSocket: WebSocket, { protocol, sendsText = false }: WebSocketAccept): WebSocketConnection {
  const frames: Uint8Array[] = [];
  let unreadBytes = 0;
  let ended = false;
  let wake: (() => void) | undefined;

  webSocket.on("message", (data: RawData) => {
    const frame = bytesOf(data);
    frames.push(frame);
    unreadBytes += frame.length;
    if (unreadBytes > highWaterBytes) webSocket.pause();
    wake?.();
  });
  const end = () => {
    ended = true;
    wake?.();
  };
  webSocket.once("close", end);
  webSocket.once("error", end);

  async function* messages(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const frame = frames.shift();
      if (frame) {
        unreadBytes -= frame.length;
        if (unreadBytes <= highWaterBytes && webSocket.isPaused) webSocket.resume();
        yield frame;
      } else if (ended) return;
      else {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        wake = undefined;
      }
    }
  }

  return {
    protocol,
    messages: messages(),
    send: (frame) =>
      new Promise((resolve) => {
        if (ended || webSocket.readyState !== webSocket.OPEN) return resolve();
        const onClose = () => resolve();
        webSocket.once("close", onClose);
        webSocket.send(frame, { binary: !sendsText }, () => {
          webSocket.off("close", onClose);
          resolve();
        });
      }),
    close(code, reason) {
      // Resume reading first, because a paused connection would never receive the peer's close frame.
      if (webSocket.isPaused) webSocket.resume();
      webSocket.close(code, reason);
    },
  };
}

function bytesOf(data: RawData): Uint8Array {
  if (Array.isArray(data)) return new Uint8Array(Buffer.concat(data));
  return data instanceof ArrayBuffer ? new Uint8Array(data) : new Uint8Array(data.buffer, data.byteOffset, data.length);
}

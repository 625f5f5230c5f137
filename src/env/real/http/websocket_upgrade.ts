import { createHash, randomBytes } from "node:crypto";
import { encodeClientFrame, opcodes, readServerFrames } from "../../../protocols/websocket/frames.ts";
import {
  type HttpRelay,
  type RawConnection,
  toNodeHeader,
  type WebSocketClientConnection,
  type WebSocketConnectOptions,
  WebSocketRejected,
} from "../../http.ts";
import { realHttpRelay } from "./relay.ts";

/** The GUID that a server appends to the client's key before hashing it (RFC 6455, section 1.3). */
const keySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/**
 * Opens a WebSocket through `relay`, an HTTP client that sends requests unchanged. Use this function if a header must
 * be sent several times, because Bun's built-in WebSocket client would join the values with commas.
 */
export async function connectWebSocketViaRelay(
  url: string,
  { protocols, headers = {}, tls }: WebSocketConnectOptions,
  relay: HttpRelay = realHttpRelay,
): Promise<WebSocketClientConnection> {
  const key = randomBytes(16).toString("base64");
  const repeatedHeaders = Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name, [toNodeHeader(value)].flat()]),
  );
  const response = await relay.send({
    url: url.replace(/^ws/, "http"),
    method: "GET",
    headers: new Headers({
      connection: "Upgrade",
      upgrade: "websocket",
      "sec-websocket-key": key,
      "sec-websocket-version": "13",
      ...(protocols.length === 0 ? {} : { "sec-websocket-protocol": protocols.join(", ") }),
    }),
    repeatedHeaders,
    body: null,
    ...(tls === undefined ? {} : { tls }),
    signal: new AbortController().signal,
  });
  const { upgradedConnection, status } = response;
  if (upgradedConnection === undefined)
    throw new WebSocketRejected(url, status, await new Response(response.body).text());
  const expected = createHash("sha1")
    .update(key + keySuffix)
    .digest("base64");
  if (response.headers.get("sec-websocket-accept") !== expected) {
    upgradedConnection.close();
    throw new Error(
      `Cannot open a WebSocket to ${url}: the server's Sec-WebSocket-Accept header does not match the request`,
    );
  }
  return connectionOver(upgradedConnection, response.headers.get("sec-websocket-protocol") ?? "");
}

/** The number of unread bytes above which reading pauses. */
const maxUnreadBytes = 1 << 20;

function connectionOver(raw: RawConnection, protocol: string): WebSocketClientConnection {
  const unreadMessages: Uint8Array[] = [];
  let unreadBytes = 0;
  let isClosing = false;
  let hasEnded = false;
  let wakeConsumer: () => void = () => undefined;
  let resumeReading: () => void = () => undefined;
  // A send error is ignored, because `messages` reports that the connection closed.
  const send = (opcode: number, payload: Uint8Array) =>
    raw.write(encodeClientFrame(opcode, payload, randomBytes(4))).catch(() => undefined);
  const close = (payload: Uint8Array) => {
    if (!isClosing) void send(opcodes.close, payload);
    isClosing = true;
    // Keep reading, because the peer's close frame arrives only after all the data that the peer has already sent.
    resumeReading();
  };

  /**
   * Reassembles and queues messages. Resolves to the peer's close code and reason, or to 1006 if the connection broke.
   */
  const readFrames = async () => {
    let fragments: Uint8Array[] = [];
    for await (const { opcode, isLast, payload } of readServerFrames(raw.input)) {
      if (opcode === opcodes.ping) await send(opcodes.pong, payload);
      else if (opcode === opcodes.close) {
        close(payload);
        const code = payload.length < 2 ? 1005 : new DataView(payload.buffer, payload.byteOffset).getUint16(0);
        return { code, reason: new TextDecoder().decode(payload.subarray(2)) };
      } else if (opcode !== opcodes.pong) {
        fragments.push(payload);
        if (!isLast) continue;
        unreadMessages.push(fragments.length === 1 ? payload : new Uint8Array(Buffer.concat(fragments)));
        unreadBytes += unreadMessages.at(-1)?.length ?? 0;
        fragments = [];
        wakeConsumer();
        if (unreadBytes > maxUnreadBytes && !isClosing)
          await new Promise<void>((resolve) => {
            resumeReading = resolve;
          });
      }
    }
    return { code: 1006, reason: "" };
  };
  const closed = readFrames()
    .catch(() => ({ code: 1006, reason: "" }))
    .finally(() => {
      hasEnded = true;
      wakeConsumer();
      raw.end();
    });

  async function* messages(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const message = unreadMessages.shift();
      if (message !== undefined) {
        unreadBytes -= message.length;
        if (unreadBytes <= maxUnreadBytes / 2) resumeReading();
        yield message;
      } else if (hasEnded) return;
      else
        await new Promise<void>((resolve) => {
          wakeConsumer = resolve;
        });
    }
  }
  return {
    protocol,
    messages: messages(),
    closed,
    send: (frame) => send(opcodes.binary, frame),
    close(code, reason = "") {
      close(Uint8Array.of(code >> 8, code & 0xff, ...new TextEncoder().encode(reason)));
    },
  };
}

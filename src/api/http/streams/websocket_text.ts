/**
 * Supports the WebSocket text frames that Kubernetes offers to browsers. Watches use text frames, and so do the base64
 * variants of the pod stream protocols. In the base64 variants, a frame is the channel number as an ASCII digit
 * followed by the base64 payload.
 */
import {
  notifyWritten,
  setResponseAborter,
  type WebSocketAccept,
  type WebSocketConnection,
} from "../../../env/http.ts";

const base64Protocol = "base64.binary.k8s.io";
/** The subprotocols for logs. */
export const logProtocols: readonly string[] = ["binary.k8s.io", base64Protocol, ""];

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const digitZero = 0x30;

/**
 * Streams a response body over a WebSocket, with one frame per chunk. The first `skipBytes` bytes of each chunk are
 * dropped.
 */
export function streamBodyOverWebSocket(
  response: Response,
  protocol: string,
  frameType: "bytes" | "text",
  skipBytes = 0,
): WebSocketAccept {
  const isBase64 = frameType === "bytes" && protocol === base64Protocol;
  return {
    protocol,
    sendsText: isBase64 || frameType === "text",
    async serve(connection) {
      setResponseAborter(response, () => connection.close(1013, "the client is not reading"));
      void drain(connection.messages);
      // When the connection closes, the request is aborted. That ends the response body, and with it this loop.
      for await (const chunk of response.body ?? []) {
        const piece = chunk.subarray(skipBytes);
        await connection.send(isBase64 ? encoder.encode(piece.toBase64()) : piece);
      }
      connection.close(1000);
      notifyWritten(response);
    },
  };
}

/** Drains incoming messages. Otherwise they would stall the connection, and a disconnect would go unnoticed. */
async function drain(messages: WebSocketConnection["messages"]): Promise<void> {
  for await (const _ of messages);
}

/**
 * Maps a base64 protocol such as "v4.base64.channel.k8s.io" to its binary variant. Returns undefined for other
 * protocols.
 */
function binaryVariantOf(protocol: string): string | undefined {
  return protocol.includes("base64.channel.") ? protocol.replace("base64.", "") : undefined;
}

/** Adds the base64 variant of each channel protocol. v5 has no base64 variant. */
export function withBase64Variants(protocols: readonly string[]): readonly string[] {
  const base64Variants = protocols.flatMap((protocol) =>
    protocol.endsWith("channel.k8s.io") && !protocol.startsWith("v5.")
      ? [protocol.replace("channel.k8s.io", "base64.channel.k8s.io")]
      : [],
  );
  return [...protocols, ...base64Variants];
}

/**
 * Accepts a WebSocket with a channel protocol. If the protocol is a base64 variant, frames are converted, so that
 * `serve` always sees binary frames.
 */
export function acceptChannels(
  protocol: string,
  serve: (connection: WebSocketConnection) => Promise<void>,
): WebSocketAccept {
  const binary = binaryVariantOf(protocol);
  if (binary === undefined) return { protocol, serve };
  return { protocol, sendsText: true, serve: (connection) => serve(wrapBase64Connection(connection, binary)) };
}

function wrapBase64Connection(connection: WebSocketConnection, protocol: string): WebSocketConnection {
  return {
    protocol,
    send: (frame) => connection.send(encoder.encode(`${frame[0] ?? 0}${frame.subarray(1).toBase64()}`)),
    messages: binaryMessages(connection),
    close: (code, reason) => connection.close(code, reason),
  };
}

async function* binaryMessages(connection: WebSocketConnection): AsyncGenerator<Uint8Array> {
  for await (const message of connection.messages) {
    let payload: Uint8Array;
    try {
      payload = Uint8Array.fromBase64(decoder.decode(message.subarray(1)));
    } catch {
      connection.close(1007, "a frame is not base64");
      return;
    }
    const frame = new Uint8Array(payload.length + 1);
    frame[0] = (message[0] ?? digitZero) - digitZero;
    frame.set(payload, 1);
    yield frame;
  }
}

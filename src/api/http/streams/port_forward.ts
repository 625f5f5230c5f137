/**
 * Serves pods/portforward. Two protocols are supported:
 * - SPDY, with a pair of streams for each connection. kubectl 1.31 and later tunnel SPDY through a WebSocket.
 * - WebSocket channels, with two channels for each requested port.
 */

import type { WebSocketConnection } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import { SpdySession, type SpdyStream } from "../../../protocols/spdy/session.ts";
import type { ByteStream } from "../../../wherry_api/node/kubelet_request_handler.ts";

export const tunnelProtocol = "SPDY/3.1+portforward.k8s.io";
/** The stream protocol for plain SPDY. */
export const portStreamProtocol = "portforward.k8s.io";
export const portChannelProtocol = "v4.channel.k8s.io";
/**
 * Like v4, but the client can half-close a channel by sending [255, channel], as in exec. Port-forward over v5 is a
 * Wherry extension.
 */
export const halfClosingPortProtocol = "v5.channel.k8s.io";

/** Connects to a port of the pod. If it throws, the error's message is shown to the user. */
export type Dial = (port: number) => Promise<ByteStream>;

const encoder = new TextEncoder();
const maxQueuedBytes = 1 << 20;

/**
 * Serves port forwarding over SPDY until the client disconnects. `connection` is a WebSocket tunnel or a plain SPDY
 * connection.
 */
export async function serveSpdyPortForward(
  connection: Pick<WebSocketConnection, "send" | "messages" | "close">,
  dial: Dial,
): Promise<void> {
  /** A client opens each connection's error stream first. That stream is held here until the data stream arrives. */
  const errorStreamsByRequestId = new Map<string, SpdyStream>();
  const session = new SpdySession({
    send: (bytes) => connection.send(bytes),
    onStream(stream) {
      const requestId = stream.headers.get("requestid") ?? "";
      if (stream.headers.get("streamtype") === "error") {
        errorStreamsByRequestId.set(requestId, stream);
        return;
      }
      const errorStream = errorStreamsByRequestId.get(requestId);
      errorStreamsByRequestId.delete(requestId);
      // It fails only if the client has disconnected, and then nobody can be told.
      forward(stream, errorStream, Number(stream.headers.get("port")), dial).catch(() => undefined);
    },
  });
  try {
    // Copy each message. The parsed SPDY frames point into the message's buffer, and may still be queued when the next
    // message arrives.
    for await (const message of connection.messages) await session.receive(message.slice());
    connection.close(1000);
  } finally {
    session.close();
  }
}

/** Forwards one connection in both directions, then closes both streams. Errors are written to the error stream. */
async function forward(
  dataStream: SpdyStream,
  errorStream: SpdyStream | undefined,
  port: number,
  dial: Dial,
): Promise<void> {
  // Queue the writes behind the dial, because data may arrive before the connection to the pod is open.
  const podStreamPromise = dial(port);
  let pendingWrites: Promise<unknown> = podStreamPromise.catch(() => undefined);
  let queuedBytes = 0;
  dataStream.onData = (bytes) => {
    queuedBytes += bytes.length;
    pendingWrites = pendingWrites
      .then(async () => (await podStreamPromise).write(bytes))
      // Ignore write errors, which mean that the pod closed the connection. The read loop below then ends and reports
      // any error.
      .catch(() => undefined)
      .then(() => {
        queuedBytes -= bytes.length;
      });
    // Apply backpressure only if too much data is queued, because backpressure also stalls the session's other
    // connections.
    return queuedBytes > maxQueuedBytes ? pendingWrites.then(() => undefined) : undefined;
  };
  dataStream.onEnd = (wasReset) => {
    const closeOrHalfClose = async () => {
      const stream = await podStreamPromise;
      if (wasReset) stream.close();
      else stream.end();
    };
    void (wasReset ? closeOrHalfClose() : pendingWrites.then(closeOrHalfClose)).catch(() => undefined);
  };
  try {
    const stream = await podStreamPromise;
    for await (const bytes of stream.input) await dataStream.write(bytes);
    stream.close();
  } catch (error) {
    void podStreamPromise.then((stream) => stream.close()).catch(() => undefined);
    await errorStream?.write(encoder.encode(`error forwarding port ${port} to pod: ${describeError(error)}`));
  }
  await dataStream.end();
  await errorStream?.end();
}

/**
 * Serves port forwarding over WebSocket channels. For `ports[i]`, channel 2i carries the data and channel 2i+1 carries
 * errors. The first message on each channel is the port number as a little-endian uint16.
 */
export async function servePortChannels(
  connection: WebSocketConnection,
  ports: readonly number[],
  dial: Dial,
): Promise<void> {
  const send = (channel: number, bytes: Uint8Array) => {
    const frame = new Uint8Array(bytes.length + 1);
    frame[0] = channel;
    frame.set(bytes, 1);
    return connection.send(frame);
  };
  // Keep the connections as promises, because data may arrive before a connection to the pod is open.
  const streams = ports.map((port) => {
    const podStreamPromise = dial(port);
    // The error is handled below, after the port numbers have been sent.
    podStreamPromise.catch(() => undefined);
    return podStreamPromise;
  });
  const podToClientCopies = ports.map(async (port, index) => {
    const portBytes = Uint8Array.from([port & 255, port >> 8]);
    try {
      await send(2 * index, portBytes);
      await send(2 * index + 1, portBytes);
      const stream = await streams[index];
      if (!stream) return;
      for await (const bytes of stream.input) await send(2 * index, bytes);
    } catch (error) {
      await send(2 * index + 1, encoder.encode(`error forwarding port ${port} to pod: ${describeError(error)}`));
    }
  });
  const allPortsDone = Promise.allSettled(podToClientCopies).then(() => connection.close(1000));
  for await (const message of connection.messages) {
    const channel = message[0] ?? 0;
    if (channel === 255 && connection.protocol === halfClosingPortProtocol)
      void streams[(message[1] ?? 0) / 2]?.then((stream) => stream.end()).catch(() => undefined);
    if (channel % 2 === 1) continue;
    // Ignore a failure here, because it is already reported on the port's error channel.
    await streams[channel / 2]?.then((stream) => stream.write(message.slice(1))).catch(() => undefined);
  }
  for (const stream of streams) void stream.then((open) => open.close()).catch(() => undefined);
  await allPortsDone;
}

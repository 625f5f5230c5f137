import { expect, test } from "bun:test";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { WebSocketServer } from "ws";
import { joinHeaderValues } from "../../http.ts";
import { realClock } from "../clock.ts";
import { realWebSocketClient } from "./websocket_client.ts";

/**
 * The headers to test with. The second set has a header with two values. Bun's built-in client cannot send a header
 * twice, so this set exercises a different code path.
 */
const headerSets = [{}, { "impersonate-group": joinHeaderValues(["crew", "cooks"]) }];

test.each(headerSets)(
  "messages of every length are echoed, and the server's close code is reported (headers %j)",
  async (headers) => {
    const http = createServer();
    new WebSocketServer({ server: http }).on("connection", (socket) => {
      socket.ping();
      socket.on("message", (bytes: Buffer) => {
        if (bytes.length === 0) socket.close(4001, "enough");
        else socket.send(bytes);
      });
    });
    await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
    const { port } = http.address() as AddressInfo;
    const connection = await realWebSocketClient.connect(`ws://127.0.0.1:${port}/`, { protocols: [], headers });
    const sent = [1, 125, 126, 65_535, 65_536, 300_000].map((length) => new Uint8Array(length).fill(length % 251));
    for (const frame of sent) await connection.send(frame);
    await connection.send(new Uint8Array());
    const echoed: Uint8Array[] = [];
    for await (const frame of connection.messages) echoed.push(frame);
    expect(echoed.map(({ length }) => length)).toEqual(sent.map(({ length }) => length));
    expect(echoed.every((frame, at) => Buffer.compare(frame, sent[at] ?? new Uint8Array()) === 0)).toBe(true);
    expect(await connection.closed).toEqual({ code: 4001, reason: "enough" });
    http.close();
  },
);

test.each(headerSets)("a connection with unread messages can be closed (headers %j)", async (headers) => {
  const http = createServer();
  const closed = new Promise<void>((resolve) => {
    new WebSocketServer({ server: http }).on("connection", (socket) => {
      for (let sent = 0; sent < 100; sent++) socket.send(new Uint8Array(1 << 16));
      socket.on("close", () => resolve());
    });
  });
  await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
  const { port } = http.address() as AddressInfo;
  const connection = await realWebSocketClient.connect(`ws://127.0.0.1:${port}/`, { protocols: [], headers });
  await connection.messages[Symbol.asyncIterator]().next();
  connection.close(1000);
  expect((await connection.closed).code).toBe(1000);
  await closed;
  http.close();
});

test.each(headerSets)(
  "a slow reader applies backpressure to the server (headers %j)",
  async (headers) => {
    const frame = new Uint8Array(1 << 16);
    const frameCount = 1000;
    let framesWritten = 0;
    const http = createServer();
    new WebSocketServer({ server: http }).on("connection", (socket) => {
      const next = () => {
        if (framesWritten === frameCount) return socket.close();
        // Called back when the frame has left the process.
        socket.send(frame, () => {
          framesWritten++;
          setImmediate(next);
        });
      };
      next();
    });
    await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
    const { port } = http.address() as AddressInfo;
    const { messages } = await realWebSocketClient.connect(`ws://127.0.0.1:${port}/`, { protocols: [], headers });
    let framesRead = 0;
    let maxUnreadFrames = 0;
    for await (const message of messages) {
      expect(message.length).toBe(frame.length);
      framesRead++;
      maxUnreadFrames = Math.max(maxUnreadFrames, framesWritten - framesRead);
      await new Promise<void>((resolve) => realClock.schedule(1, resolve));
    }
    http.close();
    expect(framesRead).toBe(frameCount);
    // With backpressure, the only unread frames are those in the kernel's socket buffers and the client's small queue.
    expect(maxUnreadFrames).toBeLessThan(frameCount / 2);
  },
  30_000,
);

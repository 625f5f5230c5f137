import { expect, test } from "bun:test";
import { constants, createDeflate, createInflate } from "node:zlib";
import * as fc from "fast-check";
import type { WebSocketConnection } from "../../../env/http.ts";
import { dictionary, EmptyHeaderWriter, HeaderReader } from "../../../protocols/spdy/headers.ts";
import { Inflate, InflateError } from "../../../protocols/spdy/inflate.ts";
import { SpdyError, SpdySession } from "../../../protocols/spdy/session.ts";
import type { ByteStream } from "../../../wherry_api/node/kubelet_request_handler.ts";
import { until } from "../http.test_support.ts";
import { EchoProcess } from "./echo_process.test_support.ts";
import { servePortChannels, serveSpdyPortForward } from "./port_forward.ts";
import { serveSpdyStreams } from "./spdy_streams.ts";

const bytesOf = (value: string) => new TextEncoder().encode(value);

/** Compresses with zlib and the SPDY dictionary, and flushes after each call, as SPDY clients do. */
function compressor(level: number) {
  const deflate = createDeflate({ dictionary, level });
  return (bytes: Uint8Array) =>
    new Promise<Uint8Array>((resolve, reject) => {
      let output: number[] = [];
      // Detect the end of the flush by its final bytes, 00 00 FF FF. The flush callback is not reliable, because it may
      // run before the bytes are emitted.
      const collect = (chunk: Buffer) => {
        output = [...output, ...chunk];
        if (output.slice(-4).join() !== "0,0,255,255") return;
        deflate.off("data", collect);
        resolve(Uint8Array.from(output));
      };
      deflate.on("data", collect);
      deflate.once("error", reject);
      deflate.write(bytes);
      deflate.flush(constants.Z_SYNC_FLUSH);
    });
}

test.each([0, 1, 6, 9])("inflates chunks that zlib deflated at level %d", async (level) => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.oneof(fc.uint8Array({ minLength: 1, maxLength: 3000 }), fc.string({ minLength: 1 }).map(bytesOf)), {
        minLength: 1,
        maxLength: 6,
      }),
      async (pieces) => {
        const compress = compressor(level);
        const inflate = new Inflate(dictionary);
        for (const piece of pieces) expect(inflate.push(await compress(piece))).toEqual(Uint8Array.from(piece));
      },
    ),
    { numRuns: 40 },
  );
});

test("truncated and oversized blocks throw InflateError", async () => {
  const result = await compressor(9)(bytesOf("options head post put delete ".repeat(20)));
  for (let length = 1; length < result.length; length++) {
    try {
      new Inflate(dictionary).push(result.subarray(0, length));
    } catch (error) {
      expect(error).toBeInstanceOf(InflateError);
    }
  }
  const bomb = await compressor(9)(new Uint8Array(1_000_000));
  expect(() => new Inflate(dictionary).push(bomb)).toThrow(InflateError);
});

function headerBlock(headers: Record<string, string>): Uint8Array {
  const entries = Object.entries(headers);
  const bytes = [...uint32(entries.length)];
  for (const pair of entries)
    for (const nameOrValue of pair) bytes.push(...uint32(nameOrValue.length), ...bytesOf(nameOrValue));
  return Uint8Array.from(bytes);
}
const uint32 = (value: number) => [(value >>> 24) & 255, (value >>> 16) & 255, (value >>> 8) & 255, value & 255];

test("a block from EmptyHeaderWriter inflates to a header count of zero", async () => {
  const writer = new EmptyHeaderWriter();
  const inflate = createInflate({ dictionary: Buffer.from(dictionary) });
  const read = (block: Uint8Array) =>
    new Promise<number[]>((resolve) => {
      inflate.once("data", (bytes: Buffer) => resolve([...bytes]));
      inflate.write(block);
    });
  expect(await read(writer.block())).toEqual([0, 0, 0, 0]);
  expect(await read(writer.block())).toEqual([0, 0, 0, 0]);
});

test("a header is rejected if its length exceeds the block", async () => {
  const compress = compressor(9);
  const reader = new HeaderReader();
  expect(reader.read(await compress(headerBlock({ Port: "80" })))).toEqual(new Map([["port", "80"]]));
  const blockWithWrongLength = await compress(Uint8Array.from([0, 0, 0, 1, 0, 0, 255, 255, 65]));
  expect(() => reader.read(blockWithWrongLength)).toThrow(InflateError);
});

/** Builds a client's SYN_STREAM frame. */
const synStream = (id: number, block: Uint8Array, flags = 0) =>
  Uint8Array.from([0x80, 3, 0, 1, flags, 0, 0, block.length + 10, ...uint32(id), 0, 0, 0, 0, 0, 0, ...block]);
const dataFrame = (id: number, payload: string, flags = 0) =>
  Uint8Array.from([...uint32(id), flags, 0, 0, payload.length, ...bytesOf(payload)]);

/** Parses the server's output into frames. */
function parseFrames(bytes: readonly Uint8Array[]) {
  const all = Uint8Array.from(bytes.flatMap((part) => [...part]));
  const parsedFrames: { control: boolean; id: number; type: number; fin: boolean; payload: string }[] = [];
  for (let at = 0; at < all.length;) {
    const view = new DataView(all.buffer, at);
    const length = view.getUint32(4) & 0xffffff;
    const control = (view.getUint8(0) & 0x80) !== 0;
    const id = (control ? view.getUint32(8) : view.getUint32(0)) & 0x7fffffff;
    const payload = control ? "" : new TextDecoder().decode(all.subarray(at + 8, at + 8 + length));
    parsedFrames.push({
      control,
      id,
      type: control ? view.getUint16(2) : 0,
      fin: (view.getUint8(4) & 1) === 1,
      payload,
    });
    at += 8 + length;
  }
  return parsedFrames;
}

function fakeClient(protocol: string) {
  // The frames that the server has sent to this client.
  const received: Uint8Array[] = [];
  const queue: Uint8Array[] = [];
  let wake = () => {};
  let isClosed = false;
  const connection: WebSocketConnection = {
    protocol,
    async send(frame) {
      received.push(frame);
    },
    messages: (async function* () {
      for (;;) {
        const next = queue.shift();
        if (next) yield next;
        else if (isClosed) return;
        else
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
    })(),
    close() {
      isClosed = true;
      wake();
    },
  };
  return {
    connection,
    received,
    send(bytes: Uint8Array) {
      queue.push(bytes);
      wake();
    },
    hangUp: () => connection.close(1000),
  };
}

/** A connection that echoes each write in upper case, and ends when it is half-closed. */
function upperCaseEcho(): ByteStream & { closed: boolean } {
  const queue: Uint8Array[] = [];
  let wake = () => {};
  let hasInputEnded = false;
  const finish = () => {
    hasInputEnded = true;
    wake();
  };
  const stream = {
    closed: false,
    input: (async function* () {
      for (;;) {
        const next = queue.shift();
        if (next) yield next;
        else if (hasInputEnded) return;
        else
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      }
    })(),
    async write(bytes: Uint8Array) {
      queue.push(bytesOf(new TextDecoder().decode(bytes).toUpperCase()));
      wake();
    },
    end: finish,
    close() {
      stream.closed = true;
      finish();
    },
  };
  return stream;
}

test("a tunnelled connection forwards data in both directions, then closes its data and error streams", async () => {
  const compress = compressor(6);
  const client = fakeClient("SPDY/3.1+portforward.k8s.io");
  const dialledPorts: number[] = [];
  const serving = serveSpdyPortForward(client.connection, async (port) => {
    dialledPorts.push(port);
    return upperCaseEcho();
  });
  const headers = { port: "80", requestid: "0" };
  const clientFrames = [
    synStream(1, await compress(headerBlock({ streamtype: "error", ...headers })), 1),
    synStream(3, await compress(headerBlock({ streamtype: "data", ...headers }))),
    dataFrame(3, "hello"),
    dataFrame(3, "", 1),
  ];
  // Send single bytes, because frames may be split anywhere.
  for (const byte of clientFrames.flatMap((part) => [...part])) client.send(Uint8Array.from([byte]));
  await until(() => parseFrames(client.received).filter(({ fin }) => fin).length === 2, "both streams are closed");
  expect(dialledPorts).toEqual([80]);
  expect(parseFrames(client.received)).toMatchObject([
    { control: true, type: 2, id: 1 },
    { control: true, type: 2, id: 3 },
    { control: false, id: 3, payload: "HELLO", fin: false },
    { control: false, id: 3, payload: "", fin: true },
    { control: false, id: 1, payload: "", fin: true },
  ]);
  client.hangUp();
  await serving;
});

test("a client receives the output even if it opens a stderr stream for a TTY session", async () => {
  const compress = compressor(6);
  const process = new EchoProcess(0);
  const client = fakeClient("");
  const { connection } = client;
  const raw = { input: connection.messages, write: connection.send, end() {}, close: client.hangUp };
  const options = { stdin: false, stdout: true, stderr: false, tty: true };
  const serving = serveSpdyStreams(raw, Promise.resolve(process), options);
  await process.writeStdin(bytesOf("tide"));
  process.endStdin();
  for (const [at, streamtype] of ["error", "stdout", "stderr"].entries())
    client.send(synStream(2 * at + 1, await compress(headerBlock({ streamtype }))));
  await until(() => parseFrames(client.received).filter(({ fin }) => fin).length === 3, "all streams are closed");
  const output = parseFrames(client.received).filter(({ payload }) => payload !== "");
  expect(output).toMatchObject([{ id: 3, payload: "tide" }, { id: 1 }]);
  expect(JSON.parse(output[1]?.payload ?? "")).toMatchObject({ status: "Success" });
  client.hangUp();
  await serving;
});

test("a refused connection is reported on the error stream, and the session stays open", async () => {
  const compress = compressor(6);
  const client = fakeClient("SPDY/3.1+portforward.k8s.io");
  const serving = serveSpdyPortForward(client.connection, () => Promise.reject(new Error("connection refused")));
  const headers = { port: "81", requestid: "7" };
  client.send(synStream(1, await compress(headerBlock({ streamtype: "error", ...headers })), 1));
  client.send(synStream(3, await compress(headerBlock({ streamtype: "data", ...headers }))));
  await until(() => parseFrames(client.received).filter(({ fin }) => fin).length === 2, "both streams are closed");
  expect(parseFrames(client.received)).toContainEqual({
    control: false,
    id: 1,
    type: 0,
    fin: false,
    payload: "error forwarding port 81 to pod: connection refused",
  });
  client.hangUp();
  await serving;
});

test("a client disconnect or a stream reset closes the connection to the pod", async () => {
  const compress = compressor(6);
  const client = fakeClient("SPDY/3.1+portforward.k8s.io");
  const podStreams: ReturnType<typeof upperCaseEcho>[] = [];
  const serving = serveSpdyPortForward(client.connection, async () => {
    const stream = upperCaseEcho();
    podStreams.push(stream);
    return stream;
  });
  for (const [id, request] of [
    [1, "a"],
    [3, "b"],
  ] as const)
    client.send(synStream(id, await compress(headerBlock({ streamtype: "data", port: "1", requestid: request }))));
  await until(() => podStreams.length === 2, "both are dialled");
  // Send RST_STREAM for stream 1.
  client.send(Uint8Array.from([0x80, 3, 0, 3, 0, 0, 0, 8, ...uint32(1), ...uint32(5)]));
  await until(() => podStreams[0]?.closed === true, "the reset stream is closed");
  expect(podStreams[1]?.closed).toBe(false);
  client.hangUp();
  await serving;
  await until(() => podStreams[1]?.closed === true, "the second pod connection is closed too");
});

test("a client that is gone in the middle of a download ends only its own connection", async () => {
  const compress = compressor(6);
  const client = fakeClient("SPDY/3.1+portforward.k8s.io");
  const pod = upperCaseEcho();
  // Only the replies that open the two streams arrive. An unhandled rejection would fail the test.
  const send = (frame: Uint8Array) =>
    client.received.length < 2 ? client.connection.send(frame) : Promise.reject(new Error("the socket is closed"));
  const serving = serveSpdyPortForward({ ...client.connection, send }, async () => pod);
  const headers = { port: "80", requestid: "0" };
  client.send(synStream(1, await compress(headerBlock({ streamtype: "error", ...headers })), 1));
  client.send(synStream(3, await compress(headerBlock({ streamtype: "data", ...headers }))));
  client.send(dataFrame(3, "hello"));
  await until(() => pod.closed, "the connection to the pod is closed");
  client.hangUp();
  await serving;
});

test("pings are echoed, and a frame that is not SPDY/3.1 ends the session", async () => {
  const sent: Uint8Array[] = [];
  const session = new SpdySession({ send: async (bytes) => void sent.push(bytes), onStream() {} });
  const ping = Uint8Array.from([0x80, 3, 0, 6, 0, 0, 0, 4, 0, 0, 0, 1]);
  await session.receive(ping);
  expect(sent).toEqual([ping]);
  await expect(session.receive(Uint8Array.from([0x80, 2, 0, 1, 0, 0, 0, 0]))).rejects.toThrow(SpdyError);
  await expect(session.receive(Uint8Array.from([0, 0, 0, 1, 0, 255, 255, 255]))).rejects.toThrow(SpdyError);
});

test("the channel protocol has two channels per port, each starting with the port number", async () => {
  const client = fakeClient("v4.channel.k8s.io");
  client.send(Uint8Array.from([0, ...bytesOf("early")]));
  const serving = servePortChannels(client.connection, [80, 8080], async (port) => {
    if (port === 8080) throw new Error("connection refused");
    return upperCaseEcho();
  });
  await until(() => client.received.length === 6, "both ports are announced, one fails, and the early data is echoed");
  expect(client.received.map((frame) => [...frame])).toContainEqual([0, ...bytesOf("EARLY")]);
  expect(client.received.slice(0, 4).map((frame) => [...frame])).toContainEqual([2, 0x90, 0x1f]);
  client.send(Uint8Array.from([0, ...bytesOf("hi")]));
  await until(() => client.received.length === 7, "the echo arrives");
  expect([...(client.received[6] ?? [])]).toEqual([0, ...bytesOf("HI")]);
  client.hangUp();
  await serving;
});

test("the v5 channel protocol lets the client half-close one port", async () => {
  const client = fakeClient("v5.channel.k8s.io");
  const halfClosedPorts: number[] = [];
  const serving = servePortChannels(client.connection, [80, 8080], async (port) => ({
    ...upperCaseEcho(),
    end: () => void halfClosedPorts.push(port),
  }));
  client.send(Uint8Array.from([255, 2]));
  await until(() => halfClosedPorts.length === 1, "the pod's connection is half-closed");
  expect(halfClosedPorts).toEqual([8080]);
  client.send(Uint8Array.from([0, ...bytesOf("hi")]));
  await until(() => client.received.length === 5, "the other port echoes");
  client.hangUp();
  await serving;
});

test("a long frame that arrives byte by byte is assembled in linear time", async () => {
  const session = new SpdySession({ send: async () => {}, onStream: () => {} });
  const start = process.cpuUsage();
  // The header of a data frame for an unknown stream.
  await session.receive(Uint8Array.of(0, 0, 0, 1, 0, 0x08, 0, 0));
  for (let sent = 0; sent < 0x80000; sent++) await session.receive(Uint8Array.of(0));
  expect(process.cpuUsage(start).user / 1000).toBeLessThan(3000);
  await expect(session.receive(Uint8Array.of(0x80, 2, 0, 1, 0, 0, 0, 0))).rejects.toThrow("only SPDY/3.1");
}, 120_000);

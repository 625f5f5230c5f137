/**
 * Property tests for HTTP/2 framing and HPACK, with a fixed seed. node:http2 serves as the reference implementation.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { type ClientHttp2Session, connect } from "node:http2";
import { createServer, type Server } from "node:net";
import * as fc from "fast-check";
import { realClock } from "../../env/real/clock.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { discardingOwner, Http2Connection } from "./connection.ts";
import { flag, frameType } from "./frames.ts";
import { encodeHeaderList, HpackDecoder, HpackError } from "./hpack.ts";
import { connectedServer, frame, requestHeaders, settingsPayload, uint32 } from "./http2.test_support.ts";
import { huffmanCodes } from "./huffman.ts";
import { afterTick, SocketDuplex } from "./socket_duplex.ts";

const seed = 21;
const { data, headers, continuation, rstStream, windowUpdate, settings, ping, priority } = frameType;

describe("HPACK", () => {
  function encodeInteger(flags: number, prefixMask: number, value: number): number[] {
    if (value < prefixMask) return [flags | value];
    const bytes = [flags | prefixMask];
    let rest = value - prefixMask;
    for (; rest >= 128; rest >>= 7) bytes.push(128 | (rest & 127));
    return [...bytes, rest];
  }

  function encodeString(text: string, isHuffman: boolean): number[] {
    const plain = [...Buffer.from(text, "latin1")];
    if (!isHuffman) return [...encodeInteger(0, 127, plain.length), ...plain];
    const bits = plain.map((byte) => huffmanCodes[byte]?.code.toString(2).padStart(huffmanCodes[byte].bits, "0"));
    const bytes = (bits.join("").match(/.{1,8}/g) ?? []).map((byte) => Number.parseInt(byte.padEnd(8, "1"), 2));
    return [...encodeInteger(128, 127, bytes.length), ...bytes];
  }

  const text = fc.uint8Array({ maxLength: 200, size: "medium" }).map((bytes) => Buffer.from(bytes).toString("latin1"));
  const field = fc.record({
    // HPACK's field representations: a table index, or a literal that is added to the table ("insert"), not added
    // ("plain"), or never indexed ("never").
    kind: fc.constantFrom("indexed", "insert", "insert", "plain", "never"),
    entry: fc.option(fc.nat()),
    name: text,
    value: text,
    isHuffman: fc.boolean(),
  });
  const block = fc.record({ resize: fc.option(fc.nat(4096), { freq: 2 }), fields: fc.array(field, { maxLength: 20 }) });

  test("the decoder agrees with a simple model of the dynamic table", () => {
    fc.assert(
      fc.property(fc.array(block, { maxLength: 12 }), (blocks) => {
        const decoder = new HpackDecoder();
        const table: [string, string][] = [];
        let limit = 4096;
        const evict = () => {
          while (table.flat().join("").length + 32 * table.length > limit) table.pop();
        };
        for (const { resize, fields } of blocks) {
          const bytes = resize === null ? [] : encodeInteger(32, 31, resize);
          limit = resize ?? limit;
          evict();
          const expected = fields.flatMap(({ kind, entry, isHuffman, ...literal }) => {
            const at = entry === null ? -1 : entry % table.length;
            const tableEntry = table[at];
            if (kind === "indexed" && tableEntry !== undefined) {
              bytes.push(...encodeInteger(128, 127, 62 + at));
              return tableEntry;
            }
            const pair: [string, string] = [tableEntry?.[0] ?? literal.name, literal.value];
            const index = tableEntry === undefined ? 0 : 62 + at;
            bytes.push(
              ...(kind === "insert"
                ? encodeInteger(64, 63, index)
                : encodeInteger(kind === "never" ? 16 : 0, 15, index)),
            );
            bytes.push(...(index === 0 ? encodeString(pair[0], isHuffman) : []), ...encodeString(pair[1], isHuffman));
            if (kind === "insert") table.unshift(pair);
            evict();
            return pair;
          });
          const actual: string[] = [];
          const sink = { header: (...pair: string[]) => void actual.push(...pair) };
          // Bytes around the block must not be read.
          decoder.decode(Uint8Array.of(255, ...bytes, 255), 1, bytes.length + 1, sink);
          expect(actual).toEqual(expected);
          const indexPastEnd = Uint8Array.from(encodeInteger(128, 127, 62 + table.length));
          expect(() => decoder.decode(indexPastEnd, 0, indexPastEnd.length, sink)).toThrow(HpackError);
        }
      }),
      { seed, numRuns: 60 },
    );
  });
});

describe("a server receiving random frames", () => {
  const id = fc.constantFrom(1, 3, 5, 7, 9);
  const endStreamFlag = fc.constantFrom(0, 0, flag.endStream);
  const payload = fc.oneof(fc.nat(20), fc.nat(16_000)).map((length) => Buffer.alloc(length, length));
  const headersWithContentLength = (length: number) =>
    Buffer.concat([requestHeaders, encodeHeaderList(["content-length", String(length)])]);
  const block = fc.oneof(
    fc.constant(requestHeaders),
    fc.nat(20).map(headersWithContentLength),
    fc.constant(encodeHeaderList(["a", "b"])),
  );
  const plausibleFrame = fc.oneof(
    fc.tuple(id, endStreamFlag, block).map(([id, end, block]) => frame(headers, end | flag.endHeaders, id, block)),
    fc
      .tuple(id, endStreamFlag, block, fc.nat(30))
      .map(([id, end, block, cut]) =>
        Buffer.concat([
          frame(headers, end, id, block.subarray(0, cut)),
          frame(continuation, flag.endHeaders, id, block.subarray(cut)),
        ]),
      ),
    {
      weight: 8,
      arbitrary: fc.tuple(id, endStreamFlag, payload).map(([id, end, bytes]) => frame(data, end, id, bytes)),
    },
    fc
      .tuple(id, payload, fc.nat(255))
      .map(([id, bytes, pad]) =>
        frame(data, flag.padded, id, Buffer.concat([Uint8Array.of(pad), bytes, Buffer.alloc(pad)])),
      ),
    id.map((id) => frame(rstStream, 0, id, uint32(8))),
    fc
      .tuple(fc.oneof(id, fc.constant(0)), fc.nat(70_000))
      .map(([id, increment]) => frame(windowUpdate, 0, id, uint32(increment))),
    fc
      .tuple(fc.constantFrom(1, 3, 4, 6, 99), fc.nat(70_000))
      .map((pair) => frame(settings, 0, 0, settingsPayload(pair))),
    fc.constantFrom(frame(ping, 0, 0, Buffer.alloc(8)), frame(priority, 0, 11, Buffer.alloc(5))),
  );
  const randomFrame = fc
    .tuple(fc.nat(11), fc.nat(255), fc.nat(12), fc.uint8Array({ maxLength: 12 }))
    .map((parts) => frame(...parts));
  /** Random client input. It opens the streams first, so that most inputs do not fail on the first few frames. */
  const input = fc
    .tuple(
      fc.array(fc.tuple(endStreamFlag, block), { minLength: 5, maxLength: 5 }),
      fc.array(fc.oneof({ weight: 30, arbitrary: plausibleFrame }, randomFrame), { maxLength: 60, size: "max" }),
    )
    .map(([opened, rest]) =>
      Buffer.concat([
        ...opened.map(([end, block], at) => frame(headers, end | flag.endHeaders, 2 * at + 1, block)),
        ...rest,
      ]),
    );
  const chunkSizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 20_000 })), {
    minLength: 1,
  });
  const windowBytes = 65_535;

  /**
   * Feeds `bytes` to a server in chunks of the given sizes. The server echoes stream 1, responds on stream 3 before the
   * request has ended, and never reads the other streams.
   */
  function run(bytes: Uint8Array, sizes: readonly number[]) {
    const limits = { maxStreams: 4, streamWindowBytes: windowBytes, connectionWindowBytes: 2 * windowBytes };
    const server = connectedServer({ ...limits, usesManualFlowControl: true, clock: new VirtualClock() });
    const { connection, owner, wire, ticks } = server;
    const originalOpened = owner.onStreamOpened.bind(owner);
    const unread = new Map<{ isClosed: boolean }, number>();
    const bodies = new Bun.CryptoHasher("sha1");
    owner.onStreamOpened = (stream, list, isEnd) => {
      const echo = originalOpened(stream, list, isEnd);
      if (stream.id === 3) connection.respond(stream, encodeHeaderList([":status", "413"]), new Uint8Array(9));
      return {
        ...echo,
        data(chunk, from, to, isLast) {
          expect(stream.isClosed).toBe(false);
          bodies.update(chunk.subarray(from, to));
          owner.shouldEcho = stream.id === 1;
          if (owner.shouldEcho) connection.markRead(stream, to - from);
          else unread.set(stream, (unread.get(stream) ?? 0) + to - from);
          const unreadBytes = [...unread].reduce(
            (sum, [heldStream, count]) => sum + (heldStream.isClosed ? 0 : count),
            0,
          );
          expect(unreadBytes).toBeLessThanOrEqual(2 * windowBytes);
          echo.data(chunk, from, to, isLast);
        },
      };
    };
    for (let at = 0, chunkIndex = 0; at < bytes.length; chunkIndex++) {
      const size = Math.max(sizes[chunkIndex % sizes.length] ?? 1, chunkIndex > 500 ? 1000 : 1);
      connection.receive(Uint8Array.from(bytes.subarray(at, at + size)));
      ticks.run();
      at += size;
    }
    // Once all streams are reset, no bytes may remain buffered.
    for (const stream of owner.streams) connection.reset(stream, 8);
    ticks.run();
    expect(connection.bufferedBytes).toBe(0);
    expect(wire.bytesWritten).toBeLessThan(500 + 3 * bytes.length);
    expect(owner.closeReasons.join()).not.toContain("internal error:");
    return { frames: wire.frames, events: owner.events, headers: owner.headers, bodies: bodies.digest("hex") };
  }

  test("behaves the same however the input is split into chunks", () => {
    fc.assert(
      fc.property(input, chunkSizes, (bytes, sizes) => {
        expect(run(bytes, sizes)).toEqual(run(bytes, [bytes.length]));
      }),
      { seed, numRuns: 200 },
    );
  });
});

describe("with node:http2 as the client", () => {
  let server: Server;
  let session: ClientHttp2Session;

  /** Starts a server that echoes the x- headers, the body and the trailers. */
  beforeAll(async () => {
    server = createServer({ noDelay: true }, (socket) => {
      const transport = new SocketDuplex(socket, realClock);
      const options = { defer: afterTick, monotonicMs: realClock.monotonicMs, maxHeaderListBytes: 60_000 };
      const connection: Http2Connection = new Http2Connection(
        transport,
        { ...options, role: "server", usesManualFlowControl: true, streamWindowBytes: 65_535 },
        {
          onStreamOpened(stream, list) {
            const custom = list.filter((_, at) => list[at - (at % 2)]?.startsWith("x-"));
            connection.sendHeaders(stream, encodeHeaderList([":status", "200", ...custom]));
            return {
              ...discardingOwner,
              headers: (trailers) => connection.finish(stream, encodeHeaderList(trailers)),
              data(chunk, from, to) {
                connection.send(stream, Uint8Array.from(chunk.subarray(from, to)));
                connection.markRead(stream, to - from);
              },
            };
          },
          onCapacityChanged() {},
          onClosed() {},
        },
      );
      transport.pipeTo(connection);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const address = server.address();
    session = connect(`http://127.0.0.1:${typeof address === "object" ? address?.port : 0}`);
    await once(session, "remoteSettings");
  });

  afterAll(() => {
    session.destroy();
    server.close();
  });

  const name = fc.oneof(fc.constantFrom("x-a", "x-b"), fc.stringMatching(/^x-[a-z0-9_.-]{1,20}$/));
  const printableText = fc.stringMatching(/^[!-~]{1,40}$/);
  const value = fc.oneof(
    fc.constant("same"),
    printableText,
    printableText.map((text) => text.repeat(150)),
  );
  const fields = fc.dictionary(name, value, { minKeys: 1, maxKeys: 8, noNullPrototype: true });
  const request = fc.record({ sent: fields, trailers: fields, length: fc.oneof(fc.nat(100), fc.nat(200_000)) });

  test("concurrent requests on one connection are echoed intact", async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(request, { minLength: 1, maxLength: 5 }), async (requests) => {
        await Promise.all(
          requests.map(async ({ sent, trailers, length }) => {
            const body = Buffer.alloc(length, JSON.stringify(sent));
            const stream = session.request({ ":method": "POST", ":path": "/", ...sent }, { waitForTrailers: true });
            const chunks: Buffer[] = [];
            stream.on("data", (chunk: Buffer) => chunks.push(chunk));
            stream.on("wantTrailers", () => stream.sendTrailers(trailers));
            stream.end(body);
            const events = await Promise.all(["response", "trailers", "end"].map((event) => once(stream, event)));
            expect([events[0]?.[0], events[1]?.[0]]).toMatchObject([sent, trailers]);
            expect(Buffer.concat(chunks).equals(body)).toBe(true);
          }),
        );
      }),
      { seed, numRuns: 25 },
    );
  });
});

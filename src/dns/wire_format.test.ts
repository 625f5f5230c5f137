/** Property tests of the DNS codec against the dns-packet library, and tests of unusual upstream responses. */
import { describe, expect, test } from "bun:test";
import { type Answer, decode, encode, TRUNCATED_RESPONSE } from "dns-packet";
import * as fc from "fast-check";
import { VirtualClock } from "../sim/clock.ts";
import { SeededRandom } from "../sim/random.ts";
import { parseOverrideDirectives } from "./corefile.ts";
import { queryOf } from "./dns.test_support.ts";
import { type Exchange, Forwarder } from "./forwarder.ts";
import { addressQuery, type Query, readName, readQuery, responseCode, writeReply } from "./message.ts";
import { ReplyCache } from "./reply_cache.ts";
import { Resolver } from "./resolver.ts";
import { frameMessage, MessageReader } from "./tcp_framing.ts";
import {
  buildUpstreamQuery,
  decodeUpstreamReply,
  encodeForwardedReply,
  isReplyTo,
  readUpstreamReply,
  type UpstreamReply,
} from "./upstream_reply.ts";

const seed = 21;
const label = fc.oneof(fc.constantFrom("a", "b", "example"), fc.stringMatching(/^[a-z0-9_-]{1,60}$/));
const name = fc.array(label, { minLength: 1, maxLength: 4 }).map((labels) => labels.join("."));
const uint16 = fc.nat(65_535);
const uint31 = fc.nat(2 ** 31 - 1);
const bytes = (maxLength: number) => fc.uint8Array({ minLength: 1, maxLength }).map((array) => Buffer.from(array));
const recordOfType = (type: string, data: fc.Arbitrary<unknown>) =>
  fc.record({ name, ttl: uint31, data }).map((record) => ({ ...record, type }) as Answer);
const record = fc.oneof(
  recordOfType("A", fc.ipV4()),
  ...["CNAME", "NS", "PTR", "DNAME"].map((type) => recordOfType(type, name)),
  recordOfType("MX", fc.record({ preference: uint16, exchange: name })),
  recordOfType("SRV", fc.record({ priority: uint16, weight: uint16, port: uint16, target: name })),
  recordOfType("SOA", fc.record({ mname: name, rname: name, serial: uint31, minimum: uint31 })),
  recordOfType("TXT", fc.array(bytes(255), { minLength: 1, maxLength: 3 })),
  recordOfType("UNKNOWN_65280", bytes(40)),
);
const records = fc.array(record, { maxLength: 30 });

function parseQuery(message: Uint8Array): Query {
  const query = readQuery(message);
  if (query === undefined || "code" in query) throw new Error("the query is invalid");
  return query;
}

function parseReply(message: Uint8Array): UpstreamReply {
  const reply = readUpstreamReply(message);
  if (reply === undefined) throw new Error("the response is invalid");
  return reply;
}

function responseTo(query: Uint8Array, answers: Answer[], authorities: Answer[] = [], flags = 0): Buffer {
  const { id = 0, questions = [] } = decode(Buffer.from(query));
  return encode({ type: "response", id, flags, questions, answers, authorities });
}

function resolverWith(exchange: Exchange): Resolver {
  const clock = new VirtualClock();
  const forwarder = new Forwarder({ exchange, clock, random: new SeededRandom(1) });
  const resolver = new Resolver({ clock, forwarder, servers: () => ["192.0.2.53:53"] });
  const rewriteRules = parseOverrideDirectives("rewrite name regex (.*)\\.b\\.$ {1}.a answer auto");
  resolver.setRecords(
    { domain: "example", addresses: ["10.43.0.10"], namespaces: [], services: [], ...rewriteRules },
    [],
  );
  return resolver;
}

describe("properties", () => {
  test("forwarding or re-encoding a response preserves every record that fits", () => {
    const sizeLimit = fc.constantFrom(512, 1232, 65_535);
    fc.assert(
      fc.property(
        name,
        records,
        records,
        sizeLimit,
        fc.boolean(),
        (queryName, answers, authorities, maxBytes, hasEdns) => {
          const query = parseQuery(queryOf(queryName, "A", hasEdns ? { udpBytes: 1232 } : {}));
          const original = responseTo(query.bytes, answers, authorities);
          const expected = decode(original);
          const reencoded = writeReply(query, decodeUpstreamReply(parseReply(original), 0), 65_535);
          // The second output is built from Wherry's own encoding. This tests the parsing of compression pointers,
          // which Wherry writes and dns-packet does not.
          for (const output of [
            encodeForwardedReply(query, parseReply(original), 0, maxBytes),
            writeReply(query, decodeUpstreamReply(parseReply(reencoded), 0), maxBytes),
          ]) {
            expect(output.length).toBeLessThanOrEqual(maxBytes);
            const actual = decode(Buffer.from(output));
            expect(decode.bytes).toBe(output.length);
            expect(actual.questions).toEqual(expected.questions);
            expect(actual.answers).toEqual(expected.answers?.slice(0, actual.flag_tc ? actual.answers?.length : 30));
            if (maxBytes === 65_535)
              expect([actual.flag_tc, actual.authorities]).toEqual([false, expected.authorities]);
          }
        },
      ),
      { seed, numRuns: 150 },
    );
  });

  test("any name of up to 255 bytes round-trips, and a longer name is rejected", () => {
    // Favour special bytes: dot, backslash, zero and the pointer marker. Omit A to Z, because case is not preserved.
    const byte = fc.oneof(fc.constantFrom(0x2e, 0x5c, 0, 0xc0), fc.nat(255)).filter((code) => code < 65 || code > 90);
    const labels = fc.array(fc.array(byte, { minLength: 1, maxLength: 63, size: "max" }), { maxLength: 9 });
    fc.assert(
      fc.property(labels, (parts) => {
        const wire = Uint8Array.of(...parts.flatMap((part) => [part.length, ...part]), 0);
        const text = readName(wire, 0)?.text;
        expect(text === undefined).toBe(wire.length > 255);
        if (text === undefined) return;
        expect(addressQuery(text)?.bytes.subarray(12, -4)).toEqual(wire);
        const query = parseQuery(queryOf("a", "CNAME"));
        const answers = [{ name: text, ttl: 1, type: "CNAME", target: text }] as const;
        const reply = parseReply(writeReply(query, { code: responseCode.NOERROR, answers }, 65_535));
        expect(decodeUpstreamReply(reply, 0).answers).toMatchObject([{ name: text, names: [text] }]);
      }),
      { seed, numRuns: 300 },
    );
  });

  test("corrupt queries and upstream responses never produce a malformed or oversized reply", async () => {
    const byteEdit = fc.tuple(fc.nat(400), fc.oneof(fc.constantFrom(0, 1, 12, 0x3f, 0xc0, 0xff), fc.nat(255)));
    // Damage consists of byte edits (offset and new value), and an optional length to truncate the message to.
    const damage = fc.tuple(fc.array(byteEdit, { maxLength: 4 }), fc.option(fc.nat(400), { freq: 2 }));
    const applyDamage = (message: Uint8Array, [edits, length]: [[number, number][], number | null]) => {
      const copy = new Uint8Array(message);
      for (const [at, value] of edits) copy[at % copy.length] = value;
      return copy.subarray(0, length ?? copy.length);
    };
    const transport = fc.constantFrom("udp", "tcp");
    await fc.assert(
      fc.asyncProperty(
        name,
        records,
        damage,
        damage,
        transport,
        async (queryName, answers, queryDamage, replyDamage, protocol) => {
          const resolver = resolverWith(async (_, query) => {
            const header = Buffer.from(query);
            header.set([0x81, 0x80, 0, 1, 0, answers.length, 0, 0, 0, 0], 2);
            const question = header.subarray(0, parseQuery(query).questionEnd);
            const reply = applyDamage(Buffer.concat([question, encode({ answers }).subarray(12)]), replyDamage);
            if (!isReplyTo(query, reply)) throw new Error("no response");
            return reply;
          });
          const valid = queryOf(queryName, "A", { udpBytes: 1232 });
          // The second valid query is served from the cache.
          for (const query of [applyDamage(valid, queryDamage), valid, valid]) {
            const reply = await resolver.answer(query, protocol);
            if (reply === undefined) {
              // A query gets no reply only if its header is incomplete or has the response bit set.
              expect(query.length < 12 || (query[2] ?? 0) >= 0x80).toBe(true);
              continue;
            }
            expect([...reply.subarray(0, 2)]).toEqual([...query.subarray(0, 2)]);
            expect(reply.length).toBeLessThanOrEqual(protocol === "udp" ? 1232 : 65_535);
            // If the reply has a question (byte 5 is QDCOUNT), check that the parser consumes all of it. The parsed
            // bytes omit the 11-byte OPT record, so add 11 if the reply has one (byte 11 is ARCOUNT).
            if (reply[5] === 1) expect(parseReply(reply).bytes.length + 11 * (reply[11] ?? 0)).toBe(reply.length);
          }
        },
      ),
      { seed, numRuns: 400 },
    );
  });

  test("the same TCP messages are read no matter how the stream is split into chunks", () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 700, size: "max" }), { maxLength: 8 });
    const sizes = fc.array(fc.oneof(fc.constant(1), fc.integer({ min: 1, max: 900 })), { minLength: 1 });
    fc.assert(
      fc.property(messages, sizes, (sent, chunkSizes) => {
        const stream = Buffer.concat(sent.map(frameMessage));
        const reader = new MessageReader();
        const received: Uint8Array[] = [];
        for (let at = 0, chunkIndex = 0; at < stream.length; chunkIndex++) {
          const chunk = Buffer.from(stream.subarray(at, at + (chunkSizes[chunkIndex % chunkSizes.length] ?? 1)));
          at += chunk.length;
          reader.push(chunk);
          chunk.fill(0);
          for (let message = reader.next(); message !== undefined; message = reader.next()) received.push(message);
        }
        expect(received).toEqual(sent);
      }),
      { seed, numRuns: 200 },
    );
  });
});

describe("upstream servers", () => {
  const addresses = Array.from(
    { length: 100 },
    (_, n): Answer => ({ name: "x.a", type: "A", ttl: 9, data: `10.0.0.${n}` }),
  );
  const headerOnly = (query: Uint8Array, flags: number) =>
    encode({ type: "response", id: decode(Buffer.from(query)).id, flags });
  const countAddresses = async (respond: (query: Uint8Array, protocol: string) => Uint8Array) => {
    const resolver = resolverWith(async (_, query, protocol) => {
      const reply = respond(query, protocol);
      if (!isReplyTo(query, reply)) throw new Error("no response");
      return reply;
    });
    return (await resolver.lookup("x.a")).addresses.length;
  };

  test.each<[string, (query: Uint8Array) => Uint8Array]>([
    ["inside a record", (query) => responseTo(query, addresses, [], TRUNCATED_RESPONSE).subarray(0, 512)],
    ["before the question", (query) => headerOnly(query, TRUNCATED_RESPONSE)],
  ])("a response that is truncated %s is fetched over TCP", async (_, truncated) => {
    expect(
      await countAddresses((query, protocol) => (protocol === "udp" ? truncated(query) : responseTo(query, addresses))),
    ).toBe(100);
  });

  test.each(["FORMERR", "NOTIMP"] as const)("retries without EDNS if the server responds with %s", async (code) => {
    const respond = (query: Uint8Array) =>
      parseQuery(query).hasEdns ? headerOnly(query, responseCode[code]) : responseTo(query, addresses.slice(0, 2));
    expect(await countAddresses(respond)).toBe(2);
  });

  test("a response for a different record type does not match the query", () => {
    const query = buildUpstreamQuery(parseQuery(queryOf("x.a", "UNKNOWN_65" as "A")), 4711, false);
    expect(isReplyTo(query, responseTo(query, []))).toBe(true);
    expect(isReplyTo(query, responseTo(queryOf("x.a", "UNKNOWN_97" as "A"), []))).toBe(false);
  });

  test("negative answers are cached for at most 30 minutes, even after a CNAME", () => {
    const soa: Answer = { name: "a", type: "SOA", ttl: 86_400, data: { mname: "a", rname: "a", minimum: 86_400 } };
    const cname: Answer = { name: "x.a", type: "CNAME", ttl: 86_400, data: "y.a" };
    const ttl = (answers: Answer[], authorities: Answer[], flags = 0) =>
      parseReply(responseTo(queryOf("x.a", "A"), answers, authorities, flags)).ttlSeconds;
    expect([ttl([], [soa], responseCode.NXDOMAIN), ttl([], [soa]), ttl([cname], [soa])]).toEqual([1800, 1800, 1800]);
    expect([ttl([cname], []), ttl([{ ...cname, ttl: 2 ** 31 }], [])]).toEqual([86_400, 0]);
  });

  test("the cache limits the total size of its responses", () => {
    const cache = new ReplyCache();
    const large = parseReply(responseTo(queryOf("x.a", "A"), new Array(30).fill(addresses).flat()));
    const keys = Array.from({ length: 200 }, (_, n) => String(n));
    for (const key of keys) cache.put(key, large, 0);
    expect(keys.filter((key) => cache.get(key, 0)).length).toBe(Math.floor((2 << 20) / large.bytes.length));
  });
});

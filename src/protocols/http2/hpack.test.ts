import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { encodeHeaders, HpackDecoder, HpackError } from "./hpack.ts";
import { decodeHuffman, huffmanCodes } from "./huffman.ts";

const hex = (text: string) => Uint8Array.from(Buffer.from(text.replace(/\s/g, ""), "hex"));

function decode(decoder: HpackDecoder, block: Uint8Array): string[] {
  const headers: string[] = [];
  decoder.decode(block, 0, block.length, { header: (name, value) => void headers.push(`${name}: ${value}`) });
  return headers;
}

function encodeHuffman(text: string): Uint8Array {
  let bits = "";
  for (const char of text) {
    const { code, bits: length } = huffmanCodes[char.charCodeAt(0)] ?? { code: 0, bits: 0 };
    bits += code.toString(2).padStart(length, "0");
  }
  while (bits.length % 8 !== 0) bits += "1";
  return Uint8Array.from(bits.match(/.{8}/g) ?? [], (byte) => Number.parseInt(byte, 2));
}

const example = ["www.example.com", "no-cache", "custom-value"] as const;
const request = (scheme: string, path: string) => [":method: GET", `:scheme: ${scheme}`, `:path: ${path}`];
const requests = [
  [...request("http", "/"), `:authority: ${example[0]}`],
  [...request("http", "/"), `:authority: ${example[0]}`, `cache-control: ${example[1]}`],
  [...request("https", "/index.html"), `:authority: ${example[0]}`, `custom-key: ${example[2]}`],
];
const responses = [
  [
    ":status: 302",
    "cache-control: private",
    "date: Mon, 21 Oct 2013 20:13:21 GMT",
    "location: https://www.example.com",
  ],
  [
    ":status: 307",
    "cache-control: private",
    "date: Mon, 21 Oct 2013 20:13:21 GMT",
    "location: https://www.example.com",
  ],
  [
    ":status: 200",
    "cache-control: private",
    "date: Mon, 21 Oct 2013 20:13:22 GMT",
    "location: https://www.example.com",
    "content-encoding: gzip",
    "set-cookie: foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1",
  ],
];

describe("RFC 7541, Appendix C", () => {
  test.each([
    ["C.2.1", "400a637573746f6d2d6b65790d637573746f6d2d686561646572", "custom-key: custom-header"],
    ["C.2.2", "040c2f73616d706c652f70617468", ":path: /sample/path"],
    ["C.2.3", "100870617373776f726406736563726574", "password: secret"],
    ["C.2.4", "82", ":method: GET"],
  ])("%s: a single field", (_, block, header) => {
    expect(decode(new HpackDecoder(), hex(block))).toEqual([header]);
  });

  test.each([
    [
      "C.3",
      4096,
      requests,
      [
        "828684410f7777772e6578616d706c652e636f6d",
        "828684be58086e6f2d6361636865",
        "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565",
      ],
    ],
    [
      "C.4",
      4096,
      requests,
      [
        "828684418cf1e3c2e5f23a6ba0ab90f4ff",
        "828684be5886a8eb10649cbf",
        "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
      ],
    ],
    [
      "C.5",
      256,
      responses,
      [
        `4803333032580770726976617465611d4d6f6e2c203231204f637420323031332032303a31333a323120474d54
         6e1768747470733a2f2f7777772e6578616d706c652e636f6d`,
        "4803333037c1c0bf",
        `88c1611d4d6f6e2c203231204f637420323031332032303a31333a323220474d54c05a04677a69707738666f6f3d
         4153444a4b48514b425a584f5157454f50495541585157454f49553b206d61782d6167653d333630303b2076657273696f6e3d31`,
      ],
    ],
    [
      "C.6",
      256,
      responses,
      [
        `488264025885aec3771a4b6196d07abe941054d444a8200595040b8166e082a62d1bff6e919d29ad171863c78f0b97c8e9ae82ae43d3`,
        "4883640effc1c0bf",
        `88c16196d07abe941054d444a8200595040b8166e084a62d1bffc05a839bd9ab77ad94e7821dd7f2e6c7b335dfdfcd5b3960
         d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007`,
      ],
    ],
  ])("%s: decodes three blocks that share a %d-byte table", (_, tableBytes, expected, blocks) => {
    const decoder = new HpackDecoder(tableBytes);
    expect(blocks.map((block) => decode(decoder, hex(block)))).toEqual(expected);
  });
});

test("Huffman-coded strings round-trip", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (input) => {
      const text = Buffer.from(input).toString("latin1");
      const code = encodeHuffman(text);
      expect(decodeHuffman(code, 0, code.length)).toBe(text);
    }),
  );
});

test.each([
  ["the end-of-string symbol", "ffffffff"],
  ["padding that is not all ones", "18"],
  ["padding of eight bits", "1fff"],
])("%s is an invalid Huffman code", (_, code) => {
  expect(decodeHuffman(hex(code), 0, code.length / 2)).toBeUndefined();
});

test("the encoder's blocks round-trip without changing the dynamic table", () => {
  const name = fc.stringMatching(/^[a-z-]{1,40}$/);
  const value = fc.stringMatching(/^[ -~]{0,300}$/);
  const headers = fc.array(fc.tuple(fc.oneof(name, fc.constantFrom(":path", ":status", "content-type")), value));
  fc.assert(
    fc.property(headers, (list) => {
      const decoder = new HpackDecoder();
      expect(decode(decoder, encodeHeaders(list))).toEqual(list.map(([name, value]) => `${name}: ${value}`));
      expect(decoder.changeCount).toBe(0);
    }),
  );
  expect(encodeHeaders([[":status", "200"]])).toEqual(hex("88"));
});

test("the table evicts its oldest entries, and references to them fail", () => {
  const decoder = new HpackDecoder(100);
  const entry = (text: string) => Buffer.concat([hex("4001"), Buffer.from(text), hex("01"), Buffer.from(text)]);
  for (const letter of ["a", "b", "c"]) decode(decoder, entry(letter));
  // Each entry takes 34 bytes, so only two fit.
  expect(decode(decoder, hex("bebf"))).toEqual(["c: c", "b: b"]);
  expect(() => decode(decoder, hex("c0"))).toThrow("refers to entry 64, but the table has 63 entries");
  for (let at = 0; at < 300; at++) decode(decoder, entry(at % 2 === 0 ? "a" : "b"));
  expect(decode(decoder, hex("bebf"))).toEqual(["b: b", "a: a"]);
  expect(() => decode(decoder, hex("c0"))).toThrow("refers to entry 64, but the table has 63 entries");
  // An entry larger than the table empties it.
  const large = Buffer.concat([hex("4001"), Buffer.from("d"), hex("64"), Buffer.alloc(100, "x")]);
  expect(decode(decoder, large)).toHaveLength(1);
  expect(() => decode(decoder, hex("be"))).toThrow(HpackError);
  // A size update to 0 also empties the table. A size above the limit is rejected.
  decode(decoder, entry("e"));
  expect(decode(decoder, hex("203f45"))).toEqual([]);
  expect(() => decode(decoder, hex("be"))).toThrow(HpackError);
  expect(() => decode(decoder, hex("3f46"))).toThrow("A header table of 101 bytes");
});

test.each([
  ["index 0", "80"],
  ["an index beyond the tables", "be"],
  ["a name index beyond the tables", "7f10"],
  ["a truncated integer", "ff"],
  ["an overlong integer", "ffffffffffffffff0f"],
  ["a string longer than the block", "400a6162"],
  ["no value", "400161"],
  ["a size update after a header", "8220"],
  ["a broken Huffman string", "4081ff0161"],
])("a block with %s is rejected", (_, block) => {
  expect(() => decode(new HpackDecoder(), hex(block))).toThrow(HpackError);
});

test("arbitrary bytes are decoded or rejected, and the table stays within its limit", () => {
  fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 20 }), (blocks) => {
      const decoder = new HpackDecoder(128);
      for (const block of blocks) {
        try {
          decode(decoder, block);
        } catch (error) {
          if (!(error instanceof HpackError)) throw error;
        }
      }
      // The table holds at most four entries (128 / 32), so a fifth cannot exist.
      expect(() => decode(decoder, hex("c2"))).toThrow(HpackError);
    }),
    { numRuns: 500 },
  );
});

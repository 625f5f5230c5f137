import { expect, test } from "bun:test";
import { encodeEcho, parseEchoReply } from "./path_mtu.ts";

const ipHeader = (bytes = 20) => Buffer.concat([Buffer.from([0x40 + bytes / 4]), Buffer.alloc(bytes - 1)]);

test("parseEchoReply matches echo replies and Fragmentation Needed errors by ID and sequence", () => {
  const echo = encodeEcho(7, 9, 64);
  expect(echo.length).toBe(64);
  const reply = Buffer.concat([ipHeader(24), echo]);
  reply[24] = 0;
  expect(parseEchoReply(reply, 7, 9)).toBe("arrived");
  expect(parseEchoReply(reply, 7, 10)).toBeUndefined();
  const icmpError = Buffer.from([3, 4, 0, 0, 0, 0, 0x05, 0x14]);
  const packet = Buffer.concat([ipHeader(), icmpError, ipHeader(), echo.subarray(0, 8)]);
  expect(parseEchoReply(packet, 7, 9)).toEqual({ mtu: 1300 });
  expect(parseEchoReply(packet, 8, 9)).toBeUndefined();
  for (let length = 0; length < 48; length++) expect(parseEchoReply(packet.subarray(0, length), 7, 9)).toBeUndefined();
});

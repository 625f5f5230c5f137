import { expect, test } from "bun:test";
import { ByteReader, ByteWriter } from "../bytes.ts";
import { readMember, writeMember } from "./members.ts";

const url = "https://192.0.2.1:6443";

test.each([
  ["voter", [url]],
  ["learner", [url]],
  ["witness", []],
] as const)("a %s that was stored with a client URL is read with %j", (role, clientUrls) => {
  const member = { id: 1n, role, name: "a", publicKey: "key", peerAddresses: ["192.0.2.1:6444"], clientUrls: [url] };
  const writer = new ByteWriter();
  writeMember(writer, member);
  expect(readMember(new ByteReader(writer.copy()))).toEqual({ ...member, clientUrls });
});

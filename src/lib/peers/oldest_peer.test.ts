import { expect, test } from "bun:test";
import { findOldestPeer, isTooOldPeer, oldestPeerRelease } from "./oldest_peer.ts";

test.each([
  ["0.1.0", true],
  ["0.5.9+g0123abcd", true],
  [`${oldestPeerRelease}-dev.20270105082251+g0123abcd`, false],
  [oldestPeerRelease, false],
  ["10.0.0", false],
  ["", false],
  ["unknown", false],
  [undefined, false],
])("a peer that reports %p is too old: %p", (version, isTooOld) => {
  expect(isTooOldPeer(version)).toBe(isTooOld);
});

test("an executable's declaration is found wherever its chunks are split", async () => {
  const bytes = Buffer.from("\0\u00ffwherry-oldest-peer=(\\d+);\0wherry-oldest-peer=12.3.4;\0");
  for (let at = 0; at <= bytes.length; at++) {
    const chunks = new Blob([bytes.subarray(0, at), bytes.subarray(at)]);
    async function* read() {
      yield await chunks.slice(0, at).bytes();
      yield await chunks.slice(at).bytes();
    }
    expect(await findOldestPeer(read())).toBe("12.3.4");
  }
  expect(await findOldestPeer(new Blob(["no declaration"]).stream())).toBeUndefined();
});
